/** Collects short records for one socket, so that one send carries many of them. */
import type { Slab } from "../../os/memory.ts";

/** Starts a send. When it completes, `freed` must be passed to {@linkcode SendRing.release}. */
export type StartSend = (slab: Slab, offset: number, length: number, freed: number) => void;

/**
 * A ring buffer in a slab. A record never wraps around the end, and {@linkcode SendRing.flush}
 * sends records in batches. Sends on one descriptor complete in order, so space is freed in order.
 */
export class SendRing {
  readonly slab: Slab;
  readonly #base: number;
  readonly #size: number;
  readonly #start: StartSend;
  #tail = 0;
  /** The offset of the first byte that has not been passed to the engine. */
  #unsent = 0;
  /** The bytes in use, including those skipped at the end of the ring. */
  #used = 0;
  /** The bytes skipped at the end of the ring, which are freed with the next send. */
  #lost = 0;

  /** The ring uses the bytes `[base, base + size)` of the slab. */
  constructor(slab: Slab, base: number, size: number, start: StartSend) {
    this.slab = slab;
    this.#base = base;
    this.#size = size;
    this.#start = start;
  }

  /** Whether `bytes` more bytes fit, in records of at most `longest` bytes each. */
  hasRoom(bytes: number, longest: number): boolean {
    return this.#used + bytes + longest <= this.#size;
  }

  /**
   * Returns the slab offset at which to write a record of up to `longest` bytes. Call `commit`
   * afterwards.
   */
  reserve(longest: number): number {
    if (!this.hasRoom(longest, this.#tail + longest > this.#size ? this.#size - this.#tail : 0)) {
      throw new Error(`no room for ${longest} bytes in a send ring of ${this.#size}`);
    }
    if (this.#tail + longest > this.#size) {
      this.flush();
      this.#lost += this.#size - this.#tail;
      this.#used += this.#size - this.#tail;
      this.#tail = 0;
      this.#unsent = 0;
    }
    return this.#base + this.#tail;
  }

  /** Appends the `length` bytes that were written at the reserved offset. */
  commit(length: number): void {
    this.#tail += length;
    this.#used += length;
  }

  /** Sends all records that have not been sent yet. */
  flush(): void {
    const length = this.#tail - this.#unsent;
    if (length === 0) return;
    const from = this.#base + this.#unsent;
    const freed = length + this.#lost;
    this.#unsent = this.#tail;
    this.#lost = 0;
    this.#start(this.slab, from, length, freed);
  }

  /** Frees the space of a completed send. */
  release(freed: number): void {
    this.#used -= freed;
  }
}
