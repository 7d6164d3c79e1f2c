/** Determines which directories of a group's origin become the content of a volume. */
import { posix } from "node:path";
import type { GroupConfig, MountResource } from "../types.ts";
import { isBind } from "./bind_mounts.ts";

/** A directory of the origin, and its place on the volume. */
export interface DataDirectory {
  readonly path: string;
  /** Relative to the root of the volume, and empty for the root itself. */
  readonly place: string;
}

/** How the directories of an origin map to one volume. */
export interface OriginLayout {
  readonly group: GroupConfig;
  readonly origin: string;
  readonly mount: MountResource;
  readonly binds: readonly DataDirectory[];
}

const contains = (outer: string, path: string) => `${path}/`.startsWith(`${outer}/`);
const mountsOf = ({ resources }: GroupConfig) => resources.filter((each) => each.kind === "mount");

/**
 * Returns undefined unless a group with an origin mounts the volume. Without the kernel's NBD
 * driver, another client can provide the volume as /dev/VOLUME.
 */
export function layoutOf(groups: readonly GroupConfig[], volume: string): OriginLayout | undefined {
  const group = groups.find(({ resources }) =>
    resources.some(({ id }) => id === `volume:${volume}`)
  );
  if (group?.origin === undefined) return undefined;
  const mount = mountsOf(group).find((it) =>
    it.volume === volume || it.device === `/dev/${volume}`
  );
  if (mount === undefined) return undefined;
  const binds = mountsOf(group).filter((it) => isBind(it) && contains(mount.path, it.device))
    .map(({ path, device }) => ({ path, place: posix.relative(mount.path, device) }));
  return { group, origin: group.origin, mount, binds };
}

/** The volume's own mount point, followed by those of its bind mounts. */
export function placesOf({ mount, binds }: OriginLayout): DataDirectory[] {
  return [{ path: mount.path, place: "" }, ...binds];
}

/** Why the directories cannot be copied to the volume on any machine. */
export function layoutFlaws({ group, mount, binds }: OriginLayout): string[] {
  const [mounts, paths] = [mountsOf(group), [mount, ...binds].map(({ path }) => path)];
  const nested = paths.flatMap((path) =>
    mounts.filter((it) => it.path !== path && (contains(path, it.path) || contains(it.path, path)))
      .map((it) => [path, it.path].sort().join(" and "))
  );
  const overlapping = binds.flatMap((one, index) =>
    binds.slice(0, index).filter(({ place }) =>
      contains(posix.join("/v", place), posix.join("/v", one.place)) ||
      contains(posix.join("/v", one.place), posix.join("/v", place))
    ).map(({ path }) => `${path} and ${one.path}`)
  );
  const indirect = mounts.filter((it) =>
    isBind(it) && binds.some(({ path }) => contains(path, it.device))
  );
  return [
    ...[...new Set(nested)].map((pair) =>
      `the mount points ${pair} are nested. Keep only the outer one`
    ),
    ...overlapping.map((pair) =>
      `the sources of ${pair} overlap. Give each bind mount a directory of its own`
    ),
    ...indirect.map(({ id }) =>
      `the source of ${id} is on another bind mount. Specify a source in ${mount.path}`
    ),
  ];
}
