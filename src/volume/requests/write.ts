/**
 * The write path of a Primary: the activity log entry, then the local write and the WRITE to the
 * connected replica, and finally the reply, once the write has finished locally and on every
 * replica that may be in the in-sync set.
 *
 * A long range is processed in chunks, so no request needs more extents at once than the smallest
 * activity log has. Blocks that the peer has not received when an operation ends become dirty bits,
 * while the log entry still covers them. Under protocol A, a write is acknowledged once it has
 * finished locally and has been sent, as long as the bytes in transit stay within
 * {@linkcode ASYNC_BYTES}.
 */

import { Detach, EIO, ENOSPC, EOPNOTSUPP, type VolumeContext } from "../context.ts";
import { BLOCK_BYTES } from "../disk/layout.ts";
import { makeTag, TagKind } from "../tags.ts";
import type { ActivityLog } from "./activity_log.ts";
import { NO_CLIENT, type Requests } from "./client_queue.ts";
import { type Op, OpKind, OpState, type OpTable, PeerState, Rescue } from "./operations.ts";
import { blockSpan } from "../disk/damage_list.ts";
import { partialBlocks, PartialWrites } from "./partial_writes.ts";
import type { EarlyFlush } from "./early_flush.ts";
import type { WritePacer } from "./write_pacer.ts";
import { Copies } from "../../wire/integrity_frames.ts";

/** The maximum size of one chunk of a request. A chunk spans at most 9 extents. */
export const CHUNK_BYTES = 32 * 1024 * 1024;
/** The interval at which writes to a full disk are retried, in milliseconds. */
const FULL_RETRY = 500;
/**
 * While all writes get FUA, the disks are still flushed at this interval in milliseconds. The activity
 * log learns only from flushes what the peer has, and all other writes are copied after an outage.
 */
const LOG_FLUSH_INTERVAL = 1000;
/**
 * Under protocol A, the maximum number of bytes that are acknowledged to clients before the peer
 * has confirmed them. A failover can lose this much.
 */
export const ASYNC_BYTES = 4 * 1024 * 1024;

/** The interface through which the write path uses the connection to the peer replica. */
export interface Replication {
  /** Whether data frames may be sent in the current session. */
  readonly streaming: boolean;
  readonly session: number;
  /** The id of the connected replica. */
  readonly peerId: string;
  /** Whether a resync is pending or running in this session. */
  readonly syncing: boolean;
  /** Whether the peer is connected and in sync, so that it could replace the local disk. */
  readonly isPeerInSync: boolean;
  /**
   * Sends the current chunk of a write, or a FLUSH. Sets `op.peer`, `op.frames` and `op.sentAt`.
   */
  send(op: Op): void;
  /** Ends the session. The next one begins with a resync of the dirty blocks. */
  close(why: string): void;
}

/** The interface through which requests use the healer. Null reports an interruption. */
export interface Healing {
  /** Examines and repairs the blocks from `first` to before `end`. */
  examine(first: number, end: number, done?: (rulings: readonly unknown[] | null) => void): void;
  /** Copies a block to a replica that cannot read it. The caller must exclude writes to it. */
  restore(block: number, done: (isUsable: boolean | null) => void): void;
}

export class WritePath {
  readonly partial: PartialWrites;
  readonly #context: VolumeContext;
  readonly #log: ActivityLog;
  readonly #requests: Requests;
  readonly #link: Replication;
  readonly #pacer: WritePacer;
  readonly #early: EarlyFlush;
  /** Under protocol A, the bytes acknowledged to clients that the peer has not confirmed yet. */
  #asyncBytes = 0;
  /** Writes to retry, because the disk was full and no in-sync peer could replace it. */
  #full: Op[] = [];
  /** Whether the full disk has been logged. */
  #isFullLogged = false;
  #retryAt = 0;
  #logFlushAt = 0;

  constructor(
    context: VolumeContext,
    table: OpTable,
    log: ActivityLog,
    requests: Requests,
    link: Replication,
    healer: Healing,
    pacer: WritePacer,
    early: EarlyFlush,
  ) {
    this.#early = early;
    this.#pacer = pacer;
    this.#context = context;
    this.#log = log;
    this.#requests = requests;
    this.#link = link;
    this.partial = new PartialWrites(context, table, {
      restore: (block, done) => healer.restore(block, done),
      start: (op) => requests.unblocked(op),
      repeat: (op) => {
        op.state = OpState.Log;
        this.logged(op);
      },
      refuse: (op) => {
        this.#markDirty(op);
        if (context.detach === Detach.No) log.release(op);
        context.lastFlush.invalidate();
        if (link.streaming) link.close("a write to a part of a lost block has failed");
        requests.refuse(op, EIO);
      },
    });
  }

  /** Starts a write, TRIM or ZERO once no overlapping operation is in progress. */
  start(op: Op): void {
    const { damage, bitmap } = this.#context;
    if (this.partial.delays(op)) return;
    if ((!damage.isEmpty || op.request === NO_CLIENT) && !this.#admitNearDamage(op)) {
      return this.#requests.refuse(op, EIO);
    }
    bitmap.stamps.remove(op.offset, op.length);
    if (op.offset % BLOCK_BYTES === 0 && op.length % BLOCK_BYTES === 0) op.rescue = Rescue.None;
    op.chunkOffset = 0;
    if (op.kind === OpKind.Write && this.#isFuaFree) this.#addFua(op);
    this.#startChunk(op);
  }

  /** No guarantee depends on this, because a disk that does have a cache honours FUA too. */
  get #isFuaFree(): boolean {
    const { init, peerWritesThrough } = this.#context;
    return peerWritesThrough && !init.volatileCache && init.protocol !== "A" &&
      this.#link.isPeerInSync;
  }

  /** Leaves nothing for the client's FLUSH to do. */
  #addFua(op: Op): void {
    op.fua = true;
    const { now, failure } = this.#context;
    if (now < this.#logFlushAt || failure !== null) return;
    this.#logFlushAt = now + LOG_FLUSH_INTERVAL;
    this.#log.requestFlush();
  }

  /** A write to a listed block becomes durable, because it is about to replace the entry. */
  #admitNearDamage(op: Op): boolean {
    const { damage, detach } = this.#context;
    const [first, end] = blockSpan(op.offset, op.length);
    op.fua ||= damage.lists(first, end);
    if (op.request === NO_CLIENT) return damage.lostIn(first, end).length > 0;
    // The block would stay void, so the client could not read what it has written.
    const served = detach === Detach.No ? Copies.Own : Copies.Peer;
    return partialBlocks(op.offset, op.length).every((block) => damage.copiesOf(block) & served);
  }

  /** Removes the blocks that a request has overwritten from the damage list. */
  #overwroteDamage(op: Op): void {
    const { damage, detach } = this.#context;
    const end = op.offset + op.chunkOffset + op.chunkLength;
    const whole = [Math.ceil(op.offset / BLOCK_BYTES), Math.floor(end / BLOCK_BYTES)] as const;
    damage.remove(...whole);
    damage.endMismatch(...whole);
    // A resync must deliver a write that a disk has missed, even if it covers a part of a block.
    const isMissed = op.peer !== PeerState.Answered || detach !== Detach.No;
    if (isMissed) damage.endDispute(...blockSpan(op.offset, end - op.offset));
    damage.commit();
  }

  /** Continues the current chunk, once its extents are durable in the activity log. */
  logged(op: Op): void {
    if (op.state === OpState.Log && !this.#pacer.delays(op)) this.submit(op);
  }

  /** Passes the current chunk to the local disk and the peer. */
  submit(op: Op): void {
    op.state = OpState.Running;
    op.localDone = false;
    op.flushing = false;
    op.peer = PeerState.None;
    op.frames = 0;
    this.#context.io.began?.(op.request);
    if (this.#context.detach === Detach.No) this.#writeLocally(op);
    else op.localDone = true;
    if (this.#link.streaming) this.#link.send(op);
    this.#early.submitted(op);
    this.progress(op);
  }

  #writeLocally(op: Op): void {
    const { io } = this.#context;
    const offset = op.offset + op.chunkOffset;
    const tag = makeTag(TagKind.Operation, op.index);
    this.#context.dataIoBegan();
    switch (op.kind) {
      case OpKind.Write:
        io.write(
          tag,
          offset,
          op.chunkLength,
          op.buffer,
          op.bufferOffset + op.chunkOffset,
          op.fua,
        );
        break;
      case OpKind.Trim:
        io.discard(tag, offset, op.chunkLength);
        break;
      default:
        io.zero(tag, offset, op.chunkLength, op.kind === OpKind.ZeroAllocated);
    }
  }

  /** Whether writes are waiting for free space on the disk. */
  get full(): boolean {
    return this.#isFullLogged && this.#context.failure === null;
  }

  /** Retries the writes that have met a full disk or an unreadable block. */
  tick(): void {
    if (this.partial.isBusy) this.partial.tick();
    if (this.#full.length === 0 || this.#context.now < this.#retryAt) return;
    const full = this.#full;
    this.#full = [];
    for (const op of full) {
      if (this.#context.failure === null) this.#writeLocally(op);
      else {
        op.localDone = true;
        this.progress(op);
      }
    }
  }

  #waitForSpace(op: Op): void {
    const context = this.#context;
    if (this.#full.length === 0) {
      this.#retryAt = context.now + FULL_RETRY;
      if (!this.#isFullLogged) {
        const text = `the disk of ${context.node} is full, and no other replica can take over. ` +
          `Writes are suspended until you free some space on ${context.node}`;
        context.logEvent("error", "disk-full", text, { offset: op.offset, bytes: op.length });
      }
      this.#isFullLogged = true;
      context.changed = true;
    }
    this.#full.push(op);
  }

  /** Stops waiting for a hung local disk. */
  abandonLocalIo(op: Op, errno: number): void {
    // A write that waits for free space has no outstanding I/O. `tick` continues it.
    if (!this.#full.includes(op)) this.localDone(op, errno);
  }

  /** Handles the completion of a write's local I/O. */
  localDone(op: Op, errno: number): void {
    const { io } = this.#context;
    const tag = makeTag(TagKind.Operation, op.index);
    if (errno === EOPNOTSUPP && op.kind === OpKind.Trim && !op.flushing) {
      // Both replicas must return the same data afterwards, so write zeroes if the disk cannot
      // punch holes.
      this.#context.dataIoBegan();
      io.zero(tag, op.offset + op.chunkOffset, op.chunkLength, false);
      return;
    }
    const context = this.#context;
    if (errno === ENOSPC && context.failure === null && !this.#link.isPeerInSync) {
      this.#waitForSpace(op);
      return;
    }
    if (errno === EIO && op.rescue !== Rescue.None && !op.flushing && context.failure === null) {
      const text = `${context.node} cannot write a part of the block at offset ${op.offset}`;
      context.readFailed(text, { offset: op.offset, errno });
      op.rescue = Rescue.Needed;
    } else if (errno !== 0) {
      context.fail(`writing ${op.length} bytes at offset ${op.offset} failed`, errno);
    } else if (this.#isFullLogged && this.#full.length === 0) {
      this.#isFullLogged = false;
      context.changed = true;
      context.logEvent(
        "info",
        "disk-room",
        `${context.node} has free space again, so writes continue`,
      );
    }
    if (context.failure !== null) {
      // If the failed disk is being detached, the write only has to succeed on the peer.
      op.localDone = context.detach !== Detach.No;
      this.progress(op);
      return;
    }
    if (op.fua && op.kind !== OpKind.Write && !op.flushing) {
      op.flushing = true;
      this.#context.dataIoBegan();
      io.flush(tag);
      return;
    }
    op.localDone = true;
    this.#early.advance();
    this.progress(op);
  }

  /** Handles the peer's acknowledgement of one frame of the operation. */
  acknowledged(op: Op): void {
    if (op.peer !== PeerState.Sent) return;
    op.frames--;
    if (op.frames > 0) return;
    op.peer = PeerState.Answered;
    if (op.answered) this.#asyncBytes -= op.length;
    this.progress(op);
  }

  /** Handles the reply that one frame of the operation has met an unreadable block. */
  unreadable(op: Op): void {
    op.rescue = Rescue.Needed;
    this.acknowledged(op);
  }

  /** Marks the write as unsent after its session was lost. */
  lost(op: Op): void {
    if (op.peer !== PeerState.Sent) return;
    op.peer = PeerState.None;
    op.frames = 0;
    if (op.answered) {
      // The buffer was released with the early reply, so the write cannot be resent. Mark its
      // blocks dirty.
      this.#asyncBytes -= op.length;
      this.#markDirty(op);
      this.#chunkDone(op);
    }
  }

  /** Finishes the current chunk if all required replicas have written it. */
  progress(op: Op): void {
    if (op.state !== OpState.Running || !op.localDone || this.#context.stalled) return;
    if (op.peer === PeerState.Sent) {
      this.#answerEarly(op);
      return;
    }
    if (!this.isOnAllMembers(op)) return;
    if (op.rescue === Rescue.Needed) return this.partial.add(op);
    if (op.peer === PeerState.None) this.#markDirty(op);
    this.#early.written(op);
    this.#chunkDone(op);
  }

  /** Resets the state after a forced demotion. */
  abandon(): void {
    this.partial.reset();
    this.#pacer.abandon();
    this.#asyncBytes = 0;
    this.#full = [];
    this.#isFullLogged = false;
  }

  /** Whether all other members, including a joining replica, have acknowledged the operation. */
  isOnAllMembers(op: Op): boolean {
    const { others } = this.#context;
    if (others.length === 0) return true;
    return op.peer === PeerState.Answered && others.length === 1 &&
      others[0] === this.#link.peerId;
  }

  #startChunk(op: Op): void {
    op.chunkLength = Math.min(CHUNK_BYTES, op.length - op.chunkOffset);
    op.state = OpState.Log;
    const { detach } = this.#context;
    if (detach === Detach.Asked) return;
    if (detach !== Detach.No || this.#log.acquire(op)) this.logged(op);
  }

  #chunkDone(op: Op): void {
    if (!this.#context.damage.isEmpty) this.#overwroteDamage(op);
    if (this.#context.detach === Detach.No) this.#log.release(op);
    op.chunkOffset += op.chunkLength;
    if (op.chunkOffset < op.length) return this.#startChunk(op);
    // Unlike FUA, a FLUSH waits for a member that is being resynced.
    if (!op.fua || !this.#link.isPeerInSync) this.#context.lastFlush.invalidate();
    this.#requests.finish(op);
  }

  #answerEarly(op: Op): void {
    const { init, detach } = this.#context;
    if (init.protocol !== "A" || op.answered || op.fua || detach !== Detach.No) return;
    if (op.chunkOffset + op.chunkLength < op.length || op.rescue === Rescue.Needed) return;
    if (!this.#context.damage.isSettled) return;
    const { others } = this.#context;
    if (others.some((one) => one !== this.#link.peerId)) return;
    if (this.#asyncBytes + op.length > ASYNC_BYTES) return;
    this.#asyncBytes += op.length;
    op.answered = true;
    this.#context.lastFlush.invalidate();
    this.#requests.answer(op.request);
  }

  #markDirty(op: Op): void {
    if (!this.#context.hasPeer) return;
    const from = op.offset + op.chunkOffset;
    const first = Math.floor(from / BLOCK_BYTES);
    const end = Math.ceil((from + op.chunkLength) / BLOCK_BYTES);
    this.#context.bitmap.set(first, end - first);
  }
}
