/** The documentation of one event rule. */

/** What an event means, and what an administrator should do about it. */
export interface Explanation {
  /** How soon an administrator should act: not at all, within a day, or immediately. */
  readonly urgency: "none" | "soon" | "now";
  readonly means: string;
  /** The action to take. It is absent if no action is needed. */
  readonly remedy?: string;
}

/** How soon an administrator should act, in words. */
export const URGENCIES: Readonly<Record<Explanation["urgency"], string>> = {
  none: "No action is needed",
  soon: "Act within a day",
  now: "Act immediately",
};

/** An event that needs no action. */
export function informational(means: string): Explanation {
  return { urgency: "none", means };
}

/** The cluster keeps working, but is degraded until the problem is fixed. */
export function actSoon(means: string, remedy: string): Explanation {
  return { urgency: "soon", means, remedy };
}

/** A service is down, or will be after the next failure. */
export function actNow(means: string, remedy: string): Explanation {
  return { urgency: "now", means, remedy };
}
