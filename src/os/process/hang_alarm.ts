/**
 * Reports a main thread that is blocked or spinning, which cannot log anything itself. The thread
 * keeps postponing a POSIX timer. If that timer expires, libc calls warnx(3) on a new thread, so the
 * report needs nothing of the runtime.
 */
import { cString } from "../libc.ts";
import { every } from "./periodic.ts";

const CLOCK_MONOTONIC = 1;
const SIGEV_THREAD = 2n;

// Before glibc 2.34, the timers are not in libc itself.
const { symbols: calls } = Deno.dlopen("librt.so.1", {
  timer_create: { parameters: ["i32", "buffer", "buffer"], result: "i32" },
  timer_settime: { parameters: ["u64", "i32", "buffer", "buffer"], result: "i32" },
  timer_delete: { parameters: ["u64"], result: "i32" },
  strdup: { parameters: ["buffer"], result: "u64" },
  warnx: { type: "pointer" },
});

/**
 * Prints `text` on standard error whenever the event loop has not run for `seconds`, which must be at
 * least 2. Returns null if the process may not create a timer.
 */
export function reportHangs(seconds: number, text: string): Disposable | null {
  // The copy is never freed, because the reporting thread may outlive the timer.
  const format = calls.strdup(cString(text.replaceAll("%", "%%")));
  // struct sigevent: the argument, the signal and the kind of notification, and the function.
  const event = new BigUint64Array(8);
  event.set([format, SIGEV_THREAD << 32n, Deno.UnsafePointer.value(calls.warnx)]);
  const timer = new BigUint64Array(1);
  if (calls.timer_create(CLOCK_MONOTONIC, event, timer) < 0) return null;
  const once = BigUint64Array.of(0n, 0n, BigInt(seconds), 0n);
  const postpone = () => void calls.timer_settime(timer[0]!, 0, once, null);
  postpone();
  const stop = every(1000, postpone);
  return {
    [Symbol.dispose]() {
      stop();
      calls.timer_delete(timer[0]!);
    },
  };
}
