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
 */

/** Tracks whether anything has changed since the last successful FLUSH began. */
export class LastFlush {
  #changes = 0;
  #covered = -1;

  /** A change counter. A FLUSH reads it when it begins, and passes that value to `succeeded`. */
  get changes(): number {
    return this.#changes;
  }

  /** Whether a FLUSH would have nothing to flush. */
  get isCurrent(): boolean {
    return this.#covered === this.#changes;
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
