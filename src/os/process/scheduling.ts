/**
 * Ensures that the agent is scheduled promptly on a busy machine, because a heartbeat that waits
 * for a processor can cause a false failover. It also exempts a thread that serves a block device
 * from writeback throttling.
 *
 * @module
 */
import { errnoName } from "../errno.ts";
import { lastErrno, libc } from "../libc.ts";

const SCHED_RR = 2;
/** Threads and children that are started later are ordinary ones. */
const SCHED_RESET_ON_FORK = 0x40000000;
/** Above all ordinary processes, below whatever has a higher real-time priority for good reasons. */
const PRIORITY = 10;

let isRealTime = false;

/**
 * Runs the threads that this process has now in real time (SCHED_RR); threads and processes that are
 * started later are ordinary, so call it before them. Gives null, or the name of the error (`EPERM`)
 * when this is not permitted; then everything stays as it was.
 */
export function runInRealTime(): string | null {
  const policy = SCHED_RR | SCHED_RESET_ON_FORK;
  // Threads that work for the main one, at garbage collection above all, must not keep it waiting. Their
  // priority is lower, because at the same priority a compilation would delay it by a whole time slice.
  for (const { name } of Deno.readDirSync("/proc/self/task")) {
    const parameter = new Int32Array([Number(name) === Deno.pid ? PRIORITY : PRIORITY - 1]);
    if (libc.sched_setscheduler(Number(name), policy, parameter) >= 0) continue;
    const errno = errnoName(lastErrno());
    // A thread that ended meanwhile needs nothing.
    if (errno !== "ESRCH") return errno;
  }
  isRealTime = true;
  return null;
}

/**
 * Lets the process that `spawn` starts inherit this thread's real-time priority. The thread waits until
 * the child has loaded its program, which would take long for an ordinary child on a busy machine. The
 * child must set its own scheduling policy immediately, as the launcher does.
 */
export function lendingPriority<T>(spawn: () => T): T {
  if (!isRealTime) return spawn();
  const parameter = Int32Array.of(PRIORITY);
  libc.sched_setscheduler(0, SCHED_RR, parameter);
  try {
    return spawn();
  } finally {
    libc.sched_setscheduler(0, SCHED_RR | SCHED_RESET_ON_FORK, parameter);
  }
}

/** The name of the threads on which Deno performs asynchronous file operations. */
const FILE_THREAD = "tokio-runtime-w\n";
/** The least time between two searches for such threads, in milliseconds. */
const SEARCH_SPACING = 200;
let searched = { at: -Infinity, threads: new Set<string>() };

/**
 * Extends the real-time priority to the threads for file operations, which Deno starts and ends on
 * demand. The main thread shares a lock with them, so on a busy machine each operation could otherwise
 * block it until an ordinary thread is scheduled.
 */
export function prioritizeFileThreads(): void {
  const at = performance.now();
  if (!isRealTime || at - searched.at < SEARCH_SPACING) return;
  try {
    const threads = new Set(Array.from(Deno.readDirSync("/proc/self/task"), ({ name }) => name));
    for (const id of threads.difference(searched.threads)) {
      const name = Deno.readTextFileSync(`/proc/self/task/${id}/comm`);
      // A thread has the name of the process until it has run.
      if (name === Deno.readTextFileSync("/proc/self/comm")) threads.delete(id);
      if (name !== FILE_THREAD) continue;
      libc.sched_setscheduler(
        Number(id),
        SCHED_RR | SCHED_RESET_ON_FORK,
        Int32Array.of(PRIORITY - 1),
      );
    }
    searched = { at, threads };
  } catch {
    // A thread has just ended. The next call searches again.
  }
}

const PR_SET_IO_FLUSHER = 57;

/**
 * Tells the kernel that this thread serves a block device: its allocations start no I/O, and its writes are not
 * slowed down for the pages that others have dirtied. Threads and children that it starts inherit this. Returns
 * whether it is permitted (CAP_SYS_RESOURCE) and known (Linux 5.6).
 */
export function exemptFromWriteback(): boolean {
  return libc.prctl(PR_SET_IO_FLUSHER, 1, 0, 0, 0) >= 0;
}
