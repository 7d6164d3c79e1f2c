/**
 * Detects that the kernel has failed to write cached data to a disk.
 *
 * Linux marks such pages as clean. Once they have left the cache, a read succeeds and returns the
 * previous content. The error is recorded before the pages can leave, so the result of a read is
 * valid if no error has been recorded *after* that read.
 *
 * Since Linux 4.14, sync_file_range(2) reports the errors of the whole file, whatever the range, and
 * once to each open file description (see `file_fdatawait_range` in mm/filemap.c).
 *
 * @module
 */
import { ERRNO } from "../errno.ts";
import { libc, negErrno } from "../libc.ts";
import { openDisk } from "./files.ts";

const SYNC_FILE_RANGE_WAIT_BEFORE = 1;
/** No page exists at this offset, so the call never waits, even if the disk hangs. */
const BEYOND_ANY_DISK = 2 ** 62;

/**
 * Opens the disk of `fd` again, for one caller of {@linkcode takeWritebackError}. A shared or
 * duplicated descriptor would take the error away from a flush or from another caller.
 */
export function openWritebackWatch(fd: number): number {
  return openDisk(`/proc/self/fd/${fd}`, { readOnly: true });
}

/** Returns the errno of a writeback that has failed since the last call, or 0. */
export function takeWritebackError(watchFd: number): number {
  const result = negErrno(
    libc.sync_file_range(watchFd, BEYOND_ANY_DISK, 1, SYNC_FILE_RANGE_WAIT_BEFORE),
  );
  // A sandbox that lacks the call must not make every disk fail.
  return result === 0 || result === -ERRNO.ENOSYS ? 0 : -result;
}
