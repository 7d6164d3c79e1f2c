/** Finds the processes that hold the flock(2) on a file, without touching the lock. */
import { readTextOrEmpty } from "../best_effort.ts";

/** The kernel's list of locks. A restricted /proc hides it. */
export const LOCKS = "/proc/locks";

/** The device is not compared, because btrfs and overlayfs report a different one to stat(2). */
export function lockHolders(inode: number | null, locks = readTextOrEmpty(LOCKS)): number[] {
  return [...locks.matchAll(/: FLOCK\D+(\d+) \w+:\w+:(\d+) /g)]
    .filter((lock) => Number(lock[2]) === inode).map((lock) => Number(lock[1]));
}
