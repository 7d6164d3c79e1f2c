/** Measures the speed of a resync or verification. */

/** The weight of the latest window in a moving average, which then spans about five windows. */
const WEIGHT = 0.2;

/**
 * A moving average and its highest value. It starts at the first rate of a pass, because beside
 * clients, that is the only rate which has not been throttled.
 */
class Average {
  value = 0;
  peak = 0;

  add(rate: number): void {
    this.value += (this.value === 0 ? 1 : WEIGHT) * (rate - this.value);
    this.peak = Math.max(this.peak, this.value);
  }
}

/** The rate at which blocks are finished, whether sent or only compared, in bytes per second. */
export class CopyRate {
  /** The rate of the last window. */
  latest = 0;
  #bytes = 0;
  #sentBytes = 0;
  /** The fraction of the bytes that were sent, in the last window that finished any. */
  #sentShare = 0;
  readonly #all = new Average();
  readonly #sent = new Average();

  get average(): number {
    return this.#all.value;
  }

  /**
   * The best sustained rate for blocks like the current ones. Equal blocks can be compared many times
   * faster than the link carries data, so their rate says nothing about blocks that must be sent.
   */
  get best(): number {
    const sendable = this.#sentShare > 0 ? this.#sent.peak / this.#sentShare : Infinity;
    return Math.min(this.#all.peak, sendable);
  }

  /** Keeps the best rates, because a pass beside clients may never reach them. */
  beginPass(): void {
    this.#all.value = this.#sent.value = 0;
    this.#bytes = this.#sentBytes = 0;
  }

  add(bytes: number, wereSent: boolean): void {
    this.#bytes += bytes;
    if (wereSent) this.#sentBytes += bytes;
  }

  endWindow(milliseconds: number): void {
    this.latest = 1000 * this.#bytes / milliseconds;
    this.#all.add(this.latest);
    this.#sent.add(1000 * this.#sentBytes / milliseconds);
    if (this.#bytes > 0) this.#sentShare = this.#sentBytes / this.#bytes;
    this.#bytes = this.#sentBytes = 0;
  }
}
