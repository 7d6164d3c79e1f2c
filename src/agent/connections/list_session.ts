/**
 * Copies the list of connections to one agent process of another node, and keeps a copy of that
 * agent's list. This file performs no I/O and reads no clock.
 *
 * One batch of changes is in flight at a time, and is repeated until it is acknowledged. A long list
 * therefore fills neither a link nor the socket buffer that it shares with the heartbeats.
 */
import type { ConnectionKey } from "../../base/connection_key.ts";
import {
  type ConnectionChange,
  decodeChanges,
  encodeChanges,
  MAX_KEY_WORDS,
} from "../../wire/connection_changes.ts";
import { type Fragment, fragmentsOf, Reassembly } from "../../wire/exchange.ts";

/** The most connections in the list of one node. */
export const MAX_CONNECTIONS = 200_000;
/** The shortest time between two batches, in milliseconds. */
const PACE = 10;
/** The time before a batch is repeated, in milliseconds. It doubles with each repetition. */
const RETRY = { first: 100, longest: 1000 } as const;
/** A batch that has been sent this often, which takes about 15 s, is not just delayed by loss. */
const STALLED_AFTER = 18;

/** Both directions between two agents. */
export class ListSession {
  /** The other agent's list. */
  readonly copy = new Set<ConnectionKey>();
  /** The differences between the local list and what the batches so far have described. */
  readonly #unsent = new Map<ConnectionKey, boolean>();
  readonly #reassembly = new Reassembly();
  #inFlight: ConnectionChange[] = [];
  #batch = 0;
  #applied = 0;
  #seq = 0;
  #attempts = 0;
  #sentAt = -Infinity;
  #pause: number = PACE;
  #mustAnswer = false;

  constructor(listed: Iterable<ConnectionKey>) {
    for (const key of listed) this.#unsent.set(key, true);
  }

  /** Records a change of the local list. Opposite changes cancel out, which bounds the backlog. */
  changed(key: ConnectionKey, isListed: boolean): void {
    if (!this.#unsent.delete(key)) this.#unsent.set(key, isListed);
  }

  /** When {@linkcode next} has something to send. It is Infinity once the peer has the whole list. */
  dueAt(): number {
    return this.#mustAnswer ? -Infinity : this.#batchDueAt();
  }

  get isStalled(): boolean {
    return this.#attempts >= STALLED_AFTER;
  }

  /** The fragments to send now. */
  next(now: number): Fragment[] {
    if (now < this.dueAt()) return [];
    const hasBatch = now >= this.#batchDueAt();
    if (hasBatch) {
      if (this.#inFlight.length === 0) this.#fillBatch();
      this.#sentAt = now;
      this.#attempts++;
      this.#pause = Math.min(Math.max(2 * this.#pause, RETRY.first), RETRY.longest);
    }
    this.#mustAnswer = false;
    const [batch, changes] = hasBatch ? [this.#batch, this.#inFlight] : [0, []];
    return fragmentsOf(++this.#seq, encodeChanges({ applied: this.#applied, batch, changes }));
  }

  /** Processes an authentic fragment, and returns the connections that it has added to the copy. */
  receive(fragment: Fragment): ConnectionKey[] {
    const whole = this.#reassembly.add(fragment, 0);
    const message = whole && decodeChanges(whole.bytes);
    if (message === null) return [];
    if (message.applied === this.#batch) {
      [this.#inFlight, this.#pause, this.#attempts] = [[], PACE, 0];
    }
    this.#mustAnswer ||= message.batch > 0;
    if (message.batch <= this.#applied) return [];
    this.#applied = message.batch;
    const added: ConnectionKey[] = [];
    for (const [key, isListed] of message.changes) {
      if (!isListed) this.copy.delete(key);
      // Additions can arrive before the removals that have made room for them.
      else if (this.copy.size < 2 * MAX_CONNECTIONS) {
        this.copy.add(key);
        added.push(key);
      }
    }
    return added;
  }

  #batchDueAt(): number {
    return this.#inFlight.length + this.#unsent.size > 0 ? this.#sentAt + this.#pause : Infinity;
  }

  #fillBatch(): void {
    this.#batch++;
    let room = MAX_KEY_WORDS;
    for (const change of this.#unsent) {
      if ((room -= change[0].length) < 0) return;
      this.#inFlight.push(change);
      this.#unsent.delete(change[0]);
    }
  }
}
