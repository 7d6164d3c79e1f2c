/** Remembers how much wrong data the disks have returned recently. All times are milliseconds. */

/** The counts start again after this time without wrong data. */
const QUIET = 86_400_000;
/** The repairs of wrong data are logged at most this often. The counters of errors have the rest. */
const LOG_INTERVAL = 3_600_000;

/** It is not stored, so a restart of the agent resets it. */
export class RecentCorruption {
  #blocks = { own: 0, peer: 0 };
  #foundAt = -Infinity;
  #loggedAt = -Infinity;

  /** Adds the blocks that a seal proves wrong on each replica, and returns the totals. */
  add(now: number, own: number, peer: number): { readonly own: number; readonly peer: number } {
    if (now - this.#foundAt > QUIET) this.#blocks = { own: 0, peer: 0 };
    if (own + peer > 0) this.#foundAt = now;
    return this.#blocks = { own: this.#blocks.own + own, peer: this.#blocks.peer + peer };
  }

  /** Returns true if a repair must be logged now. */
  takeLogTurn(now: number): boolean {
    if (now - this.#loggedAt < LOG_INTERVAL) return false;
    this.#loggedAt = now;
    return true;
  }

  clear(): void {
    this.#foundAt = this.#loggedAt = -Infinity;
  }
}
