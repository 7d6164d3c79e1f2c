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

/** A FLUSH so soon after the answer to a write is one that its client waits for, milliseconds. */
const SOON = 20;
/** So many lone writes with a FLUSH behind each are a habit; up to twice as many are remembered. */
const HABIT = 8;
/** Any other FLUSH takes back so many of them: the guess must be right four times out of five. */
const EXCEPTION = 4;

/** Whether anything has happened that the last FLUSH did not cover. */
export class LastFlush {
  #changes = 0;
  #covered = -1;
  /** Begun since a FLUSH was asked for. */
  #writes = 0;
  #habit = 0;

  /** What a FLUSH that begins now covers. */
  get changes(): number {
    return this.#changes;
  }

  /** A write begins: is a FLUSH likely to follow it, and to be spared if it has FUA? */
  beginWrite(): boolean {
    return ++this.#writes === 1 && this.#habit >= HABIT && this.#covered === this.#changes;
  }

  /** A client asks for a FLUSH, so many milliseconds after the last write: has it anything to do? */
  beginFlush(sinceWrite: number): boolean {
    if (this.#writes === 1 && sinceWrite <= SOON) {
      this.#habit = Math.min(2 * HABIT, this.#habit + 1);
    } else if (this.#writes > 0) this.#habit = Math.max(0, this.#habit - EXCEPTION);
    this.#writes = 0;
    return this.#covered !== this.#changes;
  }

  /** A write that may not be stable is about to be answered, or other replicas may count. */
  outdate(): void {
    this.#changes++;
  }

  /** A FLUSH that began at so many changes has succeeded on every replica that counts. */
  succeeded(changes: number): void {
    this.#covered = Math.max(this.#covered, changes);
  }
}
