/** Checks the prerequisites of a mount: the mount point and the device. */
import { isClaimed } from "../../os/disk/claimed.ts";
import { Lacking } from "../process/lacking.ts";

/** Rejects with the mend if nothing can be mounted on this path. */
export async function checkMountPoint(path: string): Promise<void> {
  try {
    const real = await Deno.realPath(path);
    if (real !== path) throw new Error(`${path} resolves to ${real}. Use ${real} as the path`);
    if (!(await Deno.stat(path)).isDirectory) throw new Error(`${path} is not a directory`);
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
    throw new Lacking(`directory ${path} does not exist. Create it with "mkdir -p ${path}"`);
  }
}

/** Rejects with the mend if a device that is no volume's cannot be mounted on `node`. */
export async function checkDevice(device: string, node: string): Promise<void> {
  try {
    await Deno.stat(device);
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
    throw new Lacking(
      `device ${device} does not exist on ${node}. Check with "lsblk", and correct the ` +
        "device setting",
    );
  }
  // The kernel would go on with what it remembers of the file system, whatever was written since.
  if (!await isClaimed(device)) return;
  throw new Lacking(
    `${device} is still in use on ${node}, for example by a file system that was unmounted ` +
      "lazily or is mounted in a container. Stop the processes that use it",
  );
}
