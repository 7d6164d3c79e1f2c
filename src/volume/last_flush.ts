/**
 * Acknowledges a FLUSH immediately if it has nothing new to flush.
 *
 * A FLUSH covers the writes that were acknowledged before it. If an earlier FLUSH succeeded, and
 * every write acknowledged since it *began* had FUA, all of them are already stable. A write that
 * was in progress when it began counts as later, because it may have reached a disk after the
 * flush.
 *
 * The writes that a previous agent process or another Primary acknowledged are unknown. So nothing
 * is assumed to be stable at first, or after any change of membership, including a promotion.
 *
 * A database log alternates between one write and one FLUSH. While clients follow this pattern, the
 * write is given FUA, so the pair needs one round trip to the peer. A wrong guess costs one disk
 * flush and does not affect correctness.
 */

/** A FLUSH within this many milliseconds after a write is assumed to belong to that write. */
const PAIRING_WINDOW_MS = 20;
/**
 * Each pair of one write and one FLUSH scores a point. From this score on, writes are given FUA.
 * The score is capped at twice this value.
 */
const FUA_THRESHOLD = 8;
/**
 * The points deducted for any other FLUSH after writes, so the guess must be right four times out
 * of five.
 */
const MISS_PENALTY = 4;

/** Tracks whether anything has changed since the last successful FLUSH began. */
export class LastFlush {
  #changes = 0;
  #covered = -1;
  /** The number of writes started since the last FLUSH request. */
  #writes = 0;
  #score = 0;

  /** A change counter. A FLUSH reads it when it begins, and passes that value to `succeeded`. */
  get changes(): number {
    return this.#changes;
  }

  /**
   * Counts a write. Returns whether to give it FUA, which would make the expected FLUSH
   * unnecessary.
   */
  beginWrite(): boolean {
    return ++this.#writes === 1 && this.#score >= FUA_THRESHOLD && this.#covered === this.#changes;
  }

  /**
   * Counts a FLUSH that arrives `sinceWrite` milliseconds after the last write. Returns whether it
   * has anything to flush.
   */
  beginFlush(sinceWrite: number): boolean {
    if (this.#writes === 1 && sinceWrite <= PAIRING_WINDOW_MS) {
      this.#score = Math.min(2 * FUA_THRESHOLD, this.#score + 1);
    } else if (this.#writes > 0) this.#score = Math.max(0, this.#score - MISS_PENALTY);
    this.#writes = 0;
    return this.#covered !== this.#changes;
  }

  /**
   * Makes the next FLUSH necessary. Called before a possibly volatile write is acknowledged, and
   * when the members change.
   */
  invalidate(): void {
    this.#changes++;
  }

  /** Records that a FLUSH which began at this value of `changes` has succeeded on all members. */
  succeeded(changes: number): void {
    this.#covered = Math.max(this.#covered, changes);
  }
}
