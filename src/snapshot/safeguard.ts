/**
 * Takes a snapshot before a resync makes a replica Inconsistent. If the Primary is lost during that
 * resync, the snapshot is the only consistent state that remains. A repair is preceded by a snapshot
 * too, because the replica that it overwrites may have been the correct one.
 */
import type { Keeper } from "./keeper.ts";
import { BEFORE_DISCARD, BEFORE_REPAIR, BEFORE_RESYNC } from "./names.ts";

/** The maximum time for which a resync waits for the snapshot. */
const TIMEOUT_MS = 10_000;

interface Waiting {
  readonly kind: string;
  readonly since: number;
  readonly callbacks: (() => void)[];
  hasBegun: boolean;
}

/** The automatic snapshots of one replica. */
export class Safeguard {
  readonly #keeper: Keeper;
  #waiting: Waiting | null = null;
  #isTaking = false;
  /** Each chunk of a repair asks for the snapshot, which is worthless once the first has passed. */
  #attempted = "";

  constructor(keeper: Keeper) {
    this.#keeper = keeper;
  }

  /** Whether a resync is waiting for its snapshot. */
  get isWaiting(): boolean {
    return this.#waiting !== null;
  }

  /** See `LayerHooks.beforeResync`. A new session replaces the request of an earlier one. */
  request(discards: boolean, proceed: () => void): void {
    if (!discards && !this.#keeper.io.beforeResync) return proceed();
    const kind = discards ? BEFORE_DISCARD : BEFORE_RESYNC;
    this.#waiting = { kind, since: this.#keeper.clock, callbacks: [proceed], hasBegun: false };
    this.review();
  }

  /** See `LayerHooks.beforeRepair`. */
  requestForRepair(proceed: () => void): void {
    const waiting = this.#waiting;
    if (waiting?.kind === BEFORE_REPAIR) return void waiting.callbacks.push(proceed);
    this.#waiting = {
      kind: BEFORE_REPAIR,
      since: this.#keeper.clock,
      callbacks: [proceed],
      hasBegun: false,
    };
    this.review();
  }

  /** Takes a requested snapshot once that is possible, and deletes one that is no longer needed. */
  review(): void {
    const { store, port, clock } = this.#keeper;
    const waiting = this.#waiting;
    // A cut that is still waiting keeps its place ahead of the resync's writes.
    if (waiting !== null && clock - waiting.since >= TIMEOUT_MS) return this.#proceed(waiting);
    if (store.isOpening || this.#isTaking) return;
    if (store.has(BEFORE_RESYNC) && !port.isInconsistent()) {
      this.#keeper.delete(BEFORE_RESYNC, () => {});
    }
    if (waiting !== null && !waiting.hasBegun) this.#take(waiting);
  }

  #take(waiting: Waiting): void {
    const { io, port, store } = this.#keeper;
    const [{ kind }, id] = [waiting, io.randomId()];
    const suffix = kind === BEFORE_REPAIR ? port.history().overwritten : id.slice(-6);
    const name = kind === BEFORE_RESYNC ? kind : `${kind}-${suffix}`;
    // An interrupted repair already has its snapshot.
    if (kind === BEFORE_REPAIR && (store.has(name) || name === this.#attempted)) {
      return this.#proceed(waiting);
    }
    this.#attempted = name;
    waiting.hasBegun = this.#isTaking = true;
    const label = { id, name, kind, at: port.wall(), frozen: false, size: port.size() };
    // The resync replaces the replica's `rollback` field, which a revert must restore with the data.
    const rollback = port.rollback();
    this.#keeper.take({ ...label, ...(rollback !== undefined && { rollback }) }, () => {
      this.#isTaking = false;
      if (this.#waiting === waiting) this.#proceed(waiting);
    });
  }

  #proceed({ callbacks }: Waiting): void {
    this.#waiting = null;
    for (const proceed of callbacks) proceed();
  }
}
