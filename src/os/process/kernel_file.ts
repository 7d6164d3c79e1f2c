/**
 * Reads the short files of /proc and of cgroups. The runtime needs ten system calls for a file of
 * unknown size, and builds a stack trace for a missing one.
 */
import { ERRNO } from "../errno.ts";
import { closeQuietly, cString, libc, negErrno } from "../libc.ts";

const O_CLOEXEC = 0o2000000;
const buffer = new Uint8Array(4096);
const decoder = new TextDecoder();

/**
 * Returns the text of a file that the kernel generates as one record, or undefined if the file or
 * its process does not exist. Throws the runtime's error for any other failure.
 */
export function readKernelFile(path: string): string | undefined {
  const fd = negErrno(libc.open(cString(path), O_CLOEXEC, 0));
  const size = fd < 0 ? fd : negErrno(libc.read(fd, buffer, buffer.length));
  if (fd >= 0) closeQuietly(fd);
  // ESRCH occurs if the process exits between open and read.
  if (size === -ERRNO.ENOENT || size === -ERRNO.ESRCH) return undefined;
  if (size < 0 || size === buffer.length) return Deno.readTextFileSync(path);
  return decoder.decode(buffer.subarray(0, size));
}
