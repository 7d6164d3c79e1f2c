/**
 * Sleeping and timeouts. `sleep` counts elapsed time. The other functions count running time, which
 * excludes pauses of this thread (see `running_time.ts`), so use them wherever an expiry
 * counts as a failure.
 */
import { setTimeout } from "node:timers/promises";
import { afterRunning } from "./running_time.ts";

/** Resolves after a delay. Rejects if the signal is aborted first. */
export function sleep(milliseconds: number, signal?: AbortSignal): Promise<void> {
  return setTimeout(milliseconds, undefined, { signal });
}

/** Resolves after a delay in running time, or as soon as the signal is aborted. It never rejects. */
export function pause(milliseconds: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal?.aborted) return resolve();
    const end = () => {
      cancel();
      signal?.removeEventListener("abort", end);
      resolve();
    };
    const cancel = afterRunning(milliseconds, end);
    signal?.addEventListener("abort", end, { once: true });
  });
}

/** Runs `action` with a signal that is aborted after a timeout, or when `signal` is aborted. */
export async function withTimeout<T>(
  milliseconds: number,
  action: (signal: AbortSignal) => Promise<T>,
  signal?: AbortSignal,
): Promise<T> {
  const limit = new AbortController();
  const cancel = afterRunning(
    milliseconds,
    () => limit.abort(`timed out after ${milliseconds / 1000} s`),
  );
  try {
    return await action(signal ? AbortSignal.any([limit.signal, signal]) : limit.signal);
  } finally {
    cancel();
  }
}

/** Returns the result of `work`, or undefined after a timeout. The work is not cancelled. */
export async function waitAtMost<T>(
  milliseconds: number,
  work: T | Promise<T>,
): Promise<T | undefined> {
  const expired = Promise.withResolvers<undefined>();
  const cancel = afterRunning(milliseconds, () => expired.resolve(undefined));
  try {
    return await Promise.race([work, expired.promise]);
  } finally {
    cancel();
  }
}

/** Returns the result of `work`, or rejects when the signal is aborted. The work is not cancelled. */
export function unlessAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const abort = () => reject(signal.reason);
    if (signal.aborted) abort();
    signal.addEventListener("abort", abort, { once: true });
    work.then(resolve, reject).finally(() => signal.removeEventListener("abort", abort));
  });
}

/** Resolves when the signal is aborted. */
export function whenAborted(signal: AbortSignal): Promise<null> {
  if (signal.aborted) return Promise.resolve(null);
  return new Promise((resolve) => {
    signal.addEventListener("abort", () => resolve(null), { once: true });
  });
}
