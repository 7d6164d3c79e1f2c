/** What has to be there before a mount. */
import { isClaimed } from "../../os/disk/claimed.ts";
import { Lacking } from "../process/lacking.ts";

/** Rejects with the mend if nothing can be mounted on this path. */
export async function checkMountPoint(path: string): Promise<void> {
  try {
    const real = await Deno.realPath(path);
    if (real !== path) throw new Error(`${path} leads to ${real}; write that as the path`);
    if (!(await Deno.stat(path)).isDirectory) throw new Error(`${path} is no directory`);
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
    throw new Lacking(`there is no directory ${path}; make it with mkdir -p ${path}`);
  }
}

/** Rejects with the mend if a device that is no volume's cannot be mounted on `node`. */
export async function checkDevice(device: string, node: string): Promise<void> {
  try {
    await Deno.stat(device);
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
    throw new Lacking(
      `there is no device ${device} on ${node}; see lsblk, and mend device`,
    );
  }
  // The kernel would go on with what it remembers of the file system, whatever was written since.
  if (!await isClaimed(device)) return;
  throw new Lacking(
    `${device} is still in use, as by a file system that was detached or lives on in a ` +
      "container; end its last user",
  );
}
