/**
 * Gives a start that was still working at its end more time for the next attempt. Pure.
 *
 * A recovery that is interrupted usually begins again, so with a fixed timeout it would never end. To
 * wait for as long as it works would be no better, because an endless loop works too, and would never
 * fail over. Each attempt therefore has a limit, and the limit doubles.
 *
 * The rule depends on the duration of an attempt, and not on who has ended it. That may be the agent, a
 * resource agent, systemd or the health check of a container, each with a timeout of its own. A service
 * that merely crashes early earns less time than it has anyway.
 */

/** A week, in milliseconds. Timers overflow after 24 days. */
const LONGEST = 604_800_000;

/** The start action, or the wait for the first answer to a `health` test. */
export type StartPhase = "action" | "answer";

/** One attempt at a phase of a start, and the milliseconds that it has taken. */
export interface Attempt {
  readonly duration: number;
  readonly end: "succeeded" | "working" | "idle";
}

/**
 * The least milliseconds that the next attempt gets, whatever its timeouts are. A quick success takes
 * the time back, so that an old recovery does not delay a later failover.
 */
export function nextLeastTime(least: number, { duration, end }: Attempt): number {
  const twice = Math.min(Math.ceil(2 * duration), LONGEST);
  if (end === "idle") return least;
  return end === "working" ? Math.max(least, twice) : Math.min(least, twice);
}
