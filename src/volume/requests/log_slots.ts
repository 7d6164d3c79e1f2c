/** Two collections of the activity log's slots. */

/** An extent is idle if it has not been written for this many sweeps of the log. */
const IDLE_SWEEPS = 5;
const SWEEP_MS = 60_000;

/** A set of slots that changes in constant time, without allocating memory. */
export class SlotSet {
  readonly slots: number[] = [];
  /** The index of each member in `slots`. */
  readonly places: Int32Array;

  constructor(size: number) {
    this.places = new Int32Array(size);
  }

  /** The slot must not be a member. */
  add(slot: number): void {
    this.places[slot] = this.slots.push(slot) - 1;
  }

  /** The slot must be a member. */
  delete(slot: number): void {
    const last = this.slots.pop()!;
    if (last === slot) return;
    this.slots[this.places[slot]!] = last;
    this.places[last] = this.places[slot]!;
  }
}

/** The slots that should be emptied. Each maps to the log's clock at its last write. */
export class IdleSlots extends Map<number, number> {
  /** The log's clock at the last sweeps. */
  readonly #sweeps: number[] = [];
  #sweepAt = 0;

  /** Periodically adds the slots whose last write is old. Those may include free ones. */
  sweep(now: number, clock: number, lastDone: Float64Array): void {
    if (now < this.#sweepAt) return;
    this.#sweepAt = now + SWEEP_MS;
    if (this.#sweeps.push(clock) <= IDLE_SWEEPS) return;
    const asOf = this.#sweeps.shift()!;
    for (const [slot, done] of lastDone.entries()) if (done <= asOf) this.set(slot, done);
  }
}
