/** Checks the XML file of a virtual machine, and whether libvirt on this machine can run it. */
import type { XmlElement } from "@rgrove/parse-xml";
import type { Config, ResourceConfig, VmResource } from "../../config/types.ts";
import { isWithin } from "../mount/mount_table.ts";
import { providesVolume } from "../../config/ties/shared.ts";
import { deviceLink } from "../../config/sections/volumes.ts";
import { virsh } from "./domain.ts";

/** The parts of a configuration that tell where the volumes are. */
export type Storage = Pick<Config, "volumes" | "paths">;

/** Rejects with the reason if libvirt does not answer, or starts the domain at boot. */
export async function checkLibvirt({ name }: VmResource, signal: AbortSignal): Promise<void> {
  const names = await virsh(["list", "--all", "--autostart", "--name"], signal).catch((error) => {
    throw signal.aborted ? new Error(`libvirt has not responded: ${signal.reason}`) : error;
  });
  if (!names.split("\n").includes(name)) return;
  throw new Error(
    `libvirt starts ${name} at boot, even while the group runs on another node. Run ` +
      `"virsh autostart --disable ${name}"`,
  );
}

/** Whether the XML file can be read while the group is not running on this node. */
export function hasLocalFile({ xml }: VmResource, before: readonly ResourceConfig[]): boolean {
  return !isOnMount(xml, before);
}

/** Reads the `<domain>` element. Rejects if the file is unusable or describes another domain. */
export async function readDefinition({ name, xml }: VmResource): Promise<XmlElement> {
  const text = await Deno.readTextFile(xml).catch((error: Error) => {
    throw new Error(
      error instanceof Deno.errors.NotFound
        ? `${xml} does not exist. Copy the XML file of the domain to this path`
        : `cannot read ${xml}: ${error.message}`,
    );
  });
  const { parseXml } = await import("@rgrove/parse-xml");
  let domain: XmlElement;
  try {
    domain = parseXml(text).root!;
  } catch (error) {
    throw new Error(`${xml} is not valid XML: ${(error as Error).message.split("\n")[0]}`);
  }
  const found = domain.name === "domain" ? select(domain, "name")[0]?.text : undefined;
  if (found === name) return domain;
  throw new Error(
    found === undefined
      ? `${xml} does not describe a libvirt domain. Create it with "virsh dumpxml ${name}"`
      : `${xml} describes the domain ${found}, not ${name}. Use the same name in both files`,
  );
}

/** Rejects if the XML file is unusable, or lets the guest write to one of these disks under any name. */
export async function checkDisks(vm: VmResource, backingDisks: readonly string[]): Promise<void> {
  const resolve = (path: string) => Deno.realPath(path).catch(() => path);
  const forbidden = await Promise.all(backingDisks.map(resolve));
  for (const path of select(await readDefinition(vm), "devices", "disk").map(writablePath)) {
    if (path === undefined || !forbidden.includes(await resolve(path))) continue;
    throw new Error(
      `${vm.xml} uses ${path}, the backing disk of a volume, which bypasses replication. ${USE}`,
    );
  }
}

function writablePath(disk: XmlElement): string | undefined {
  const { dev, file } = select(disk, "source")[0]?.attributes ?? {};
  const isReadOnly = disk.attributes.device === "cdrom" || select(disk, "readonly").length > 0;
  return isReadOnly ? undefined : dev ?? file ?? socketOf(disk);
}

function socketOf(disk: XmlElement): string | undefined {
  return select(disk, "source", "host")[0]?.attributes.socket;
}

/**
 * Lists the parts of a definition that would lose data or change the guest's identity in a failover.
 *
 * @param before the resources that the group starts before the virtual machine
 */
export function flawsOf(
  domain: XmlElement,
  before: readonly ResourceConfig[],
  storage: Storage,
): string[] {
  const flaws = select(domain, "devices", "disk").flatMap((disk) => {
    const target = select(disk, "target")[0]?.attributes.dev ?? "without a target";
    return flawsOfDisk(disk, before, storage).map((flaw) => `disk ${target} ${flaw}`);
  });
  if (select(domain, "uuid").length === 0) {
    flaws.push("the domain has no <uuid>, so it gets a different one at each start. Add one");
  }
  if (select(domain, "devices", "interface").some((each) => select(each, "mac").length === 0)) {
    flaws.push("an interface has no <mac>, so it gets a different address at each start. Add one");
  }
  return flaws;
}

function flawsOfDisk(
  disk: XmlElement,
  before: readonly ResourceConfig[],
  storage: Storage,
): string[] {
  const path = writablePath(disk);
  if (path === undefined) return [];
  const flaws = flawsOfSource(path, before, storage);
  const { cache, error_policy: onError, rerror_policy: onReadError = onError } =
    select(disk, "driver")[0]?.attributes ?? {};
  if (cache !== "none" && cache !== "directsync") {
    flaws.push("may keep writes in the memory of its host. Set cache='none' in its <driver>");
  }
  if (socketOf(disk) !== undefined && (onError !== "stop" || onReadError !== "stop")) {
    flaws.push("would fail when the agent restarts. Set error_policy='stop' in its <driver>");
  }
  return flaws;
}

function flawsOfSource(
  path: string,
  before: readonly ResourceConfig[],
  { volumes, paths }: Storage,
): string[] {
  const backed = volumes.find(({ replicas }) => replicas.some(({ disk }) => disk === path));
  if (backed !== undefined) {
    return [`is the backing disk of volume ${backed.name}, which bypasses replication. ${USE}`];
  }
  const volume = volumes.find((each) =>
    [each.export.path, each.device, deviceLink(paths.runtime, each.name)].includes(path)
  );
  if (volume !== undefined) {
    if (volume.device === undefined && path !== volume.export.path) {
      return [`will not exist. Add device = "auto" to [volumes.${volume.name}]`];
    }
    const id = `volume:${volume.name}`;
    return before.some((each) => "volume" in each && each.volume === volume.name)
      ? []
      : [`is volume ${volume.name}. List "${id}" before the virtual machine`];
  }
  // A service may activate LVM on a volume, and a group without volumes may use a SAN.
  const isKnown = before.length > 0 &&
    before.every(({ kind }) => providesVolume(kind) || kind === "mount");
  return isKnown && !isOnMount(path, before)
    ? [`is ${path}, which is not on a volume of the group and is not replicated. ${USE}`]
    : [];
}

const USE = 'Use the volume\'s Unix socket, or its block device with device = "auto"';

function isOnMount(path: string, before: readonly ResourceConfig[]): boolean {
  return before.some((each) => each.kind === "mount" && isWithin(path, each.path));
}

/** The descendants of an element along a path of names. */
function select(parent: XmlElement, ...path: readonly string[]): XmlElement[] {
  const [name, ...rest] = path;
  if (name === undefined) return [parent];
  return parent.children.flatMap((child) =>
    "attributes" in child && child.name === name ? select(child, ...rest) : []
  );
}
