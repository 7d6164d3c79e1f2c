/**
 * Ensures that the agent is scheduled promptly on a busy machine, because a heartbeat that waits
 * for a processor can cause a false failover. It also exempts a thread that serves a block device
 * from writeback throttling.
 *
 * @module
 */
import { errnoName } from "../errno.ts";
import { closeQuietly, lastErrno, libc } from "../libc.ts";

const SCHED_OTHER = 0;
const SCHED_RR = 2;
/** With this flag, new threads and children do not inherit the real-time policy. */
const SCHED_RESET_ON_FORK = 0x40000000;
/**
 * A low real-time priority, which preempts ordinary processes but not more urgent real-time tasks.
 */
const PRIORITY = 10;

let isRealTime = false;

function threads(): Set<number> {
  return new Set(Array.from(Deno.readDirSync("/proc/self/task"), ({ name }) => Number(name)));
}

function schedule(thread: number, policy: number, priority: number): boolean {
  return libc.sched_setscheduler(thread, policy, Int32Array.of(priority)) >= 0;
}

/**
 * Runs this process in real time (SCHED_RR). Returns null, or the name of the error (`EPERM`) if that is
 * not permitted, in which case nothing changes.
 *
 * All threads of the runtime need the same priority, and those that it starts later inherit it. The main
 * thread shares locks with them, and spins while one of them is in the middle of reporting a result. A
 * thread with a lower priority on the same processor would then never finish.
 *
 * Children and Workers would inherit it too, and must therefore be started with
 * {@linkcode spawnOrdinary} and {@linkcode startWorker}.
 */
export function runInRealTime(): string | null {
  for (const thread of threads()) {
    if (schedule(thread, SCHED_RR, PRIORITY)) continue;
    // A process that relies on RLIMIT_RTPRIO instead of CAP_SYS_NICE cannot clear this flag.
    if (schedule(thread, SCHED_RR | SCHED_RESET_ON_FORK, PRIORITY)) continue;
    const errno = errnoName(lastErrno());
    // Ignore a thread that has exited in the meantime.
    if (errno !== "ESRCH") return errno;
  }
  isRealTime = true;
  return null;
}

/** Starts a process with ordinary scheduling. */
export function spawnOrdinary(program: string, options: Deno.CommandOptions): Deno.ChildProcess {
  if (isRealTime) schedule(0, SCHED_RR | SCHED_RESET_ON_FORK, PRIORITY);
  try {
    return new Deno.Command(program, options).spawn();
  } finally {
    if (isRealTime) schedule(0, SCHED_RR, PRIORITY);
  }
}

/**
 * Starts the launcher, which inherits the real-time priority and sets its own policy immediately. This
 * thread waits until a child has loaded its program, which takes an ordinary one long on a busy machine.
 */
export function spawnLauncher(program: string, options: Deno.CommandOptions): Deno.ChildProcess {
  return new Deno.Command(program, options).spawn();
}

/** Gives a child the lowest real-time priority, if this process runs in real time. */
export function raiseChildPriority(child: number): void {
  if (isRealTime) schedule(child, SCHED_RR, 1);
}

/**
 * Starts a Worker with ordinary scheduling. The constructor waits for the new thread, so that thread
 * keeps the real-time priority until the constructor returns.
 */
export function startWorker(moduleUrl: string | URL, name: string): Worker {
  const known = isRealTime ? threads() : null;
  const worker = new Worker(moduleUrl, { type: "module", name });
  // The Worker may already have started threads of its own.
  for (let added; known !== null && (added = threads().difference(known)).size > 0;) {
    for (const thread of added) {
      schedule(thread, SCHED_OTHER, 0);
      known.add(thread);
    }
  }
  return worker;
}

const F_DUPFD_CLOEXEC = 1030;

/**
 * Enlarges the table of file descriptors in advance, as far as the process's limit allows. Whenever the
 * table grows, the process waits for an ordinary kernel thread, which can take seconds on a busy machine.
 */
export function reserveDescriptors(): void {
  for (let size = 16_384; size > 64; size /= 2) {
    const last = libc.fcntl(2, F_DUPFD_CLOEXEC, size - 1);
    if (last >= 0) return closeQuietly(last);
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
