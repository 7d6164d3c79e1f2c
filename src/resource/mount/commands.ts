/** The commands of mounts that differ between systems. */
import { waitAtMost } from "../../os/process/timers.ts";
import { childEnvironment, type ResourceContext } from "../kind.ts";
import { Child, runCommand } from "../process/child.ts";
import { fallbackFor, isBusyBox } from "../process/busybox.ts";
import type { ForeignMount, Mount } from "../../os/disk/mount_table.ts";

/** The command that removes a mount from another mount namespace. */
export async function foreignUnmount({ pid, path }: ForeignMount): Promise<string[]> {
  const launcher = await fallbackFor("umount");
  return [...launcher ? [launcher, "--unmount-in"] : ["umount", "--namespace"], `${pid}`, path];
}

/** Runs sync(1), also for a copy in a rootless container. Returns null or the error. */
export async function syncMount(
  mount: Mount | ForeignMount | undefined,
  signal: AbortSignal,
): Promise<string | null> {
  if (mount === undefined) return "it is not mounted";
  const path = "pid" in mount ? `/proc/${mount.pid}/root${mount.path}` : mount.path;
  const sync = { command: ["sync", "-f", path], environment: {}, onLine: () => {} };
  return await runCommand(sync, signal)
    .then(({ code, text }) => code === 0 ? null : text, (error) => error.message);
}

/**
 * The commands that create a private bind mount. BusyBox passes all options in one system call, in
 * which the kernel silently ignores `ro`, `nosuid` and the propagation.
 */
export async function bindCommands(
  source: string,
  path: string,
  options: string,
): Promise<string[][]> {
  if (!await isBusyBox("mount")) return [["mount", "-o", `${options},rprivate`, source, path]];
  const flags = options.split(",").filter((option) => !/^r?bind$/.test(option));
  return [
    ["mount", "-o", options, source, path],
    ["mount", "--make-rprivate", path],
    ...flags.length > 0 ? [["mount", "-o", `remount,bind,${flags.join(",")}`, source, path]] : [],
  ];
}

const LAZY_TIMEOUT_MS = 3_000;

/** Detaches a path for the resource `id`. The kernel completes the unmount when the last user is gone. */
export async function unmountLazily(
  path: string,
  id: string,
  context: ResourceContext,
): Promise<void> {
  const child = await Child.spawn({
    command: ["umount", "-l", path],
    environment: childEnvironment(context, id),
    onLine: (line) => context.log("debug", `${id}: ${line}`),
  });
  // If there are no users, even a lazy unmount writes the data back immediately, and may block
  // forever.
  await waitAtMost(LAZY_TIMEOUT_MS, child.exited);
}
