/**
 * Measures how long a disk has had outstanding requests without completing any. Pauses of the
 * process or the machine do not count, because completions may be waiting to be collected.
 */
export class Silence {
  readonly #most: number;
  #at = 0;
  #signs = 0;
  #silent = 0;

  /** A look counts for so many milliseconds at most. */
  constructor(most: number) {
    this.#most = most;
  }

  /** Milliseconds of silence. `signs`: another number than before if the disk has done anything since. */
  look(now: number, owes: boolean, signs: number): number {
    const passed = Math.min(now - this.#at, this.#most);
    this.#silent = owes && signs === this.#signs ? this.#silent + passed : 0;
    this.#at = now;
    this.#signs = signs;
    return this.#silent;
  }
}
