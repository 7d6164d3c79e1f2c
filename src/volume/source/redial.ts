/** Decides when a Primary tries to reconnect to its peer. */
import { PEER, type VolumeContext } from "../context.ts";

/** Milliseconds between attempts to connect; doubled up to the second after failures. */
const FIRST = 100;
const LAST = 1000;
/** Milliseconds until a replica that was refused is dialled again: somebody may have mended it. */
const REFUSED = 10_000;
/** So many timeouts without an answer, over all sessions, are in vain. */
const VAIN = 2;
/** A stop has no time for a second session: it would end by force, and bar the node. */
const VAIN_IN_A_STOP = 0.5;

/** The pauses between attempts to connect. */
export class Redial {
  readonly #context: VolumeContext;
  #at = 0;
  #wait = FIRST;
  /** Since when nothing was answered of what had to be, however often the peer connected. */
  #owedSince = Infinity;
  #acknowledgedAt = 0;
  /** Blocks that the peer lacked when the session began, and how many sessions in a row changed nothing. */
  #dirty = 0;
  #fruitless = 0;

  constructor(context: VolumeContext) {
    this.#context = context;
  }

  /** Whether it is time. */
  get due(): boolean {
    return this.#context.now >= this.#at;
  }

  /** At once, and as if nothing had failed yet. */
  begin(): void {
    this.soon();
    this.succeeded();
    this.acknowledged();
    this.#fruitless = 0;
  }

  /** At once. */
  soon(): void {
    this.#at = 0;
  }

  /** A session has begun. */
  succeeded(): void {
    this.#wait = FIRST;
    this.#dirty = this.#context.bitmap.count;
  }

  /** The peer has answered something that was sent to it. */
  acknowledged(): void {
    this.#acknowledgedAt = this.#context.running;
    this.#owedSince = Infinity;
  }

  /** The attempt failed, or the session was lost. */
  failed(): void {
    const { now, parting, init: { node, peers } } = this.#context;
    // Two Primaries that dial each other must not keep cutting each other off in step.
    const wait = this.#wait * (node < peers[PEER]! ? 1 : 1.37);
    this.#at = now + (parting.split !== null ? REFUSED : wait);
    this.#wait = Math.min(2 * this.#wait, LAST);
  }

  /**
   * A session has ended that owed an answer since then (Infinity: none). One that takes nothing large, say, would
   * count as present each time: what waits for the peer goes on only if it stays away long enough to be given up.
   */
  lost(unansweredSince: number, isMember: boolean): void {
    const { now, running, bitmap, draining, init: { timeout } } = this.#context;
    const since = Math.max(unansweredSince, this.#acknowledgedAt);
    this.#owedSince = Math.min(this.#owedSince, since);
    const vain = draining ? VAIN_IN_A_STOP : VAIN;
    if (running - this.#owedSince > vain * timeout) this.#at = now + timeout / 2;
    // A resync that never gets on would fill the journal with its attempts.
    const stuck = !isMember && this.#dirty > 0 && bitmap.count >= this.#dirty;
    this.#fruitless = stuck ? this.#fruitless + 1 : 0;
    if (stuck) this.#at = Math.max(this.#at, now + Math.min(FIRST * 2 ** this.#fruitless, REFUSED));
  }
}
