/**
 * Flushes both disks directly behind the last write of a commit, so that the client's FLUSH needs no
 * round trip of its own.
 *
 * An early flush covers every write that was *submitted* before it. The peer applies all earlier
 * frames before it flushes, and the local flush waits for the local writes. Until another write is
 * submitted, a later flush could therefore add nothing, and a FLUSH may use its result. In every
 * other case, the FLUSH is executed as if there had been no early flush.
 */
import type { VolumeContext } from "../context.ts";
import { FlushForecast } from "./flush_forecast.ts";
import { type Op, type OpTable, PeerState } from "./operations.ts";

/** The parts of the flush path that early flushes use. */
export interface EarlyFlushHost {
  readonly link: { readonly session: number; readonly isPeerInSync: boolean };
  /** Sends a FLUSH to the peer, and returns its running operation. */
  send(): Op;
  /** Starts the local part of that operation or, if it is not needed, skips it. */
  flushLocally(op: Op, isNeeded: boolean): void;
  /** Continues a client's FLUSH, whose writes may already be durable on both disks. */
  continue(op: Op, isDurable: boolean): void;
}

/** The early flush of one volume. There is at most one at a time. */
export class EarlyFlush {
  readonly #context: VolumeContext;
  readonly #table: OpTable;
  readonly #host: EarlyFlushHost;
  readonly #forecast = new FlushForecast();
  #dueAt = Infinity;
  /** The early flush while it is running. */
  #op: Op | null = null;
  #awaitsLocalWrites = false;
  /** The session in which the last early flush was sent. */
  #session = 0;
  /** Whether no write has been submitted since then, and the flush has not failed. */
  #isCurrent = false;
  /** The clients' FLUSH requests that wait for the running flush. */
  readonly #waiting: Op[] = [];
  #beganAt = 0;
  #duration = 0;
  /** How much later the first FLUSH that uses the early flush arrived, or -1. */
  #lead = -1;

  constructor(context: VolumeContext, table: OpTable, host: EarlyFlushHost) {
    this.#context = context;
    this.#table = table;
    this.#host = host;
  }

  /** Must be called after each write has been passed to the local disk and the peer. */
  submitted(op: Op): void {
    const { now, init, io } = this.#context;
    this.#isCurrent = false;
    this.#dueAt = Infinity;
    // Under protocol A, a write does not wait for the peer, so its FLUSH follows at once.
    if (!op.fua && init.protocol !== "A") {
      this.#dueAt = this.#forecast.wrote(now, this.#table.isWritingBesides(op));
      if (now < this.#dueAt && this.#dueAt < Infinity) io.wakeAt?.(this.#dueAt);
    }
    this.advance();
  }

  /** Must be called when all replicas have completed a write. */
  written(op: Op): void {
    if (op.fua || op.peer !== PeerState.Answered) return;
    this.#forecast.acknowledged(this.#context.running - op.sentAt);
  }

  /** Starts the parts that are due. Must be called when time passes and when a local write ends. */
  advance(): void {
    if (this.#dueAt <= this.#context.now) this.#begin();
    if (!this.#awaitsLocalWrites || this.#isCurrent && this.#table.isWritingLocally) return;
    this.#awaitsLocalWrites = false;
    this.#host.flushLocally(this.#op!, this.#isCurrent);
  }

  /** Takes over a client's FLUSH and returns true, if the early flush covers the same writes. */
  serves(op: Op): boolean {
    this.#dueAt = Infinity;
    this.#forecast.flushed();
    // Only a flush that follows a removal from the damage list makes that removal durable.
    if (!this.#isCurrent || this.#awaitsLocalWrites || !this.#context.damage.isSettled) {
      return false;
    }
    const isFirst = this.#lead < 0;
    if (isFirst) this.#lead = this.#context.now - this.#beganAt;
    if (this.#op !== null) this.#waiting.push(op);
    else {
      if (isFirst) this.#forecast.wasRight(this.#lead, this.#duration);
      this.#host.continue(op, this.#isSamePeer);
    }
    return true;
  }

  /** Whether this operation is the early flush. */
  is(op: Op): boolean {
    return op === this.#op;
  }

  /** Handles the end of the early flush. `peerHas` is false if its session was lost. */
  ended(peerHas: boolean): void {
    this.#op = null;
    // A hung disk ends the local part, even if it has not begun.
    this.#awaitsLocalWrites = false;
    this.#isCurrent &&= peerHas;
    this.#duration = this.#context.now - this.#beganAt;
    if (this.#waiting.length === 0) return;
    this.#forecast.wasRight(this.#lead, this.#duration);
    const isDurable = peerHas && this.#isSamePeer;
    for (const op of this.#waiting.splice(0)) this.#host.continue(op, isDurable);
  }

  /** Forgets the early flush at the end of the role, which frees all operations. */
  abandon(): void {
    this.#dueAt = Infinity;
    this.#op = null;
    this.#awaitsLocalWrites = this.#isCurrent = false;
    this.#waiting.length = 0;
  }

  /** Whether the replica that received the early flush is still the other member, and complete. */
  get #isSamePeer(): boolean {
    const { session, isPeerInSync } = this.#host.link;
    return isPeerInSync && session === this.#session;
  }

  #begin(): void {
    const { now, serving, draining } = this.#context;
    const { session, isPeerInSync } = this.#host.link;
    this.#dueAt = Infinity;
    if (this.#op !== null || !isPeerInSync || !serving || draining) return;
    this.#forecast.guessed();
    this.#op = this.#host.send();
    this.#awaitsLocalWrites = this.#isCurrent = true;
    this.#session = session;
    this.#beganAt = now;
    this.#lead = -1;
  }
}
