/** Waits with time limits, in milliseconds. */
import { sleep } from "../../src/os/process/timers.ts";

/** Returns whether a condition became true within the limit. */
export async function becomes(limit: number, probe: () => unknown): Promise<boolean> {
  for (const end = Date.now() + limit; !await probe(); await sleep(200)) {
    if (Date.now() > end) return false;
  }
  return true;
}

/** Returns the result of `work`, or undefined if it fails or is too late. */
export async function within<T>(limit: number, work: Promise<T>): Promise<T | undefined> {
  const late = Promise.withResolvers<undefined>();
  const timer = setTimeout(() => late.resolve(undefined), limit);
  const result = await Promise.race([work.catch(() => undefined), late.promise]);
  clearTimeout(timer);
  return result;
}
