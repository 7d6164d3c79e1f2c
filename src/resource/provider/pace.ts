/** Decides when the owner of an address reads and claims. Pure. Times are in milliseconds. */

/** A request of the previous owner is most likely to arrive soon after a failover. */
const WATCH = { least: 1000, shareOfAge: 1 / 10 } as const;
const RETRY = { first: 500, longest: 8000 } as const;
/** An accepted claim takes effect later and may be charged, and another program may be claiming too. */
const REPEAT = { first: 2000, longest: 30_000, forgottenAfter: 60_000 } as const;

/** The schedule from a start or a resumption until the next stop or suspension. */
export class Pace {
  #changedAt: number;
  #failures = 0;
  #claims = 0;
  #claimAt = -Infinity;

  constructor(now: number) {
    this.#changedAt = now;
  }

  /** The number of consecutive rounds in which a request has failed. */
  get failures(): number {
    return this.#failures;
  }

  mayClaim(now: number): boolean {
    return now >= this.#claimAt;
  }

  /** The provider has accepted a claim. */
  claimed(now: number): void {
    if (now - this.#changedAt > REPEAT.forgottenAfter) this.#claims = 0;
    this.#changedAt = now;
    this.#claimAt = now + Math.min(REPEAT.first * 2 ** this.#claims++, REPEAT.longest);
  }

  endRound(hasFailed: boolean): void {
    this.#failures = hasFailed ? this.#failures + 1 : 0;
  }

  /** The pause before the next round. `spacing` applies only if no claim is outstanding. */
  pause(now: number, round: { isUrgent: boolean; interval: number; spacing: number }): number {
    const age = now - this.#changedAt;
    const usual = this.#failures > 0
      ? Math.min(RETRY.first * 2 ** (this.#failures - 1), RETRY.longest)
      : Math.min(Math.max(WATCH.least, age * WATCH.shareOfAge), round.interval);
    // The reads that would find a late claim are part of the failover, and may use the reserve.
    return round.isUrgent ? usual : Math.max(usual, Math.min(round.spacing, age));
  }
}
