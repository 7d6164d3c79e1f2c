/**
 * Flushes on a Primary. A client's FLUSH covers every write acknowledged before it, on the local
 * disk and on every member. The volume's own flushes allow extents to leave the activity log.
 *
 * If a member is being resynchronized because its disk lost unflushed writes, the FLUSH is sent to
 * it after the resync.
 */

import { Detach, type VolumeContext } from "../context.ts";
import { makeTag, TagKind } from "../tags.ts";
import type { ActivityLog } from "./activity_log.ts";
import type { Requests } from "./client_queue.ts";
import { EarlyFlush } from "./early_flush.ts";
import { type Op, OpKind, OpState, type OpTable, PeerState } from "./operations.ts";
import type { Replication } from "./write.ts";

/** The `asOf` of a flush of which the activity log is not told. */
const UNLOGGED = -1;

/** Executes both client flushes and internal flushes on the Primary. */
export class FlushPath {
  readonly early: EarlyFlush;
  readonly #context: VolumeContext;
  readonly #table: OpTable;
  readonly #log: ActivityLog;
  readonly #requests: Requests;
  readonly #link: Replication;
  /** The running flush of `flushMembers`, with its callback. */
  #internal: { op: Op; done: () => void } | null = null;
  /** The running flush that tests whether the peer's disk responds. */
  #probe: { seq: number; done: () => void } | null = null;

  constructor(
    context: VolumeContext,
    table: OpTable,
    log: ActivityLog,
    requests: Requests,
    link: Replication,
  ) {
    this.#context = context;
    this.#table = table;
    this.#log = log;
    this.#requests = requests;
    this.#link = link;
    this.early = new EarlyFlush(context, table, {
      link,
      send: () => this.#sendInternal(),
      flushLocally: (op, isNeeded) => {
        if (isNeeded && context.failure === null) this.#flushLocally(op);
        else op.localDone = true;
        this.progress(op);
      },
      continue: (op, isDurable) => this.#run(op, isDurable),
    });
  }

  /** Starts a flush of all members. */
  start(op: Op): void {
    op.asOf = this.#log.clock;
    op.ticket = this.#context.damage.ticket;
    op.covers = this.#context.lastFlush.changes;
    if (op.isClientKind) this.#context.io.began?.(op.request);
    if (op.answered || !this.early.serves(op)) this.#run(op, false);
  }

  /** Executes a flush of all members, unless an early flush has already done its work. */
  #run(op: Op, isDurable: boolean): void {
    op.state = OpState.Running;
    if (isDurable) {
      op.localDone = true;
      op.peer = PeerState.Answered;
    } else this.#flushLocally(op);
    this.resume(op);
    if (op.localDone) this.progress(op);
  }

  /** Flushes all members without a client request, and calls `done` after success. */
  flushMembers(done: () => void): void {
    const op = this.#acquireInternal(OpKind.Flush);
    this.#internal = { op, done };
    this.start(op);
  }

  /**
   * Tests the peer's disk with a flush, and calls `done` after success. Does nothing if a test is
   * running.
   */
  probePeerDisk(done: () => void): void {
    if (this.#probe !== null && this.#table.bySeq(this.#probe.seq) !== null) return;
    const op = this.#sendInternal();
    this.#probe = { seq: this.#table.seqOf(op), done };
    op.localDone = true;
  }

  /**
   * Flushes the local disk and the connected peer, even if it is no member, so that extents can
   * leave the activity log. Without `asOf`, the flush only keeps the disks' caches small.
   */
  startLogFlush(asOf = UNLOGGED): void {
    const op = this.#acquireInternal(OpKind.LogFlush);
    op.state = OpState.Running;
    op.asOf = asOf;
    this.#flushLocally(op);
    if (this.#link.streaming) this.#link.send(op);
  }

  /** Sends the flush to the peer if it has not been sent yet and the peer is ready for it. */
  resume(op: Op): void {
    if (op.peer !== PeerState.None) return;
    const { others } = this.#context;
    const link = this.#link;
    // A flush for the activity log need not wait for a resync, because the blocks that the peer
    // lacks are already dirty.
    const may = op.kind === OpKind.LogFlush || !link.syncing && others.includes(link.peerId);
    if (link.streaming && may) link.send(op);
  }

  /** Handles the completion of the local flush. */
  localDone(op: Op, errno: number): void {
    if (errno !== 0) this.#context.fail("flushing the disk failed", errno);
    if (this.#context.failure !== null && this.#context.detach === Detach.No) return;
    op.localDone = true;
    this.progress(op);
  }

  /** Handles FLUSHED from the peer. */
  acknowledged(op: Op): void {
    if (op.peer !== PeerState.Sent) return;
    op.peer = PeerState.Answered;
    this.progress(op);
  }

  /** Marks the flush as unsent after its session was lost. */
  lost(op: Op): void {
    if (op.peer === PeerState.Sent) op.peer = PeerState.None;
  }

  /** Finishes the flush if all required replicas have completed it. */
  progress(op: Op): void {
    if (op.state !== OpState.Running || !op.localDone || this.#context.stalled) return;
    if (op.peer === PeerState.Sent) return;
    const { others, hasPeer, detach } = this.#context;
    const logged = detach === Detach.No;
    const peerHas = op.peer === PeerState.Answered;
    if (this.#probe?.seq === this.#table.seqOf(op)) {
      const { done } = this.#probe;
      this.#probe = null;
      this.#table.free(op);
      if (peerHas) done();
      return;
    }
    if (this.early.is(op)) {
      this.#table.free(op);
      return this.early.ended(peerHas);
    }
    if (op.kind === OpKind.LogFlush) {
      const { asOf } = op;
      this.#table.free(op);
      if (logged && asOf !== UNLOGGED) this.#log.logFlushed(asOf, peerHas || !hasPeer);
      return;
    }
    const everywhere = others.length === 0 ||
      (peerHas && others.length === 1 && others[0] === this.#link.peerId);
    if (!everywhere) return;
    this.#context.damage.flushed(op.ticket);
    if (logged && (peerHas || !hasPeer)) this.#log.flushed(op.asOf, true);
    if (this.#internal !== null && this.#internal.op === op) {
      const { done } = this.#internal;
      this.#internal = null;
      this.#table.free(op);
      done();
    } else {
      this.#context.lastFlush.succeeded(op.covers);
      this.#requests.finish(op);
    }
  }

  /** Drops the early flush and the callback of `flushMembers` at a demotion. */
  abandon(): void {
    this.#internal = null;
    this.early.abandon();
  }

  /** Sends a flush of the volume itself to the peer. */
  #sendInternal(): Op {
    const op = this.#acquireInternal(OpKind.LogFlush);
    op.state = OpState.Running;
    op.asOf = UNLOGGED;
    this.#link.send(op);
    return op;
  }

  #acquireInternal(kind: OpKind): Op {
    const op = this.#table.acquire(kind, -1, 0, 0);
    if (op === null) throw new Error("no operation is left for a flush of the volume itself");
    if (kind === OpKind.Flush) op.answered = true;
    return op;
  }

  #flushLocally(op: Op): void {
    op.localDone = this.#context.detach !== Detach.No;
    if (op.localDone) return;
    this.#context.dataIoBegan();
    this.#context.io.flush(makeTag(TagKind.Operation, op.index));
  }
}
