/**
 * Keeps new requests of clients away from a volume, so that several volumes can be cut at one moment.
 * The data plane enforces the time limit itself, because the main thread may be paused.
 */

/** The longest hold, in milliseconds. */
const MAX_HOLD_MS = 1000;

/** Why a cut is refused if its hold has ended. */
export const HOLD_ENDED = "the volumes of the group could not be held at one moment";

/** The hold of one volume. */
export class RequestHold {
  /** The id of the snapshot for which requests are held, or null. */
  snapshot: string | null = null;
  #since: number | null = null;
  readonly #waiting: (() => void)[] = [];

  /** Begins a hold. An earlier one ends first, so that holds cannot add up. */
  begin(snapshot: string): void {
    this.release();
    this.snapshot = snapshot;
  }

  /** Queues a request until the end of the hold. */
  add(submit: () => void): void {
    this.#waiting.push(submit);
  }

  /**
   * Enforces the time limit. It counts from the next tick, because an idle volume has few ticks.
   */
  tick(now: number): void {
    if (this.snapshot !== null && now - (this.#since ??= now) >= MAX_HOLD_MS) this.release();
  }

  /** Submits the waiting requests in the order of their arrival. */
  release(): void {
    // A request that arrives meanwhile joins the queue, and overtakes no other.
    while (this.#waiting.length > 0) this.#waiting.shift()!();
    this.snapshot = this.#since = null;
  }
}
