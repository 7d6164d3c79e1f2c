/**
 * Keeps the time in which systemd does not answer, as during a daemon-reload, from counting towards
 * the timeout of a start or stop.
 */

import { systemctl } from "./systemctl.ts";
import { afterRunning, runningMs } from "../../os/process/running_time.ts";

/** The longest interval between two questions to systemd, in milliseconds. */
const INTERVAL = 1_000;
/** systemd gives up on its generators after this many milliseconds. A longer stall is a hang. */
const MAX_STALL_MS = 90_000;

/** Until it is disposed of, calls `extend` with the milliseconds that systemd has not answered. */
export function watchStalls(timeout: number, extend: (milliseconds: number) => void): Disposable {
  const step = Math.min(INTERVAL, timeout / 4);
  const done = new AbortController();
  let [isAsking, granted] = [false, 0];
  const timer = setInterval(() => {
    if (!isAsking) {
      isAsking = true;
      // Only the delay matters. The operation's own commands report any error.
      systemctl(["show", "--property=Version"], done.signal).catch(() => {})
        .then(() => isAsking = false);
    } else if ((granted += step) <= MAX_STALL_MS) extend(step);
  }, step);
  return {
    [Symbol.dispose]() {
      clearInterval(timer);
      done.abort("the operation has ended");
    },
  };
}

/** Runs an action with a signal that is aborted after the timeout, not counting stalls. */
export async function withinUnstalled<T>(
  timeout: number,
  action: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const limit = new AbortController();
  const abort = () => limit.abort(`timed out after ${timeout / 1000} s`);
  let deadline = runningMs() + timeout;
  let cancel = afterRunning(timeout, abort);
  using _stalls = watchStalls(timeout, (milliseconds) => {
    cancel();
    cancel = afterRunning((deadline += milliseconds) - runningMs(), abort);
  });
  try {
    return await action(limit.signal);
  } finally {
    cancel();
  }
}
