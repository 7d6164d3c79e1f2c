/**
 * Measures how long a disk has had outstanding requests without completing any. Pauses of the
 * process or the machine do not count, because completions may be waiting to be collected.
 */
export class StallTimer {
  readonly #maxStep: number;
  #sampledAt = 0;
  #progress = 0;
  #stalledFor = 0;

  /** `maxStep` is the maximum number of milliseconds that the time between two samples can add. */
  constructor(maxStep: number) {
    this.#maxStep = maxStep;
  }

  /**
   * Takes a sample, and returns the milliseconds without progress. `hasPendingIo` is true if I/O is
   * outstanding. `progress` is a counter that changes whenever the disk makes progress.
   */
  sample(now: number, hasPendingIo: boolean, progress: number): number {
    const passed = Math.min(now - this.#sampledAt, this.#maxStep);
    this.#stalledFor = hasPendingIo && progress === this.#progress ? this.#stalledFor + passed : 0;
    this.#sampledAt = now;
    this.#progress = progress;
    return this.#stalledFor;
  }
}
