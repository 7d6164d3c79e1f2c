/** Finds out whether a process that the cluster has not started is using the mounts of a group. */
import { mountPointOf } from "../../config/constraints/kind_traits.ts";
import type { Config } from "../../config/types.ts";
import { ignoreMissing } from "../../os/best_effort.ts";
import { isWithin, type Mount, mountTable } from "../../os/disk/mount_table.ts";
import { isRunning, type ProcessIdentity } from "../../os/process/process.ts";
import type { ClusterEvent } from "../../protocol/events.ts";
import { isHeld } from "../../resource/mount/mount_hold.ts";
import { usersOfMounts } from "../../resource/mount/mount_users.ts";
import { instanceOf, withDescendants } from "../../resource/process/marked.ts";
import { processesOf } from "../../resource/resource_processes.ts";
import type { RunningGroup } from "./groups.ts";

type Paths = Pick<Config["paths"], "state" | "runtime">;

/** Answers a `findUsers` effect. A search that fails counts as a use. Never rejects. */
export async function findUsers(
  group: string,
  running: readonly RunningGroup[],
  paths: Paths,
): Promise<ClusterEvent & { type: "usersFound" }> {
  const isUsed = await isUsedFromOutside(group, running, paths).catch(() => true);
  return { type: "usersFound", group, isUsed };
}

/** The processes of other groups are no sign of a repair, and a colocated group may share the mounts. */
async function isUsedFromOutside(
  group: string,
  running: readonly RunningGroup[],
  { state, runtime }: Paths,
): Promise<boolean> {
  const resources = running.find(({ config }) => config.name === group)?.config.resources ?? [];
  // `volume fsck` and `volume format` work on a volume that is not mounted.
  if (resources.some((each) => each.kind === "volume" && isHeld(runtime, each.volume))) return true;
  const users: ProcessIdentity[] = [];
  for (const path of resources.flatMap((each) => mountPointOf(each) ?? [])) {
    users.push(...await usersAt(path));
  }
  if (users.length === 0) return false;
  const own = await Promise.all(running.flatMap((each) => processesIn(each, instanceOf(state))));
  const pids = new Set(own.flat().map(({ pid }) => pid));
  // A health check may have ended since the search.
  return users.some((user) => !pids.has(user.pid) && isRunning(user));
}

function processesIn(
  { runner, guard }: RunningGroup,
  instance: string,
): Promise<ProcessIdentity[]>[] {
  return runner.members.flatMap(({ config, kind }) => [
    processesOf(config.id, { instance, guard }),
    withDescendants(kind.processes?.() ?? []),
  ]);
}

async function usersAt(mountPoint: string): Promise<ProcessIdentity[]> {
  const path = await Deno.realPath(mountPoint).catch(ignoreMissing);
  if (path === undefined) return [];
  const mounts = (await mountTable()).filter((each) => isWithin(each.path, path));
  // A container or a unit may have the same files on another path.
  const meant = (mount: Mount) =>
    mounts.some(({ device, root }) => device === mount.device && isWithin(mount.root, root));
  return await usersOfMounts(path, mounts, meant, (text) => {
    throw new Error(text);
  });
}
