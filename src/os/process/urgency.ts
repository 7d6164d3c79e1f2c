/**
 * Keeps housekeeping out of an outage. The steps of a failover or switchover are short and wait for
 * each other on several nodes, so any other work on the main thread prolongs the outage.
 */

/** The next urgent step is expected within this many milliseconds of the previous one. */
const NEXT_STEP_MS = 20;
/** The longest delay of housekeeping, so that it continues while many groups move. */
export const MAX_POSTPONEMENT_MS = 100;

let urgentUntil = -Infinity;

/** Records a step for which clients may be waiting, such as a vote or the start of a group. */
export function markUrgentStep(now = performance.now()): void {
  urgentUntil = now + NEXT_STEP_MS;
}

/** Decides how long one recurring task waits for urgent steps. */
export class Postponement {
  #dueSince: number | null = null;

  /** Returns the milliseconds after which the task must ask again, or 0 if it runs now. */
  next(now = performance.now()): number {
    this.#dueSince ??= now;
    const delay = Math.min(urgentUntil, this.#dueSince + MAX_POSTPONEMENT_MS) - now;
    if (delay > 0) return Math.ceil(delay);
    this.#dueSince = null;
    return 0;
  }
}
