/**
 * Process groups, and other functions for supervising a child process that Deno does not provide.
 *
 * Start the child with `new Deno.Command(…, { detached: true })`. Deno then calls setsid(2) in the
 * child, so its process ID is also its session ID and its process group ID. {@link killGroup}
 * reaches all its descendants, except those that created a session of their own.
 *
 * If the agent is killed with SIGKILL, it cannot stop its children. PR_SET_PDEATHSIG does not help,
 * because it can be set only from inside the child, and it watches a thread and not a process. The
 * children are adopted by init and keep running until their guard or the restarted agent stops
 * them. {@link identityOf} distinguishes a recorded process from a later one with the same
 * process ID.
 *
 * @module
 */
import { bootId } from "../clock.ts";
import { ERRNO, type ErrnoName } from "../errno.ts";
import { check, lastErrno, libc, OsError } from "../libc.ts";

/** The signals that the agent itself sends, by number (the same on both architectures). */
export const SIGNAL = {
  SIGHUP: 1,
  SIGINT: 2,
  SIGKILL: 9,
  SIGTERM: 15,
  SIGCONT: 18,
  SIGSTOP: 19,
} as const;

/** A signal of these by name, or any by number. */
export type Signal = keyof typeof SIGNAL | number;

/** Names one process for ever: pids are used again, this is not. */
export interface ProcessIdentity {
  readonly pid: number;
  /** Clock ticks between the boot and the start of the process. */
  readonly startTime: string;
  /** Of the boot in which it was started. */
  readonly bootId: string;
}

/**
 * When memory runs out, this child may be ended as any other process, though the agent is spared
 * (OOMScoreAdjust= of its service): it would inherit that.
 */
export function endAsAnyOther(pid: number): void {
  const file = (whose: number | "self") => `/proc/${whose}/oom_score_adj`;
  try {
    if (Number(Deno.readTextFileSync(file("self"))) < 0) Deno.writeTextFileSync(file(pid), "0");
  } catch {
    // It has ended already, or the system does not let anybody choose.
  }
}

/** The parent of a process; 0: it has none, or has ended. */
export function parentOf(pid: number): number {
  return statOf(pid)?.parent ?? 0;
}

const PF_KTHREAD = 0x200000;

/** Fields of proc_pid_stat(5). */
export interface ProcessStat {
  readonly state: string;
  readonly parent: number;
  readonly group: number;
  readonly startTime: string;
  readonly exitStatus: number;
  readonly threads: number;
  readonly isKernelThread: boolean;
}

/** The state of a process, or undefined if it does not exist. */
export function statOf(pid: number): ProcessStat | undefined {
  let text: string;
  try {
    text = Deno.readTextFileSync(`/proc/${pid}/stat`);
  } catch (error) {
    // ESRCH when it ends between open and read.
    if (error instanceof Deno.errors.NotFound || hasCode(error, "ESRCH")) return undefined;
    throw error;
  }
  // The name in parentheses may itself contain spaces and parentheses.
  const fields = text.slice(text.lastIndexOf(")") + 2).split(" ");
  const [state = "", parent, group] = fields;
  return {
    state,
    parent: Number(parent),
    group: Number(group),
    startTime: fields[19]!,
    exitStatus: Number(fields[49]),
    threads: Number(fields[17]),
    isKernelThread: (Number(fields[6]) & PF_KTHREAD) !== 0,
  };
}

/** Whether the runtime failed with this errno: it gives only some a `code`, and all their number in words. */
export function hasCode(error: unknown, code: ErrnoName): boolean {
  return error instanceof Error && error.message.includes(`(os error ${ERRNO[code]})`);
}

/** The identity of a running process; undefined when there is none with this pid. */
export function identityOf(pid: number): ProcessIdentity | undefined {
  const stat = statOf(pid);
  return stat && { pid, startTime: stat.startTime, bootId: bootId() };
}

/** Does this very process still run? A zombie, which only waits to be reaped, does not. */
export function isRunning(identity: ProcessIdentity): boolean {
  const stat = statOf(identity.pid);
  return stat !== undefined && stat.startTime === identity.startTime &&
    !isDead(stat) && identity.bootId === bootId();
}

/** Does this very process still have its pid, if only as a zombie? */
export function isThere(identity: ProcessIdentity): boolean {
  const stat = statOf(identity.pid);
  return stat !== undefined && stat.startTime === identity.startTime &&
    identity.bootId === bootId();
}

/** The status of wait(2) of a process that has exited, until its parent reaps it. */
export function zombieStatus(identity: ProcessIdentity): number | undefined {
  const stat = statOf(identity.pid);
  return stat?.startTime === identity.startTime && isDead(stat) ? stat.exitStatus : undefined;
}

/** Pids of a process's children, zombies too. */
export function childrenOf(parent: number): number[] {
  return allPids().filter((pid) => parentOf(pid) === parent);
}

/** Whether a process is computing or waiting for a processor, and so is not blocked. */
export function isRunnable(pid: number): boolean {
  return statOf(pid)?.state === "R";
}

/** The state is that of the main thread, which other threads may outlive. */
function isDead(stat: ProcessStat): boolean {
  return (stat.state === "Z" || stat.state === "X") && stat.threads <= 1;
}

/** Whether a process leads its own process group; one that has ended counts as well. */
export function leadsGroup(pid: number): boolean {
  const stat = statOf(pid);
  return stat === undefined || isDead(stat) || stat.group === pid;
}

function numberOf(signal: Signal): number {
  return typeof signal === "number" ? signal : SIGNAL[signal];
}

/**
 * Send a signal to all processes of a group. False when the group has none; true may also mean
 * zombies that their parent has not reaped (see {@link groupMembers}). Throws an OsError (EPERM), and a RangeError for group numbers that would mean "everybody" or the caller's own.
 */
export function killGroup(group: number, signal: Signal): boolean {
  if (!Number.isInteger(group) || group <= 1) {
    throw new RangeError(`${group} is not a process group that may be killed`);
  }
  if (libc.kill(-group, numberOf(signal)) >= 0) return true;
  if (lastErrno() === ERRNO.ESRCH) return false;
  throw new OsError("kill", lastErrno(), `process group ${group} with signal ${signal}`);
}

/** Send a signal to this process only, if it still is the one that is meant. */
export function killProcess(identity: ProcessIdentity, signal: Signal): boolean {
  if (!isRunning(identity)) return false;
  const result = libc.kill(identity.pid, numberOf(signal));
  if (result < 0 && lastErrno() === ERRNO.ESRCH) return false;
  check(result, "kill", `process ${identity.pid} with signal ${signal}`);
  return true;
}

/** The pids of all processes, in ascending order. */
export function allPids(): number[] {
  const pids: number[] = [];
  for (const entry of Deno.readDirSync("/proc")) {
    if (/^[0-9]+$/.test(entry.name)) pids.push(Number(entry.name));
  }
  return pids;
}

/** Whether a process group has no member, not even a zombie. This does not read /proc. */
export function isGroupGone(group: number): boolean {
  return group > 1 && libc.kill(-group, 0) < 0 && lastErrno() === ERRNO.ESRCH;
}

/** Pids of the group's processes that still run, zombies left out. */
export function groupMembers(group: number): number[] {
  if (isGroupGone(group)) return [];
  return allPids().filter((pid) => {
    // The system call is much faster than the file, but a security module may refuse it.
    const its = libc.getpgid(pid);
    if (its >= 0 && its !== group) return false;
    const stat = statOf(pid);
    return stat !== undefined && stat.group === group && !isDead(stat);
  });
}

/**
 * Reads the environment or the command line of a process, on another thread. The kernel takes them from
 * the memory of that process, and waits as long as it is preempted or blocked while changing its mappings.
 */
export function readFromProcess(pid: number, file: "environ" | "cmdline"): Promise<string> {
  // The process may have exited, or belong to another user.
  return Deno.readTextFile(`/proc/${pid}/${file}`).catch(() => "");
}
