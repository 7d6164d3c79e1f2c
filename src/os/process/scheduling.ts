/**
 * Ensures that the agent is scheduled promptly on a busy machine, because a heartbeat that waits
 * for a processor can cause a false failover. It also exempts a thread that serves a block device
 * from writeback throttling.
 *
 * Clients wait while an agent restarts in place, so the program and its Workers load in real time too.
 * They have a lower priority than the heartbeats, and lose it after a time limit. The launcher does
 * this for a new program (`src/native/loading.h`), and {@linkcode hurryWorkers} for the Workers.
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
/** The priority of a thread that is loading, as in `src/native/loading.h`. */
const LOADING_PRIORITY = 1;
/** The milliseconds for which {@linkcode hurryWorkers} lasts. */
const HURRY_MS = 1500;

/** With this environment variable set to 1, the launcher loads the program in real time. */
export const LOAD_IN_REAL_TIME = "BASCULE_LOAD_IN_REAL_TIME";

const calls = Deno.dlopen("libc.so.6", {
  sched_getparam: { parameters: ["i32", "buffer"], result: "i32" },
}).symbols;

let isRealTime = false;
let hurry: ReturnType<typeof setTimeout> | undefined;

function threads(): Set<number> {
  return new Set(Array.from(Deno.readDirSync("/proc/self/task"), ({ name }) => Number(name)));
}

function schedule(thread: number, policy: number, priority: number): boolean {
  return libc.sched_setscheduler(thread, policy, Int32Array.of(priority)) >= 0;
}

/** A process that relies on RLIMIT_RTPRIO instead of CAP_SYS_NICE cannot clear SCHED_RESET_ON_FORK. */
function setPriority(thread: number, priority: number): boolean {
  const policy = priority === 0 ? SCHED_OTHER : SCHED_RR;
  return schedule(thread, policy, priority) ||
    schedule(thread, policy | SCHED_RESET_ON_FORK, priority);
}

/** The real-time priority, which is 0 for an ordinary thread, and -1 for one that has exited. */
function priorityOf(thread: number): number {
  const priority = Int32Array.of(-1);
  calls.sched_getparam(thread, priority);
  return priority[0]!;
}

/** Changes all threads that have the priority `from`, including those that they start meanwhile. */
function movePriority(from: number, to: number): void {
  for (let moved = 1; moved > 0;) {
    moved = [...threads()].filter((it) => priorityOf(it) === from && setPriority(it, to)).length;
  }
}

/** Whether the launcher has given this process the priority of loading, and it has not ended yet. */
export function isLoadingInRealTime(): boolean {
  return priorityOf(0) === LOADING_PRIORITY;
}

/** Gives ordinary scheduling to all threads that have the priority of loading. */
export function endLoading(): void {
  clearTimeout(hurry);
  hurry = undefined;
  movePriority(LOADING_PRIORITY, 0);
}

/**
 * If this process runs in real time, gives the priority of loading to all Workers for a short time,
 * including those that are started in that time. The main thread preempts them, so it can always end it.
 */
export function hurryWorkers(): void {
  if (!isRealTime || hurry !== undefined) return;
  hurry = setTimeout(endLoading, HURRY_MS);
  Deno.unrefTimer(hurry);
  movePriority(0, LOADING_PRIORITY);
}

/** Whether {@linkcode runInRealTime} has succeeded. */
export function runsInRealTime(): boolean {
  return isRealTime;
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
    if (setPriority(thread, PRIORITY)) continue;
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
 * Starts a Worker with ordinary scheduling, except during {@linkcode hurryWorkers}. The constructor
 * waits for the new thread, so that thread keeps the real-time priority until the constructor returns.
 */
export function startWorker(moduleUrl: string | URL, name: string): Worker {
  const known = isRealTime ? threads() : null;
  const worker = new Worker(moduleUrl, { type: "module", name });
  // The Worker may already have started threads of its own.
  for (let added; known !== null && (added = threads().difference(known)).size > 0;) {
    for (const thread of added) {
      setPriority(thread, hurry === undefined ? 0 : LOADING_PRIORITY);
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
