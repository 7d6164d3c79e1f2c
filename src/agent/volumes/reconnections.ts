/** Counts how often a kernel device has lost its connection unexpectedly. */
import { RECONNECTIONS } from "../../status/health/crashes.ts";

/** A series of reconnections, which ends with a quiet period. Times are monotonic milliseconds. */
export class Reconnections {
  #count = 0;
  #last = -Infinity;

  add(now: number): void {
    this.#count = this.count(now) + 1;
    this.#last = now;
  }

  /** The length of the current series, or 0 if it has ended. */
  count(now: number): number {
    return now - this.#last < RECONNECTIONS.quietMinutes * 60_000 ? this.#count : 0;
  }
}
