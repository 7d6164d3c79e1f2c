/** The earlier contents to which watched sectors can return if the disk loses its cache. */

/** In place of a checksum: the sector may hold anything. */
export const UNKNOWN = -1;
/** Bounds the memory for a sector that is rewritten often without a flush. */
const MOST_SUMS = 64;

/** The checksums of contents that have been overwritten, although perhaps not durably. */
export class SectorHistory {
  /** By the sector's offset, oldest first. `flushes` is the number of flushes that had begun. */
  readonly #sectors = new Map<number, { sum: number; readonly flushes: number }[]>();
  #flushes = 0;
  /** Until the first flush, the cache may hold writes of an earlier agent process. */
  #isComplete = false;

  /** Records that a completed write has replaced this content. */
  overwritten(offset: number, sum: number): void {
    const earlier = this.#sectors.get(offset) ?? [];
    this.#sectors.set(offset, earlier);
    if (earlier.push({ sum, flushes: this.#flushes }) <= MOST_SUMS) return;
    earlier.shift();
    earlier[0]!.sum = UNKNOWN;
  }

  /** Records the start of a flush, and returns its number. */
  flushing(): number {
    return ++this.#flushes;
  }

  /** Forgets the contents that were replaced before this successful flush began. */
  flushed(flush: number): void {
    this.#isComplete = true;
    for (const [offset, earlier] of this.#sectors) {
      const left = earlier.filter(({ flushes }) => flushes >= flush);
      if (left.length > 0) this.#sectors.set(offset, left);
      else this.#sectors.delete(offset);
    }
  }

  /** The earlier checksums that the sector at this offset may still have on the medium. */
  sumsAt(offset: number): number[] {
    if (!this.#isComplete) return [UNKNOWN];
    return this.#sectors.get(offset)?.map(({ sum }) => sum) ?? [];
  }
}
