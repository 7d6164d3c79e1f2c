/** The commands of mounts that differ between systems. */
import { readTextOrEmpty } from "../../os/best_effort.ts";
import { selinuxMode } from "../../os/process/selinux.ts";
import { waitAtMost } from "../../os/process/timers.ts";
import { childEnvironment, type ResourceContext } from "../kind.ts";
import { Child, runCommand } from "../process/child.ts";
import { fallbackFor, isBusyBox, systemPath } from "../process/busybox.ts";
import { locateProgram } from "../process/program.ts";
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

/**
 * Makes a program run in the agent's SELinux domain. Debian's policy would move mount, blkid and e2fsck
 * into domains that may neither write to the agent's named pipes nor mount on a service's directory.
 * Without its output, blkid would seem to find no file system.
 */
export async function inAgentDomain(
  command: readonly string[],
  read = readTextOrEmpty,
): Promise<readonly string[]> {
  if (selinuxMode(read) !== "enforcing") return command;
  const context = read("/proc/self/attr/current").replace(/[\0\n]+$/, "");
  try {
    for (const program of ["runcon", command[0]!]) await locateProgram(program, systemPath());
  } catch {
    return command; // Callers recognize a missing program by the failure of its start.
  }
  return ["runcon", context, ...command];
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
