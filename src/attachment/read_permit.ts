/**
 * Lets the relay on the Primary's own node read the replica itself, which saves a round trip
 * between two threads. The admission writes the permit to shared memory, and the relay reads it.
 *
 * The permit works like a sequence lock, so neither thread ever waits for the other. The relay copies
 * the data, and uses the copy only if the permit has not changed and no write to the range was in
 * progress at any time. Otherwise it forwards the request as usual.
 */
import type { RelayRequest } from "./backlog.ts";

/** Writes are counted for stripes of this many bytes. Distant stripes share their counters. */
const STRIPE_BYTES = 64 * 1024;
const COUNTERS = 1024;

const enum Word {
  /** Increases at each grant and each revocation, so it is odd while the permit is granted. */
  Version,
  PrimaryEpoch,
  UserEpoch,
  /** In milliseconds, modulo 2^32. A relay disconnects from a silent Primary long before that. */
  Until,
  Begun,
  Ended = Begun + COUNTERS,
}

/** The size of a permit's memory. */
export const PERMIT_BYTES = 4 * (Word.Ended + COUNTERS);

type Range = Pick<RelayRequest, "offset" | "length">;

/** The replica on a relay's own node. */
export interface LocalReplica {
  /** Returns the current lease of the Primary, which may be newer than its thread knows. */
  lease(): { readonly epoch: number; readonly until: number };
  /** Fills the request's buffer. Returns false if that would require the disk. */
  copy(request: RelayRequest): boolean;
}

/** One thread's view of the permit. Only one admission at a time may change it. */
export class ReadPermit {
  readonly #words: Int32Array;

  constructor(memory: ArrayBufferLike = new ArrayBuffer(PERMIT_BYTES)) {
    this.#words = new Int32Array(memory);
  }

  /** Forgets the writes that an earlier admission left unfinished. */
  reset(): void {
    this.revoke();
    this.#words.fill(0, Word.Begun);
  }

  /** Allows the user of this epoch to read until the given time. */
  grant(primaryEpoch: number, userEpoch: number, until: number): void {
    const words = this.#words;
    if (!this.#isFor(primaryEpoch, userEpoch)) this.revoke();
    Atomics.store(words, Word.Until, Math.floor(until));
    if (this.#isGranted) return;
    Atomics.store(words, Word.PrimaryEpoch, primaryEpoch);
    Atomics.store(words, Word.UserEpoch, userEpoch);
    Atomics.add(words, Word.Version, 1);
  }

  /** Ends the permit, even for a read that is in progress. */
  revoke(): void {
    if (this.#isGranted) Atomics.add(this.#words, Word.Version, 1);
  }

  /** Must be called before a write is submitted. */
  beginWrite(range: Range): void {
    this.#add(Word.Begun, range, 1);
  }

  /** Must be called only when the write has ended on all members of the in-sync set. */
  endWrite(range: Range): void {
    this.#add(Word.Ended, range, 1);
  }

  /**
   * Tries to carry out a read that arrived before `now`. If the result is false, the content of the
   * buffer must not be used.
   */
  read(request: RelayRequest, userEpoch: number, now: number, replica: LocalReplica): boolean {
    const words = this.#words;
    const version = Atomics.load(words, Word.Version);
    if ((version & 1) === 0) return false;
    const lease = replica.lease();
    if (lease.until <= now || !this.#isFor(lease.epoch, userEpoch)) return false;
    if ((Atomics.load(words, Word.Until) - Math.floor(now) | 0) <= 0) return false;
    const ended = this.#add(Word.Ended, request, 0);
    // Unlike a load, an addition of 0 cannot be reordered with the preceding copy on aarch64.
    return replica.copy(request) && this.#add(Word.Begun, request, 0) === ended &&
      Atomics.add(words, Word.Version, 0) === version;
  }

  get #isGranted(): boolean {
    return (Atomics.load(this.#words, Word.Version) & 1) === 1;
  }

  #isFor(primaryEpoch: number, userEpoch: number): boolean {
    return Atomics.load(this.#words, Word.PrimaryEpoch) === (primaryEpoch | 0) &&
      Atomics.load(this.#words, Word.UserEpoch) === (userEpoch | 0);
  }

  /** Adds to each counter of a range, and returns the sum of their former values. */
  #add(table: Word, { offset, length }: Range, amount: number): number {
    const first = Math.floor(offset / STRIPE_BYTES);
    const end = Math.min(Math.ceil((offset + length) / STRIPE_BYTES), first + COUNTERS);
    let sum = 0;
    for (let stripe = first; stripe < end; stripe++) {
      sum = sum + Atomics.add(this.#words, table + stripe % COUNTERS, amount) | 0;
    }
    return sum;
  }
}
