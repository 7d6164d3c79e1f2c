/**
 * The clock for timeouts whose expiry counts as a failure. It leaves out the time in which this thread
 * did not run, as during a hypervisor's snapshot. The awaited work was either paused too, or its
 * result is waiting to be collected, and an ordinary timer would fire before either could show.
 *
 * Leases, and all other deadlines on which another node relies, must use `boottimeMs` instead.
 */
import { every } from "./periodic.ts";

/** The clock is read at least this often, in milliseconds. */
const PERIOD = 250;
/** A longer interval between two readings is a pause. */
const LONGEST_GAP = 400;
/** A pause counts for this long, so that timeouts still expire on a thread that is always late. */
const COUNTED = 100;

let watchers = 0;
let readAt = 0;
let pausedFor = 0;

/** Detects pauses of this thread until it is disposed of. Otherwise all time counts as running time. */
export function watchPauses(): Disposable {
  runningMs();
  watchers++;
  const stop = every(PERIOD, () => void runningMs());
  return {
    [Symbol.dispose]() {
      watchers--;
      stop();
    },
  };
}

/** The milliseconds for which this thread has been running or idle, but not paused. */
export function runningMs(): number {
  const now = performance.now();
  if (watchers > 0 && now - readAt > LONGEST_GAP) pausedFor += now - readAt - COUNTED;
  readAt = now;
  return now - pausedFor;
}

/** Calls `expire` after this much running time. Returns the function that cancels the call. */
export function afterRunning(milliseconds: number, expire: () => void): () => void {
  const end = runningMs() + milliseconds;
  let timer: ReturnType<typeof setTimeout>;
  const wait = (time: number) => {
    const pausedBefore = pausedFor;
    timer = setTimeout(() => {
      const left = end - runningMs();
      if (pausedFor === pausedBefore || left <= 0) expire();
      else wait(Math.ceil(left));
    }, time);
  };
  wait(milliseconds);
  return () => clearTimeout(timer);
}

/** Like `AbortSignal.timeout`, but counts running time. It keeps the event loop alive until then. */
export function runningTimeout(milliseconds: number): AbortSignal {
  const limit = new AbortController();
  const end = runningMs() + milliseconds;
  const wait = (time: number) => {
    const step = AbortSignal.timeout(time);
    step.onabort = () => {
      const left = end - runningMs();
      if (left > 0) wait(Math.ceil(left));
      else limit.abort(step.reason);
    };
  };
  wait(milliseconds);
  return limit.signal;
}
