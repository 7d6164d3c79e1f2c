/**
 * The lease of a volume, in shared memory that the main thread writes and the Worker reads.
 *
 * No message is needed: if the main thread hangs, the last lease expires and the Worker freezes
 * I/O. The cell has two 64-bit words: the epoch, and the end of the lease in microseconds of
 * CLOCK_BOOTTIME. The end is set to 0 before the epoch changes, and a reader that sees the epoch
 * change treats the lease as expired. An end time is therefore never paired with the wrong epoch.
 *
 * @module
 */

import { WITHDRAWN } from "../../protocol/events.ts";

const EPOCH = 0;
const UNTIL = 1;
/** Encodes the infinite lease of a sole replica, as a time that the clock never reaches. */
const FOREVER = 2n ** 62n;

/** The epoch of a lease, and its end in milliseconds of CLOCK_BOOTTIME. */
export interface Lease {
  readonly epoch: number;
  /**
   * The special values are 0 for no lease, Infinity for an unlimited one, and {@linkcode
   * WITHDRAWN}.
   */
  readonly until: number;
}

/** One thread's view of the shared lease. Both threads create one on the same buffer. */
export class LeaseCell {
  readonly buffer: SharedArrayBuffer;
  readonly #words: BigInt64Array;
  /**
   * The same memory as 32-bit words. The Worker checks for changes in every iteration, and reading
   * a bigint would allocate.
   */
  readonly #halves: Int32Array;
  readonly #seen = new Int32Array(4);
  #lease: Lease = { epoch: 0, until: 0 };

  constructor(buffer: SharedArrayBuffer = new SharedArrayBuffer(16)) {
    this.buffer = buffer;
    this.#words = new BigInt64Array(buffer);
    this.#halves = new Int32Array(buffer);
  }

  /**
   * Stores a lease. Only one thread may call this. `until` is in milliseconds and is rounded down,
   * so the lease is never extended. Returns true if the Worker must be woken, which a plain renewal
   * does not require.
   */
  write(epoch: number, until: number, now: number): boolean {
    const before = this.read();
    if (before.epoch !== epoch) {
      Atomics.store(this.#words, UNTIL, 0n);
      Atomics.store(this.#words, EPOCH, BigInt(epoch));
    }
    Atomics.store(this.#words, UNTIL, toMicroseconds(until));
    return before.epoch !== epoch || before.until <= now || until <= now;
  }

  read(): Lease {
    if (this.#changed()) this.#lease = this.#load();
    return this.#lease;
  }

  /**
   * Whether the cell has changed since the last call. A concurrent write is detected by the next
   * call at the latest.
   */
  #changed(): boolean {
    let changed = false;
    for (let i = 0; i < 4; i++) {
      const half = Atomics.load(this.#halves, i);
      if (half === this.#seen[i]) continue;
      this.#seen[i] = half;
      changed = true;
    }
    return changed;
  }

  #load(): Lease {
    const epoch = Atomics.load(this.#words, EPOCH);
    const until = Atomics.load(this.#words, UNTIL);
    const same = Atomics.load(this.#words, EPOCH) === epoch;
    if (!same) return { epoch: Number(epoch), until: 0 };
    return {
      epoch: Number(epoch),
      until: until === FOREVER ? Infinity : Number(until) / 1000,
    };
  }
}

function toMicroseconds(milliseconds: number): bigint {
  if (milliseconds === Infinity) return FOREVER;
  if (!(milliseconds >= 0 || milliseconds === WITHDRAWN)) {
    throw new RangeError(`invalid end of a lease: ${milliseconds} ms`);
  }
  return BigInt(Math.floor(milliseconds * 1000));
}
