/**
 * Recognizes a process whose exit the kernel blocks. A thread that waits for a hung disk ignores even
 * SIGKILL. Until the disk responds, its process cannot be reaped or execute another program, and keeps
 * every descriptor and lock that it has not closed.
 */
import { lockHolders } from "./lock_holders.ts";
import { statOf } from "./process.ts";
import { sleep } from "./timers.ts";

/** A thread counts as blocked if it is in state D at this many checks, this many milliseconds apart. */
const CHECKS = 5;
const INTERVAL = 50;

/** Whether a thread of this process is blocked in the kernel. */
export async function hasBlockedThread(): Promise<boolean> {
  let threads = Array.from(Deno.readDirSync("/proc/self/task"), ({ name }) => Number(name));
  for (let check = 1;; check++) {
    threads = threads.filter((thread) => statOf(thread)?.state === "D");
    if (threads.length === 0 || check === CHECKS) return threads.length > 0;
    await sleep(INTERVAL);
  }
}

/** Explains the lock on a file if its holder has exited, and returns null otherwise. */
export function lockAfterExit(path: string, { ino }: Deno.FileInfo): string | null {
  const pid = lockHolders(ino).find((each) => statOf(each)?.state === "Z");
  if (pid === undefined) return null;
  return `${path} is locked by process ${pid}, which has exited but is still waiting for a disk`;
}
