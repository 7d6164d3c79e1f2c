/**
 * Reads resources of kind `vm`, and checks the groups whose virtual machine migrates.
 *
 * @module
 */
import type { Problems } from "../syntax/problem.ts";
import {
  absolutePath,
  array,
  duration,
  fail,
  type Field,
  type Reader,
  type TableReader,
  text,
} from "../syntax/schema.ts";
import type {
  MigrationSettings,
  QuorumMode,
  ResourceConfig,
  VmResource,
  VolumeConfig,
} from "../types.ts";
import type { ResourceContext, Times } from "./resource_context.ts";

const DEFAULT_URI = "qemu+ssh://{node}/system";
const DEFAULT_TIMEOUT = 600_000;

/** Options of `virsh migrate` that only affect the transport. Others could start or keep a second copy. */
const OPTIONS = {
  plain: ["--tls", "--compressed", "--parallel"],
  valued: [
    "--migrateuri",
    "--listen-address",
    "--bandwidth",
    "--tls-destination",
    "--comp-methods",
    "--parallel-connections",
  ],
};

/** Reads the table form, `{ kind = "vm", name = "NAME", … }`. */
export function readVm(
  reader: TableReader,
  times: () => Times,
  context: ResourceContext,
): VmResource | undefined {
  const name = reader.required("name", text, `"guest"`);
  const xml = reader.optional("xml", absolutePath);
  const migration = readMigration(reader, context.problems);
  const state = reader.optional("state", statePlace(context))?.value;
  const base = times();
  const resource = name && vmResource(name, base, context);
  return resource &&
    {
      ...resource,
      ...(xml && { xml: xml.value }),
      ...(migration && { migration }),
      ...(state && { state }),
    };
}

function statePlace({ before, claims }: ResourceContext): Reader<NonNullable<VmResource["state"]>> {
  return (value, problems) => {
    const given = value.kind === "string" ? value.value : "";
    if (given.startsWith("/")) {
      const directory = absolutePath(value, problems);
      return directory === undefined ? undefined : { directory };
    }
    const volume = /^volume:(.+)$/.exec(given)?.[1];
    if (volume === undefined) {
      return fail(value, 'write "volume:NAME", or the absolute path of a directory', problems);
    }
    if (!before.includes(volume)) {
      return fail(value, `list ${JSON.stringify(given)} before the virtual machine`, problems);
    }
    claims.claim(`volume ${volume} as the state of a guest`, value.at, problems);
    return { volume };
  };
}

/** Reports a volume that cannot hold the state of a guest. */
export function checkStateVolumes(
  { value: resources, at }: Field<readonly ResourceConfig[]>,
  volumes: readonly VolumeConfig[],
  problems: Problems,
): void {
  for (const vm of resources) {
    if (vm.kind !== "vm" || vm.state === undefined || !("volume" in vm.state)) continue;
    const name = vm.state.volume;
    const volume = volumes.find((each) => each.name === name);
    const refuse = (why: string) =>
      problems.error(at, `volume ${name} cannot hold the state of ${vm.id}, because ${why}`);
    if (resources.some((each) => each.kind === "mount" && each.volume === name)) {
      refuse("it has a file system; set state to a directory on that file system");
    }
    if (volume?.export.tcp) refuse("it is exported over TCP; remove its export");
    if (volume && volume.size < 4 << 20) refuse('it is smaller than 4 MiB; set size = "8MiB"');
  }
}

/** Whether a resource can have this name. virsh would take a number for the id of another domain. */
export function isDomainName(name: string): boolean {
  return /^[A-Za-z0-9][\w.-]{0,63}$/.test(name) && !/^\d+$/.test(name);
}

/** The default of the key `xml`. */
export function defaultXml(name: string): string {
  return `/etc/bascule/${name}.xml`;
}

/** Validates the name of a libvirt domain, and creates its resource. */
export function vmResource(
  { value: name, at }: Field<string>,
  base: Times,
  { claims, problems }: ResourceContext,
): VmResource | undefined {
  if (!isDomainName(name)) {
    problems.error(
      at,
      `${JSON.stringify(name)} is not a valid name for a virtual machine; write the <name> of ` +
        'the libvirt domain, as in "vm:guest". It can have up to 64 letters, digits, "_", "." ' +
        'and "-", and must not be a number',
    );
    return undefined;
  }
  claims.claim(`virtual machine ${name}`, at, problems);
  return { kind: "vm", id: `vm:${name}`, ...base, name, xml: defaultXml(name) };
}

function readMigration(reader: TableReader, problems: Problems): MigrationSettings | undefined {
  const uri = reader.optional("migrate", targetUri)?.value;
  const timeout = reader.optional("migrate_timeout", duration());
  const options = reader.optional("migrate_options", array(transportOption, 0, "options"));
  if (uri) {
    return { uri, timeout: timeout?.value ?? DEFAULT_TIMEOUT, options: options?.value ?? [] };
  }
  const unused = timeout ?? options;
  if (unused && uri === undefined) {
    problems.error(unused.at, "this key applies only to live migration; add migrate = true");
  }
  return undefined;
}

const targetUri: Reader<string | false> = (value, problems) => {
  if (value.kind === "boolean") return value.value && DEFAULT_URI;
  const uri = value.kind === "string" ? value.value : "";
  if (/^qemu(\+\w+)?:\/\/[!-~]*\{node\}[!-~]*$/.test(uri)) return uri;
  const fix = "write true, or a libvirt URI in which {node} stands for the target node, such as";
  return fail(value, `${fix} "${DEFAULT_URI}"`, problems);
};

const transportOption: Reader<string> = (value, problems) => {
  const option = text(value, problems);
  if (option === undefined || OPTIONS.plain.includes(option)) return option;
  if (OPTIONS.valued.includes(/^([a-z-]+)=[!-~]+$/.exec(option)?.[1] ?? "")) return option;
  const all = [...OPTIONS.plain, ...OPTIONS.valued.map((name) => `${name}=VALUE`)].join(", ");
  return fail(value, `${JSON.stringify(option)} is not supported; write one of ${all}`, problems);
};

/** Reports anything in a group that prevents the live migration of its virtual machine. */
export function checkMigration(
  { value: resources, at }: Field<readonly ResourceConfig[]>,
  quorum: QuorumMode | undefined,
  problems: Problems,
): void {
  const vm = resources.find((each) => each.kind === "vm" && each.migration !== undefined);
  if (vm === undefined) return;
  const refuse = (why: string) => problems.error(at, `${vm.id} cannot migrate, because ${why}`);
  if (quorum === "survivor") {
    refuse('quorum = "survivor" lets both nodes run it; remove migrate, or add a witness');
  }
  for (const each of resources.filter((each) => each !== vm)) {
    if (each.kind === "volume") {
      refuse(`both nodes must open its disk; add shared = true to [volumes.${each.volume}]`);
    } else if (each.kind !== "attachment") {
      refuse(`${each.id} cannot move with it; move ${each.id} to another group`);
    } else if (resources.indexOf(each) > resources.indexOf(vm)) {
      refuse(`it would start before volume ${each.volume}; list the volume first`);
    }
  }
}
