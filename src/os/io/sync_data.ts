/** A synchronous fdatasync(2) of a range, for which Linux has no system call of its own. */
import { libc } from "../libc.ts";

const PROT_NONE = 0;
const MAP_SHARED = 1;
const MS_SYNC = 4;

/**
 * Makes a range of a file or device durable, or all of it if `length` is 0. Returns 0, or -1 with
 * errno set. Unlike sync_file_range(2), msync(2) also flushes the cache of the disk itself.
 */
export function syncData(fd: number, position: number, length: number): number {
  if (length === 0) return libc.fdatasync(fd);
  const pointer = libc.mmap(null, length, PROT_NONE, MAP_SHARED, fd, position);
  const address = Number(Deno.UnsafePointer.value(pointer));
  // Some file systems do not support shared mappings.
  if (address > Number.MAX_SAFE_INTEGER) return libc.fdatasync(fd);
  const result = libc.msync(address, length, MS_SYNC);
  libc.munmap(address, length);
  return result;
}
