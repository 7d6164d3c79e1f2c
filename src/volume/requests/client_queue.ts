/**
 * Accepts client requests, holds them while the volume is frozen, and answers each exactly once.
 *
 * A frozen volume sends no replies: both new requests and finished ones wait. It resumes when its
 * lease is renewed, or stops serving when a newer epoch demotes it.
 */

import { EINVAL, ESHUTDOWN, type VolumeContext } from "../context.ts";
import { FirstWrite } from "../history/own_writes.ts";
import { type BufferHandle, RequestKind } from "../types.ts";
import { CLIENT_OPS, type Op, OpKind, OpState, type OpTable, PeerState } from "./operations.ts";
import { BLOCK_BYTES } from "../disk/layout.ts";

/** The id of a request that the volume makes itself. */
export const NO_CLIENT = -1;

interface Queued {
  id: number;
  kind: RequestKind;
  offset: number;
  length: number;
  fua: boolean;
  buffer: BufferHandle;
  bufferOffset: number;
}

/** Tracks client requests from their arrival until they are answered. */
export class Requests {
  readonly #context: VolumeContext;
  readonly #table: OpTable;
  readonly #start: (op: Op) => void;
  readonly #onDrained: () => void;
  /** The entries from index `#head` on are the requests that have not been started. */
  #queue: Queued[] = [];
  #head = 0;
  /** Operations that became unblocked while the volume was frozen. */
  #ready: Op[] = [];
  /** Finished requests whose replies are held back, for example because the volume is frozen. */
  #held: number[] = [];
  #wasServing = false;
  readonly #firstWrite: FirstWrite;

  /**
   * `start` executes an unblocked operation. `onDrained` is called when a demotion has no request
   * left to wait for.
   */
  constructor(
    context: VolumeContext,
    table: OpTable,
    start: (op: Op) => void,
    onDrained: () => void,
  ) {
    this.#context = context;
    this.#table = table;
    this.#start = start;
    this.#onDrained = onDrained;
    this.#firstWrite = new FirstWrite(context, () => this.updateFrozen());
  }

  /** Whether no client request is waiting or in progress. */
  get drained(): boolean {
    return this.#queue.length === this.#head && this.#table.clients === 0 &&
      this.#held.length === 0;
  }

  /** See `Volume.request`. */
  request(
    id: number,
    kind: RequestKind,
    offset: number,
    length: number,
    fua: boolean,
    buffer: BufferHandle,
    bufferOffset: number,
  ): void {
    const context = this.#context;
    if (context.role !== "Primary" || context.draining) {
      context.io.answer(id, ESHUTDOWN);
      return;
    }
    if (kind !== RequestKind.Flush) {
      const known = kind >= RequestKind.Read && kind <= RequestKind.ZeroAllocated;
      if (!known || !(offset >= 0 && length >= 0 && offset + length <= context.layout.size)) {
        context.io.answer(id, EINVAL);
        return;
      }
      if (length === 0) {
        context.io.answer(id, 0);
        return;
      }
    }
    if (
      this.#queue.length > this.#head || this.#table.clients >= CLIENT_OPS || !context.serving
    ) {
      this.#queue.push({ id, kind, offset, length, fua, buffer, bufferOffset });
      return;
    }
    this.#begin(id, kind, offset, length, fua, buffer, bufferOffset);
  }

  /** Writes zeroes as a client would, unless a client overwrites the block first. */
  zeroLostBlock(block: number): void {
    if (this.#context.draining) return;
    this.request(
      NO_CLIENT,
      RequestKind.ZeroAllocated,
      block * BLOCK_BYTES,
      BLOCK_BYTES,
      true,
      -1,
      0,
    );
  }

  /** Unlocks the range of a request, and returns a function that starts the request again. */
  suspend(op: Op): () => void {
    const { generation } = op;
    this.#table.leave(op, this.#unblockedCallback);
    op.state = OpState.Blocked;
    op.peer = PeerState.None;
    return () => {
      if (op.generation !== generation || op.answered) return;
      if (op.kind === OpKind.Flush || this.#table.enter(op)) this.unblocked(op);
    };
  }

  /**
   * Starts an operation that no longer waits for overlapping ones. Client requests wait while the
   * volume is frozen.
   */
  unblocked(op: Op): void {
    if (!op.isClientKind || this.#context.serving) this.#start(op);
    else this.#ready.push(op);
  }

  /** Frees a client's successful operation and answers the request. */
  finish(op: Op): void {
    this.#table.leave(op, this.#unblockedCallback);
    if (op.writes) {
      this.#context.wroteAt = this.#context.now;
      this.#firstWrite.finished();
      if (!this.#context.damage.isSettled && !op.answered) {
        // The request continues as a flush, which makes the damage list durable on all members.
        op.kind = OpKind.Flush;
        return this.#context.damage.whenStored(this.suspend(op));
      }
    }
    const request = op.request;
    const answered = op.answered;
    // Flushes count too: writes only reach the page cache, so a busy disk delays mainly the flush.
    this.#context.pace.recordLatency(this.#context.now - op.startedAt, op.kind === OpKind.Flush);
    this.#table.free(op);
    if (!answered) this.answer(request);
    this.#startQueued();
    if (this.#context.draining && this.drained) this.#onDrained();
  }

  /** Frees a client's operation and answers the request with an error. */
  refuse(op: Op, errno: number): void {
    this.#table.leave(op, this.#unblockedCallback);
    const { request } = op;
    this.#table.free(op);
    this.#reply(request, errno);
    this.#startQueued();
    if (this.#context.draining && this.drained) this.#onDrained();
  }

  /** Answers a request with success, or holds the reply back while the volume is frozen. */
  answer(request: number): void {
    if (this.#context.serving && !this.#firstWrite.isUnrecorded) {
      this.#reply(request, 0);
    } else this.#held.push(request);
  }

  /** Freezes or resumes the volume after a change of the lease, the `sole` mark or the time. */
  updateFrozen(): void {
    const serving = this.#context.serving;
    if (serving !== this.#wasServing) {
      this.#wasServing = serving;
      this.#context.changed = true;
    }
    if (!serving) return;
    this.#firstWrite.record();
    if (this.#held.length > 0 && !this.#firstWrite.isUnrecorded) {
      const held = this.#held;
      this.#held = [];
      for (const request of held) this.#reply(request, 0);
    }
    if (this.#ready.length > 0) {
      const ready = this.#ready;
      this.#ready = [];
      for (const op of ready) if (op.state === OpState.Blocked) this.#start(op);
    }
    this.#startQueued();
    if (this.#context.draining && this.drained) this.#onDrained();
  }

  /** Fails all requests with ESHUTDOWN, because the replica is no longer Primary. */
  abandon(): void {
    const queue = this.#queue;
    const held = this.#held;
    const head = this.#head;
    this.#queue = [];
    this.#head = 0;
    this.#held = [];
    this.#ready = [];
    this.#wasServing = false;
    this.#firstWrite.abandon();
    for (const request of held) this.#reply(request, ESHUTDOWN);
    for (const op of this.#table.ops) {
      if (op.state === OpState.Free || !op.isClientKind || op.answered) continue;
      op.answered = true;
      this.#reply(op.request, ESHUTDOWN);
    }
    for (let i = head; i < queue.length; i++) this.#reply(queue[i]!.id, ESHUTDOWN);
  }

  #reply(request: number, errno: number): void {
    if (request !== NO_CLIENT) this.#context.io.answer(request, errno);
  }

  readonly #unblockedCallback = (op: Op): void => this.unblocked(op);

  #startQueued(): void {
    while (
      this.#head < this.#queue.length && this.#table.clients < CLIENT_OPS && this.#context.serving
    ) {
      const next = this.#queue[this.#head++]!;
      this.#begin(
        next.id,
        next.kind,
        next.offset,
        next.length,
        next.fua,
        next.buffer,
        next.bufferOffset,
      );
    }
    if (this.#head === this.#queue.length && this.#head > 0) {
      this.#queue.length = 0;
      this.#head = 0;
    }
  }

  #begin(
    id: number,
    kind: RequestKind,
    offset: number,
    length: number,
    fua: boolean,
    buffer: BufferHandle,
    bufferOffset: number,
  ): void {
    const { lastFlush, now } = this.#context;
    if (kind === RequestKind.Flush && lastFlush.isCurrent) return this.answer(id);
    const op = this.#table.acquire(kind as number as OpKind, id, offset, length);
    if (op === null) throw new Error("clients used up the operations kept for the volume itself");
    op.fua = fua;
    op.startedAt = now;
    op.buffer = buffer;
    op.bufferOffset = bufferOffset;
    if (op.kind === OpKind.Flush || this.#table.enter(op)) this.#start(op);
  }
}
