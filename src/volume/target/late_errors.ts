/**
 * Remembers the reads that failed after their session had ended. A disk may retry a bad sector for
 * longer than the volume's timeout, and serve nothing else meanwhile. The next session would repeat
 * the read and end in the same way, so it gets the remembered error instead.
 */
import type { VolumeContext } from "../context.ts";

/** An error is forgotten after this many milliseconds, because it may have been transient. */
const REMEMBERED_MS = 300_000;
const MOST = 256;

/** All ranges are in bytes. */
export class LateErrors {
  readonly #context: VolumeContext;
  #errors: { offset: number; end: number; until: number }[] = [];

  constructor(context: VolumeContext) {
    this.#context = context;
  }

  add(offset: number, length: number): void {
    const error = { offset, end: offset + length, until: this.#context.now + REMEMBERED_MS };
    this.#errors = [...this.#errors.slice(1 - MOST), error];
  }

  /** Whether a read of this range would include one that has failed. */
  includes(offset: number, length: number): boolean {
    const { now } = this.#context;
    return this.#errors.some((e) =>
      now < e.until && offset <= e.offset && e.end <= offset + length
    );
  }

  /** The range has been written. */
  forget(offset: number, length: number): void {
    if (this.#errors.length === 0) return;
    this.#errors = without(this.#errors, offset, offset + length);
  }
}

/** A closure in `forget` would allocate memory for every replicated write. */
function without<T extends { offset: number; end: number }>(all: T[], from: number, to: number) {
  return all.filter(({ offset, end }) => end <= from || to <= offset);
}
