/**
 * Measures how long a disk has had outstanding requests without completing any. Pauses of the
 * process or the machine do not count, because completions may be waiting to be collected.
 */
export class Silence {
  readonly #most: number;
  #at = 0;
  #signs = 0;
  #silent = 0;

  /** `most` is the maximum number of milliseconds that the time between two samples can add. */
  constructor(most: number) {
    this.#most = most;
  }

  /**
   * Takes a sample, and returns the milliseconds without progress. `owes` is true if I/O is
   * outstanding. `signs` is a counter that changes whenever the disk makes progress.
   */
  look(now: number, owes: boolean, signs: number): number {
    const passed = Math.min(now - this.#at, this.#most);
    this.#silent = owes && signs === this.#signs ? this.#silent + passed : 0;
    this.#at = now;
    this.#signs = signs;
    return this.#silent;
  }
}
