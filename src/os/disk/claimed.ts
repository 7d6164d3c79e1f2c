/**
 * Detects whether a block device is in exclusive use. The mount table does not show every such use,
 * for example a mount in a container.
 */
import { closeQuietly, cString } from "../libc.ts";

/** O_RDONLY, O_EXCL and O_CLOEXEC. */
const EXCLUSIVELY = 0o2000200;

const background = Deno.dlopen("libc.so.6", {
  open: { parameters: ["buffer", "i32"], result: "i32", nonblocking: true },
});

/**
 * Whether the kernel holds this block device for swap, for a stacked device, or for a file system
 * that is mounted in any namespace or still being written back. The check runs on another thread
 * because it can block.
 */
export async function isClaimed(path: string): Promise<boolean> {
  const fd = await background.symbols.open(cString(path), EXCLUSIVELY);
  if (fd < 0) return true;
  closeQuietly(fd);
  return false;
}
