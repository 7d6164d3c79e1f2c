/** Measures the speed of a resync or verification. */

/** The weight of the latest window in a moving average, which then spans about five windows. */
const WEIGHT = 0.2;

/** The highest value of a moving average. It starts at zero, so a single burst counts little. */
class SustainedPeak {
  value = 0;
  #average = 0;

  add(rate: number): void {
    this.#average += WEIGHT * (rate - this.#average);
    this.value = Math.max(this.value, this.#average);
  }
}

/** The rate at which blocks are finished, whether sent or only compared, in bytes per second. */
export class CopyRate {
  /** The rate of the last window. */
  latest = 0;
  /** The moving average since the current pass began. */
  average = 0;
  #bytes = 0;
  #sentBytes = 0;
  /** The fraction of the bytes that were sent, in the last window that finished any. */
  #sentShare = 0;
  readonly #peak = new SustainedPeak();
  readonly #sentPeak = new SustainedPeak();

  /**
   * The best sustained rate for blocks like the current ones. Equal blocks can be compared many times
   * faster than the link carries data, so their rate says nothing about blocks that must be sent.
   */
  get best(): number {
    const sendable = this.#sentShare > 0 ? this.#sentPeak.value / this.#sentShare : Infinity;
    return Math.min(this.#peak.value, sendable);
  }

  /** Keeps the best rates, because a pass that never runs without clients cannot measure them. */
  beginPass(): void {
    this.latest =
      this.average =
      this.#bytes =
      this.#sentBytes =
        0;
  }

  add(bytes: number, wereSent: boolean): void {
    this.#bytes += bytes;
    if (wereSent) this.#sentBytes += bytes;
  }

  endWindow(milliseconds: number): void {
    this.latest = 1000 * this.#bytes / milliseconds;
    this.average += (this.average === 0 ? 1 : WEIGHT) * (this.latest - this.average);
    this.#peak.add(this.latest);
    this.#sentPeak.add(1000 * this.#sentBytes / milliseconds);
    if (this.#bytes > 0) this.#sentShare = this.#sentBytes / this.#bytes;
    this.#bytes = this.#sentBytes = 0;
  }
}
