/**
 * Detects whether a block device is in exclusive use. The mount table does not show every such use,
 * for example a mount in a container.
 */
import { closeQuietly, cString } from "../libc.ts";

/** O_RDONLY, O_EXCL and O_CLOEXEC. */
const EXCLUSIVELY = 0o2000200;

const aside = Deno.dlopen("libc.so.6", {
  open: { parameters: ["buffer", "i32"], result: "i32", nonblocking: true },
});

/**
 * Does the kernel keep this block device for a file system, mounted wherever or being written back, for swap, or
 * for another device? Another thread asks, as the device may take its time.
 */
export async function isClaimed(path: string): Promise<boolean> {
  const fd = await aside.symbols.open(cString(path), EXCLUSIVELY);
  if (fd < 0) return true;
  closeQuietly(fd);
  return false;
}
