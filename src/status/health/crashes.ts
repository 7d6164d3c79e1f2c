/** Defines when the crashes of a service or an agent, or the reconnections of a device, are repeated. */

/** This many crashes within this many hours are a problem. */
export const REPEATED = { crashes: 3, hours: 24 } as const;

/** This many reconnections of a kernel device are a problem, until it has had none for these minutes. */
export const RECONNECTIONS = { count: 3, quietMinutes: 15 } as const;

/** A crash loop must not make the list grow without limit. */
const MAX_KEPT = 1000;

/** Returns the crashes that still count. All times are monotonic milliseconds. */
export function recentCrashes(times: readonly number[], now: number): number[] {
  return times.filter((at) => now - at < REPEATED.hours * 3600_000).slice(-MAX_KEPT);
}
