/**
 * Reads resources of kind `mount`: the file system to mount and its mount point.
 *
 * @module
 */

import { checkHidesNoSource, checkSource, isBind } from "./bind_mounts.ts";
import type { Claims } from "../values/claims.ts";
import { lineReference, type Problems } from "../syntax/problem.ts";
import {
  absolutePath,
  boolean,
  choice,
  fail,
  type Field,
  normalPath,
  type Reader,
  type TableReader,
  text,
  whyNotAbsolute,
} from "../syntax/schema.ts";
import { didYouMean } from "../syntax/suggest.ts";
import type {
  GroupConfig,
  MountResource,
  PathsConfig,
  ResourceBase,
  VolumeConfig,
} from "../types.ts";
import type { VolumeDeclaration } from "../sections/volumes.ts";

type Times = Omit<ResourceBase, "id">;
type Source = Pick<MountResource, "device" | "volume">;

/** The other parts of the configuration, against which mounts are validated. */
export interface MountContext {
  readonly volumes: ReadonlyMap<string, VolumeDeclaration>;
  readonly claims: Claims;
  readonly problems: Problems;
  /**
   * The names of the volumes listed earlier in the same group. Each volume that is read is
   * appended.
   */
  readonly before: string[];
  /** The mount points listed earlier in the same group. Each mount that is read is appended. */
  readonly mounted: string[];
}

interface MountSettings {
  readonly volume?: Field<string> | undefined;
  readonly fsck?: MountResource["fsck"] | "auto" | undefined;
  readonly flush?: boolean | undefined;
  readonly device?: Field<string> | undefined;
  readonly type?: string | undefined;
  readonly options?: string | undefined;
}

/** Reads the table form, `{ kind = "mount", … }`. */
export function readMount(
  reader: TableReader,
  readTimes: () => Times,
  context: MountContext,
): MountResource | undefined {
  const path = reader.required("path", text, `"/srv"`);
  const volume = reader.optional("volume", text);
  const device = reader.optional("device", absolutePath);
  const bind = reader.optional("bind", absolutePath);
  const type = reader.optional("type", fileSystem)?.value;
  const options = reader.optional("options", mountOptions)?.value;
  const fsck = reader.optional("fsck", choice(["auto", "always", "never"]));
  const flush = reader.optional("flush", boolean);
  const base = readTimes();
  if (path === undefined) return undefined;
  if (bind === undefined && !isBind({ options })) {
    const settings = { volume, device, type, options, fsck: fsck?.value, flush: flush?.value };
    return mountResource(path, base, settings, context);
  }
  const source = bind ?? device;
  if (source === undefined) {
    context.problems.error(path.at, 'this bind mount has no source; add bind = "/srv/…"');
    return undefined;
  }
  const check = fsck?.value === "always" ? fsck : undefined;
  for (const unused of [volume, bind && device, check, flush]) {
    if (unused === undefined) continue;
    context.problems.error(unused.at, "this key does not apply to a bind mount; remove it");
  }
  // The key `bind` is short for the notation of fstab(5), and gives the same configuration.
  return mountResource(path, base, {
    device: { ...source, value: normalPath(source.value) },
    type: bind === undefined ? type : "none",
    options: isBind({ options }) ? options : ["bind", options ?? []].flat().join(","),
    fsck: fsck?.value,
  }, context);
}

/** Validates a mount point and its source, and creates the resource. */
export function mountResource(
  written: Field<string>,
  base: Times,
  { volume, device, type, options, fsck = "auto", flush = true }: MountSettings,
  context: MountContext,
): MountResource | undefined {
  const { claims, problems } = context;
  const path = mountPoint(written, problems);
  const bound = isBind({ options }) ? device : undefined;
  const source: Source | undefined = bound === undefined
    ? sourceOf(written, { volume, device }, context)
    : { device: bound.value };
  if (path === undefined || source === undefined) return undefined;
  if (bound !== undefined) checkSource(bound, context.mounted, claims, problems);
  claims.claim(`mount point ${path}`, written.at, problems);
  if (bound === undefined) {
    const disk = source.volume === undefined ? source.device : `volume ${source.volume}`;
    claims.claim(`the file system of ${disk}`, (device ?? volume ?? written).at, problems);
  }
  checkHidesNoSource({ ...written, value: path }, claims, problems);
  checkNesting({ ...written, value: path }, context);
  return {
    kind: "mount",
    id: `mount:${path}`,
    ...base,
    path,
    ...source,
    ...(fsck !== "auto" && { fsck }),
    ...(!flush && { flush }),
    ...(type !== undefined && { type }),
    ...(options !== undefined && { options }),
  };
}

function mountPoint({ value, at }: Field<string>, problems: Problems): string | undefined {
  const path = normalPath(value);
  const why = whyNotAbsolute(value) ??
    (path === "/"
      ? "/ cannot be used as a mount point; specify a directory, as in mount:/srv"
      : undefined);
  if (why === undefined) return path;
  problems.error(at, why);
  return undefined;
}

/**
 * Requires nested mounts to be in one group, the outer one first. Otherwise the outer mount could
 * hide the inner one, and programs would write to the wrong file system.
 */
function checkNesting({ value: path, at }: Field<string>, context: MountContext): void {
  const { claims, problems, mounted } = context;
  const names = path.split("/");
  const above = names.slice(2).map((_, index) => names.slice(0, index + 2).join("/"));
  const apart = above.find((outer) =>
    claims.owner(`mount point ${outer}`) !== undefined && !mounted.includes(outer)
  );
  const inner = claims.owner(`below ${path}`);
  const other = inner ?? (apart && claims.owner(`mount point ${apart}`));
  if (other) {
    const outer = inner === undefined ? apart : path;
    problems.error(
      at,
      `${path} and the mount of ${other.key} ${lineReference(other)} could hide each other; ` +
        `put both in one group, with ${outer} first`,
    );
  }
  for (const outer of above) claims.note(`below ${outer}`, at);
  mounted.push(path);
}

/** Gives each mounted volume `device = "auto"` unless it specifies a device. */
export function withDevices(
  volumes: readonly VolumeConfig[],
  groups: readonly GroupConfig[],
): VolumeConfig[] {
  return volumes.map((volume) =>
    mountOf(groups, volume.name) === undefined ? volume : { device: "auto", ...volume }
  );
}

/** Returns a warning for each directory or disk of the agent that a mount would hide. */
export function hiddenFiles(
  groups: readonly GroupConfig[],
  volumes: readonly VolumeConfig[],
  { state, runtime }: PathsConfig,
): string[] {
  const replicas = volumes.flatMap((volume) => volume.replicas);
  const files = new Set([state, runtime, ...replicas.flatMap((it) => [it.disk, it.metaDisk])]);
  return mountsOf(groups).flatMap(({ id, path }) =>
    [...files].filter((file) => `${file}/`.startsWith(`${path}/`))
      .map((file) => `${id} hides ${file}, which the agent needs; move it outside the mount point`)
  );
}

function mountsOf(groups: readonly GroupConfig[]): MountResource[] {
  return groups.flatMap(({ resources }) => resources.filter((each) => each.kind === "mount"));
}

/** Finds the resource that mounts a volume. */
export function mountOf(groups: readonly GroupConfig[], volume: string): MountResource | undefined {
  return mountsOf(groups).find((mount) => mount.volume === volume);
}

function sourceOf(
  mount: Field<string>,
  { device, volume }: MountSettings,
  context: MountContext,
): Source | undefined {
  const { volumes, problems, before } = context;
  if (device !== undefined && volume !== undefined) {
    problems.error(
      device.at,
      "a mount takes either volume or device, not both; remove one of them",
    );
    return undefined;
  }
  if (device !== undefined) return givenDevice(device, context);
  const name = volume?.value ?? before.at(-1);
  if (name === undefined) {
    problems.error(
      mount.at,
      `no volume comes before this mount in its group; put "volume:NAME" before it, or specify a ` +
        `device: { kind = "mount", path = "/srv", device = "/dev/…" }`,
    );
    return undefined;
  }
  const declared = volumes.get(name);
  if (volume !== undefined && !before.includes(name)) {
    const why = declared === undefined
      ? `there is no volume ${JSON.stringify(name)}${didYouMean(name, [...volumes.keys()])}`
      : `volume ${name} does not come before this mount in its group; put "volume:${name}" before it`;
    problems.error(volume.at, why);
    return undefined;
  }
  // An unknown volume has already been reported for its `volume:` resource.
  return declared && { volume: name, device: declared.device };
}

/**
 * Validates an explicit `device`. If it belongs to a volume, that volume must start before the
 * mount.
 */
function givenDevice({ value, at }: Field<string>, context: MountContext): Source | undefined {
  const owner = [...context.volumes].find(([, volume]) => volume.device === value)?.[0];
  if (owner === undefined) {
    const [free] = [...context.volumes].find(([, { anyDevice }]) => anyDevice) ?? [];
    if (free !== undefined && /^\/dev\/nbd\d+$/.test(value)) {
      context.problems.warning(
        at,
        `volume ${free} uses any free NBD device, so ${value} may belong to something else; to ` +
          `mount that volume, write volume = "${free}" instead of device`,
      );
    }
    return { device: value };
  }
  if (context.before.includes(owner)) return { device: value, volume: owner };
  context.problems.error(
    at,
    `${value} is the device of volume ${owner}, which does not come before this mount in its ` +
      `group; put "volume:${owner}" before it`,
  );
  return undefined;
}

const fileSystem: Reader<string> = (value, problems) => {
  const name = text(value, problems);
  if (name === undefined || /^[A-Za-z0-9][A-Za-z0-9._-]*$/.test(name)) return name;
  return fail(
    value,
    `${JSON.stringify(name)} is not a valid file system type; write for example "ext4" or "xfs"`,
    problems,
  );
};

const mountOptions: Reader<string> = (value, problems) => {
  const options = text(value, problems);
  if (options === undefined) return undefined;
  const plain = options.replace(/^-o\s*/, "").split(/[\s,]+/).filter((one) => one !== "").join(",");
  if (options === plain && plain !== "") return options;
  // Do not quote options that have values, because one may be a password and this error is logged.
  if (options.includes("=")) {
    return fail(value, "the options must be separated by commas, without spaces or -o", problems);
  }
  const fix = plain === "" ? "remove the key" : `write ${JSON.stringify(plain)}`;
  const found = JSON.stringify(options);
  return fail(
    value,
    `${found} is not a comma-separated list of options without spaces; ${fix}`,
    problems,
  );
};
