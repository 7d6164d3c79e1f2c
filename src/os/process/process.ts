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
import { ERRNO } from "../errno.ts";
import { check, closeQuietly, lastErrno, libc, OsError } from "../libc.ts";
import { readKernelFile } from "./kernel_file.ts";

/** The signals that the agent itself sends, by number (the same on both architectures). */
export const SIGNAL = {
  SIGHUP: 1,
  SIGINT: 2,
  SIGKILL: 9,
  SIGTERM: 15,
  SIGCONT: 18,
  SIGSTOP: 19,
} as const;

/** A name from {@link SIGNAL}, or any signal number. */
export type Signal = keyof typeof SIGNAL | number;

/** Identifies a process uniquely, even after its pid has been reused. */
export interface ProcessIdentity {
  readonly pid: number;
  /** Clock ticks between the boot and the start of the process. */
  readonly startTime: string;
  readonly bootId: string;
}

/**
 * Removes the protection from the OOM killer that a child inherits from the agent (OOMScoreAdjust=
 * in its unit).
 */
export function removeOomProtection(pid: number): void {
  const file = (whose: number | "self") => `/proc/${whose}/oom_score_adj`;
  try {
    if (Number(readKernelFile(file("self"))) < 0) Deno.writeTextFileSync(file(pid), "0");
  } catch {
    // The child has already exited, or the system does not allow the change.
  }
}

/** Returns the parent's pid, or 0 if the process has no parent or does not exist. */
export function parentOf(pid: number): number {
  return statOf(pid)?.parent ?? 0;
}

const PF_KTHREAD = 0x200000;
const SYS_PIDFD_SEND_SIGNAL = 424;
const SYS_PIDFD_OPEN = 434;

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
  const text = readKernelFile(`/proc/${pid}/stat`);
  if (text === undefined) return undefined;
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

/** The identity of a running process; undefined when there is none with this pid. */
export function identityOf(pid: number): ProcessIdentity | undefined {
  const stat = statOf(pid);
  return stat && { pid, startTime: stat.startTime, bootId: bootId() };
}

/** Whether the identified process is still running. A zombie does not count. */
export function isRunning(identity: ProcessIdentity): boolean {
  const stat = statOf(identity.pid);
  return stat !== undefined && stat.startTime === identity.startTime &&
    !isDead(stat) && identity.bootId === bootId();
}

/** Whether the identified process still exists, possibly as a zombie. */
export function processExists(identity: ProcessIdentity): boolean {
  const stat = statOf(identity.pid);
  return stat !== undefined && stat.startTime === identity.startTime &&
    identity.bootId === bootId();
}

/** The status of wait(2) of a process that has exited, until its parent reaps it. */
export function zombieStatus(identity: ProcessIdentity): number | undefined {
  const stat = statOf(identity.pid);
  return stat?.startTime === identity.startTime && isDead(stat) ? stat.exitStatus : undefined;
}

/** Returns the pids of a process's children, including zombies. */
export function childrenOf(parent: number): number[] {
  return allPids().filter((pid) => parentOf(pid) === parent);
}

/** Whether a process is computing or waiting for a processor, and so is not blocked. */
export function isRunnable(pid: number): boolean {
  return statOf(pid)?.state === "R";
}

/**
 * Whether all threads of a process have exited. The state alone describes only the main thread,
 * which others may outlive.
 */
function isDead(stat: ProcessStat): boolean {
  return (stat.state === "Z" || stat.state === "X") && stat.threads <= 1;
}

/** True if the process is a process group leader or has exited. */
export function leadsGroup(pid: number): boolean {
  const stat = statOf(pid);
  return stat === undefined || isDead(stat) || stat.group === pid;
}

function numberOf(signal: Signal): number {
  return typeof signal === "number" ? signal : SIGNAL[signal];
}

/**
 * Sends a signal to a process group. Returns false if the group is empty, where unreaped zombies
 * count as members (see {@link groupMembers}). Throws an OsError (EPERM), or a RangeError for a
 * number that would address all processes or the caller's own group.
 */
export function killGroup(group: number, signal: Signal): boolean {
  if (!Number.isInteger(group) || group <= 1) {
    throw new RangeError(`${group} is not a process group that may be killed`);
  }
  if (libc.kill(-group, numberOf(signal)) >= 0) return true;
  if (lastErrno() === ERRNO.ESRCH) return false;
  throw new OsError("kill", lastErrno(), `process group ${group} with signal ${signal}`);
}

/**
 * Sends a signal to one process. Returns false if it has exited, even if its pid has been reused.
 */
export function killProcess(identity: ProcessIdentity, signal: Signal): boolean {
  // The pidfd is opened before the identity is checked, so it cannot refer to a later process.
  const fd = openPidfd(identity.pid);
  try {
    if (!isRunning(identity)) return false;
    const result = fd < 0
      ? libc.kill(identity.pid, numberOf(signal))
      : libc.syscall(SYS_PIDFD_SEND_SIGNAL, fd, numberOf(signal), 0, 0, 0, 0);
    if (result < 0 && lastErrno() === ERRNO.ESRCH) return false;
    check(result, "kill", `process ${identity.pid} with signal ${signal}`);
    return true;
  } finally {
    if (fd >= 0) closeQuietly(fd);
  }
}

/** Calls pidfd_open(2). The result is negative if the kernel is older than 5.3 or refuses the call. */
export function openPidfd(pid: number): number {
  return libc.syscall(SYS_PIDFD_OPEN, pid, 0, 0, 0, 0, 0);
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

/** Returns the pids of the processes in a group, excluding zombies. */
export function groupMembers(group: number): number[] {
  if (isGroupGone(group)) return [];
  return allPids().filter((pid) => {
    // Filter with getpgid(2) first, which is much faster than reading /proc. If a security module
    // refuses the call, /proc decides.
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

/** The executable of a process, or null if it has exited or cannot be examined. */
export function executableOf(pid: number): string | null {
  try {
    // A package upgrade replaces the executable of a running process.
    return Deno.readLinkSync(`/proc/${pid}/exe`).replace(/ \(deleted\)$/, "");
  } catch {
    return null;
  }
}
