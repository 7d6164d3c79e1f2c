/** Kills process groups and waits, with a time limit, until they have exited. */

import {
  groupMembers,
  isRunning,
  killGroup,
  killProcess,
  type ProcessIdentity,
} from "../../os/process/process.ts";
import { runningMs } from "../../os/process/running_time.ts";
import { pause } from "../../os/process/timers.ts";

/** The interval at which exiting processes are polled, in milliseconds. */
export const POLL_MS = 20;
/**
 * Milliseconds for SIGKILL to take effect. A process that takes longer is in uninterruptible I/O.
 */
export const KILL_TIMEOUT_MS = 4_000;

/** Sends SIGKILL to a process group, and waits until it is empty. Rejects if a process survives. */
export function endGroup(group: number): Promise<void> {
  return endAll(() => groupMembers(group), () => killGroup(group, "SIGKILL"), (pid) => pid);
}

/**
 * Kills the processes that `left` returns until there are none. Rejects with the pids of any
 * survivors.
 */
export async function endAll<T>(
  left: () => readonly T[] | Promise<readonly T[]>,
  kill: (members: readonly T[]) => void,
  pidOf: (member: T) => number,
  patience = KILL_TIMEOUT_MS,
): Promise<void> {
  let end = Infinity;
  for (let members = await left(); members.length > 0; members = await left()) {
    if (runningMs() > end) {
      throw new Error(
        `pid ${members.map(pidOf).join(", ")} did not exit within ${patience / 1000} s ` +
          "of SIGKILL, and is probably blocked in I/O to an unresponsive disk",
      );
    }
    kill(members);
    // The time counts from the first signal, because the search before it may have been slow.
    end = Math.min(end, runningMs() + patience);
    await pause(POLL_MS);
  }
}

/** Sends SIGKILL to processes, and waits until they have exited. Rejects if one survives. */
export function killAll(processes: readonly ProcessIdentity[]): Promise<void> {
  return endAll(
    () => processes.filter(isRunning),
    (left) => left.forEach((each) => killProcess(each, "SIGKILL")),
    ({ pid }) => pid,
  );
}
