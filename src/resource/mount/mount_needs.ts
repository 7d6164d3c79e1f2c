/** Checks the prerequisites of a mount: the mount point and the device. */
import { FaultError, PUBLIC } from "../../base/causes.ts";
import type { MountResource } from "../../config/types.ts";
import { runCommand } from "../process/child.ts";
import { MissingPrerequisite } from "../process/prerequisite_watch.ts";

/** Rejects if the path cannot be used as a mount point. The error includes the fix. */
export async function checkMountPoint(path: string): Promise<void> {
  try {
    const real = await Deno.realPath(path);
    if (real !== path) throw new FaultError(whyNotReal(path, real, "path"), PUBLIC);
    const { isDirectory } = await Deno.stat(path);
    if (!isDirectory) throw new FaultError(`${path} is not a directory`, PUBLIC);
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
    throw new MissingPrerequisite(
      `directory ${path} does not exist. Create it with "mkdir -p ${path}"`,
      PUBLIC,
    );
  }
}

/** The message for a mount point on which another file system is mounted. */
export function whyOccupied(source: string, path: string): string {
  return `${source} is mounted on ${path}. Unmount it or use another path`;
}

/** Rejects if `node` has no such block device. */
export async function checkBlockDevice(device: string, node: string): Promise<void> {
  try {
    const info = await Deno.stat(device);
    if (!info.isBlockDevice) throw new FaultError(whyNoBlockDevice(device, info), PUBLIC);
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
    throw new MissingPrerequisite(
      `device ${device} does not exist on ${node}. Check with "lsblk", and correct the ` +
        "device setting",
      PUBLIC,
    );
  }
}

/** Rejects with the fix if the mount point or the device cannot be used now. */
export async function checkMountNeeds(
  { path, device, volume }: MountResource,
  node: string,
): Promise<void> {
  await checkMountPoint(path);
  // A volume's device exists only once the group has started.
  if (volume === undefined) await checkBlockDevice(device, node);
}

/** The error for a device that the kernel has not released. */
export function stillInUse(device: string, node: string): MissingPrerequisite {
  return new MissingPrerequisite(
    `${device} is still in use on ${node}, for example by a file system that was unmounted ` +
      "lazily or is mounted in a container. Stop the processes that use it",
    PUBLIC,
  );
}

/** The message for a `device` that is another type of file. */
export function whyNoBlockDevice(device: string, { isDirectory }: Deno.FileInfo): string {
  const fix = isDirectory
    ? `For a bind mount, write bind = "${device}" instead of device`
    : "Correct the device setting";
  return `${device} is not a block device. ${fix}`;
}

/** Rejects if a path of a bind mount, which may be a directory or a file, cannot be used. */
export async function checkBindPath(path: string, role: "mount point" | "source"): Promise<void> {
  try {
    const real = await Deno.realPath(path);
    if (real !== path) throw new FaultError(whyNotReal(path, real, role), PUBLIC);
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
    throw new MissingPrerequisite(whyNotReal(path, undefined, role), PUBLIC);
  }
}

/** The reason why `source` cannot be bound to `path`, or null. */
export async function whyNotBindable(
  source: string,
  path: string,
  signal: AbortSignal,
): Promise<string | null> {
  for (const [each, role] of [[source, "source"], [path, "mount point"]] as const) {
    // A child resolves the path, because a thread that waits for a frozen volume cannot be killed.
    let real: string | undefined;
    const { code, text } = await runCommand({
      // BusyBox's realpath has no option that requires the file to exist.
      command: ["sh", "-c", 'stat -L "$0" >/dev/null && realpath "$0"', each],
      title: "realpath",
      environment: { LC_ALL: "C" },
      onLine: (line, from) => real = from === "stdout" ? line : real,
    }, signal);
    if (code !== 0 && !text.includes("No such file")) return text;
    if (real !== each) return whyNotReal(each, real, role);
  }
  return await whyKindsDiffer(source, path);
}

/** The kernel binds a directory only to a directory, and a file only to a file. */
export async function whyKindsDiffer(source: string, path: string): Promise<string | null> {
  const kindOf = async (each: string) => (await Deno.stat(each)).isDirectory ? "directory" : "file";
  const [from, to] = [await kindOf(source), await kindOf(path)];
  if (from === to) return null;
  return `the source ${source} is a ${from}, but the mount point ${path} is a ${to}. Replace the ` +
    `mount point with an empty ${from}`;
}

/** The mount table lists resolved paths, and a symbolic link could also lead off the volume. */
function whyNotReal(path: string, real: string | undefined, role: string): string {
  if (real !== undefined) return `${path} resolves to ${real}. Use ${real} as the ${role}`;
  return `the ${role} ${path} does not exist. Create it with "mkdir -p ${path}", or with ` +
    `"touch ${path}" to bind a single file`;
}
