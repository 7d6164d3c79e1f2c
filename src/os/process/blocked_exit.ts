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
/** The limit for a thread that keeps running. */
const MAX_CHECKS = 20;

/**
 * Whether a thread of this process is blocked in the kernel. The closing of an io_uring wakes its blocked
 * threads repeatedly, and on a busy machine they then stay in state R for a while. Only a thread that
 * sleeps or ends is therefore known not to be blocked.
 */
export async function hasBlockedThread(
  stateOf = (thread: number) => statOf(thread)?.state,
): Promise<boolean> {
  const threads = Array.from(Deno.readDirSync("/proc/self/task"), ({ name }) => Number(name));
  const blockedChecks = new Map(threads.map((thread) => [thread, 0]));
  blockedChecks.delete(Deno.pid);
  for (let check = 1; check <= MAX_CHECKS; check++) {
    for (const [thread, count] of blockedChecks) {
      const state = stateOf(thread);
      if (state === "D") blockedChecks.set(thread, count + 1);
      else if (state !== "R") blockedChecks.delete(thread);
    }
    if (blockedChecks.size === 0) return false;
    if (blockedChecks.values().some((count) => count >= CHECKS)) return true;
    await sleep(INTERVAL);
  }
  return false;
}

/** Explains the lock on a file if its holder has exited, and returns null otherwise. */
export function lockAfterExit(path: string, { ino }: Deno.FileInfo): string | null {
  const pid = lockHolders(ino).find((each) => statOf(each)?.state === "Z");
  if (pid === undefined) return null;
  return `${path} is locked by process ${pid}, which has exited but is still waiting for a disk`;
}
