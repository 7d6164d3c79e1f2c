/**
 * A FLUSH that asks for nothing new is answered at once.
 *
 * A FLUSH is about the writes that were answered before it. If an earlier FLUSH has succeeded, and all writes
 * answered since it *began* had FUA, each of them is stable already. What was under way when it began counts
 * as later: it may have reached a disk behind the flush.
 *
 * What an earlier run or another Primary has answered is not known here. So nothing is taken for stable at
 * first, nor after any change of who counts, which each promotion is.
 *
 * A database's log is one write, one FLUSH, and so on. While clients go on so, the write is given FUA, and
 * both take one round trip to the replica. A wrong guess costs a flush of the disks, and nothing rests on it.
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
