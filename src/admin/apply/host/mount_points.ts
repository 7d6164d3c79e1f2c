/** Finds the mount points that have to be created. */
import { relative } from "node:path";
import { isBind } from "../../../config/groups/bind_mounts.ts";
import { layoutOf } from "../../../config/groups/origin.ts";
import type { Config, MountResource } from "../../../config/types.ts";
import { isWithin, mountTable } from "../../../os/disk/mount_table.ts";
import { providersOf } from "../../../resource/preflight.ts";
import { statIfExists } from "../../../os/disk/file_errors.ts";
import type { HostFacts, Ownership } from "../facts.ts";

interface Point {
  readonly path: string;
  /** The earlier mount on which the mount point lies. */
  readonly parent: MountResource | undefined;
}

/** The mount point of a bind mount is left out, because it may have to be a file. */
function pointsOn({ groups }: Config, node: string): Point[] {
  return groups.filter(({ candidates }) => candidates.includes(node)).flatMap((group) => {
    const mounts = [...providersOf(groups, group.name, node), ...group.resources]
      .filter((each) => each.kind === "mount");
    return mounts.flatMap((mount, index) => {
      const parent = mounts.slice(0, index).findLast(({ path }) => isWithin(mount.path, path));
      return isBind(mount) ? [] : [{ path: mount.path, parent }];
    });
  });
}

/** The mount points on a volume's file system, relative to its root. */
export function mountPointsWithin(config: Config, volume: string): string[] {
  return config.nodes.flatMap(({ name }) => pointsOn(config, name))
    .flatMap(({ path, parent }) => parent?.volume === volume ? [relative(parent.path, path)] : []);
}

/**
 * A mount point on another volume is visible only on the node that has mounted that volume.
 *
 * @param unserved the volumes that this node has never served. An origin copies only directories.
 */
export async function inspectMountPoints(
  config: Config,
  node: string,
  unserved: readonly string[],
): Promise<Pick<HostFacts, "missingMountPoints" | "filledMountPoints">> {
  const mounted = new Set((await mountTable()).map(({ path }) => path));
  const visible = pointsOn(config, node)
    .filter(({ path, parent }) => !mounted.has(path) && (!parent || mounted.has(parent.path)));
  const binds = unserved.flatMap((volume) => layoutOf(config.groups, volume)?.binds ?? []);
  const paths = [...new Set([...visible, ...binds].map(({ path }) => path))];
  return {
    missingMountPoints: paths.filter((path) => statIfExists(path) === undefined),
    filledMountPoints: paths.filter((path) =>
      statIfExists(path)?.isDirectory && [...Deno.readDirSync(path)].length > 0
    ),
  };
}

/** Leaves a directory as it is if it exists, because a package may have created it since the plan. */
export function createMountPoint(path: string, like: Ownership | undefined): void {
  if (statIfExists(path) !== undefined) return;
  Deno.mkdirSync(path, { recursive: true });
  if (like === undefined) return;
  Deno.chownSync(path, like.uid, like.gid);
  Deno.chmodSync(path, like.mode);
}
