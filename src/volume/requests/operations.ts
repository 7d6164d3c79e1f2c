/**
 * The operations in progress on a Primary, and the ordering of those that overlap.
 *
 * Operations are preallocated. Each one with a range enters the table in order of arrival and
 * starts when every earlier conflicting operation has left. Two operations conflict if their ranges
 * overlap and at least one of them writes. A later write starts only when the earlier one has
 * finished on *every* replica, so the protocol carries no ordering, and no read returns data that
 * could be lost with the Primary.
 */
import type { BlockSums, Runs } from "../../wire/block_frames.ts";
import { FrameKind } from "../../wire/link_frames.ts";
import { BLOCK_BYTES } from "../disk/layout.ts";
import { type BufferHandle, RequestKind } from "../types.ts";

/**
 * The kinds of client requests, with the values of `RequestKind`, followed by the internal
 * operations.
 */
export const enum OpKind {
  Read = RequestKind.Read,
  Write = RequestKind.Write,
  Flush = RequestKind.Flush,
  Trim = RequestKind.Trim,
  Zero = RequestKind.Zero,
  ZeroAllocated = RequestKind.ZeroAllocated,
  /** Flushes the local disk and the connected peer, for the activity log or for `WritePacer`. */
  LogFlush = 6,
  /** Flushes the peer, so that the dirty bits of resynchronized blocks may be cleared. */
  Checkpoint = 7,
  /** Copies some blocks to the peer. */
  Resync = 8,
  /** Compares some blocks with the peer's. */
  Verify = 9,
  /** Examines and repairs a chunk on both replicas. */
  Heal = 10,
}

const NO_RUNS: Runs = [];

export const enum OpState {
  Free = 0,
  /** Waits for overlapping operations, or because the volume is frozen. */
  Blocked = 1,
  /** Waits for its extents to be durable in the activity log, and then for `WritePacer`. */
  Log = 2,
  /** Has been submitted to the disk, the peer or both. */
  Running = 3,
}

/** The stage of a read: from the local disk or from the peer. */
export const enum ReadSource {
  Disk = 0,
  Peer = 1,
}

/** Whether the healer may still save a client's request that meets an unreadable block. */
export const enum Rescue {
  Possible = 0,
  /** The write has failed on a replica. */
  Needed = 1,
  None = 2,
}

/** The progress of an operation on the peer. */
export const enum PeerState {
  /** Not sent in the current session. */
  None = 0,
  Sent = 1,
  Answered = 2,
}

/** A reusable operation. `OpTable.acquire` initializes its fields. */
export class Op {
  readonly index: number;
  /**
   * Increases with each reuse of this object, so that a late reply to an earlier use is recognized.
   */
  generation = 0;
  kind: OpKind = OpKind.Read;
  state: OpState = OpState.Free;
  /** The id of the client's request, or -1 for an internal operation. */
  request = -1;
  offset = 0;
  length = 0;
  buffer: BufferHandle = -1;
  bufferOffset = 0;
  fua = false;
  /** Order of arrival. */
  order = 0;
  blockers = 0;
  /** The index in the table's list of locked ranges, or -1. */
  lockIndex = -1;
  /** The offset of the current chunk, relative to `offset`. */
  chunkOffset = 0;
  chunkLength = 0;
  /**
   * The activity log transaction that must be durable before the write starts. For a flush, see
   * `DamageList.ticket`.
   */
  ticket = 0;
  localDone = false;
  /** Whether the outstanding local I/O is the flush that implements FUA for a TRIM or ZERO. */
  flushing = false;
  peer: PeerState = PeerState.None;
  /** The number of frames that the peer has not acknowledged yet. */
  frames = 0;
  sentAt = 0;
  /** Whether no reply is due: the operation is internal, or was answered early under protocol A. */
  answered = false;
  rescue: Rescue = Rescue.Possible;
  /** Used only by reads. */
  source: ReadSource = ReadSource.Disk;
  /**
   * For a flush, the activity log's clock at its start. For a batch of blocks, the number of its
   * pass.
   */
  asOf = 0;
  /** For a FLUSH, the value of `LastFlush.changes` at its start. */
  covers = 0;
  /** When the client's request was started, in milliseconds. */
  startedAt = 0;
  /**
   * All blocks of a resync or verification batch, which need not be contiguous. Empty for other
   * operations.
   */
  batch: Runs = NO_RUNS;
  /** The blocks of the batch that the current frame covers. `blocks` is their number. */
  runs: Runs = NO_RUNS;
  blocks = 0;
  /** The number of outstanding local reads of a batch. `errno` is set if one of them has failed. */
  reads = 0;
  errno = 0;
  /** The checksums that the peer has been asked to compare, or null. */
  sums: BlockSums | null = null;

  constructor(index: number) {
    this.index = index;
  }

  /** Whether the operation modifies data. */
  get writes(): boolean {
    return this.kind === OpKind.Write || this.kind === OpKind.Trim || this.kind === OpKind.Zero ||
      this.kind === OpKind.ZeroAllocated;
  }

  /** Whether this is a kind of operation that clients can request. */
  get isClientKind(): boolean {
    return this.kind <= OpKind.ZeroAllocated;
  }

  /** The kind of frame that carries the operation to the peer. */
  get frameKind(): FrameKind {
    switch (this.kind) {
      case OpKind.Write:
        return FrameKind.Write;
      case OpKind.Trim:
        return FrameKind.Trim;
      case OpKind.Zero:
        return FrameKind.Zero;
      case OpKind.ZeroAllocated:
        return FrameKind.ZeroAllocated;
      default:
        return FrameKind.Flush;
    }
  }

  /** Whether the operation is a flush of any origin. */
  get isFlush(): boolean {
    const { kind } = this;
    return kind === OpKind.Flush || kind === OpKind.LogFlush ||
      kind === OpKind.Checkpoint;
  }
}

/**
 * The low bits of a frame's `seq` hold the operation's index. The other bits hold its `generation`.
 */
const INDEX_BITS = 10;
/** The size of the pool of operations. */
const OPS = 2 ** INDEX_BITS;
/** The maximum number of concurrent client operations. The rest of the pool is for internal use. */
export const CLIENT_OPS = 512;

/** The pool of operations, and the locks on their ranges. */
export class OpTable {
  readonly ops: readonly Op[] = Array.from({ length: OPS }, (_, index) => new Op(index));
  readonly #free: number[] = Array.from({ length: OPS }, (_, i) => OPS - 1 - i);
  readonly #held: Op[] = [];
  #order = 0;
  #blocked = 0;
  /** The number of client operations in use. */
  clients = 0;

  get inUse(): number {
    return OPS - this.#free.length;
  }

  /** Whether the local disk has not completed a write that was submitted. */
  get isWritingLocally(): boolean {
    return this.#held.some((op) => op.state === OpState.Running && op.writes && !op.localDone);
  }

  /** Whether another write without FUA has been submitted and is not complete. */
  isWritingBesides(write: Op): boolean {
    for (const op of this.#held) {
      if (op !== write && op.state === OpState.Running && op.writes && !op.fua) return true;
    }
    return false;
  }

  /** Takes an operation from the pool and initializes it. Returns null if all are in use. */
  acquire(kind: OpKind, request: number, offset: number, length: number): Op | null {
    const index = this.#free.pop();
    if (index === undefined) return null;
    const op = this.ops[index]!;
    op.generation = (op.generation + 1) & 0x3f_ffff;
    op.kind = kind;
    op.state = OpState.Blocked;
    op.request = request;
    op.offset = offset;
    op.length = length;
    op.buffer = -1;
    op.bufferOffset = 0;
    op.fua = false;
    op.blockers = 0;
    op.chunkOffset = 0;
    op.chunkLength = 0;
    op.ticket = 0;
    op.localDone = false;
    op.flushing = false;
    op.peer = PeerState.None;
    op.frames = 0;
    op.answered = false;
    op.batch = NO_RUNS;
    op.runs = NO_RUNS;
    op.sums = null;
    op.errno = 0;
    op.rescue = Rescue.Possible;
    op.source = ReadSource.Disk;
    if (op.isClientKind) this.clients++;
    return op;
  }

  /** Queues the operation behind all conflicting ones. Returns true if it may start immediately. */
  enter(op: Op): boolean {
    const held = this.#held;
    const end = op.offset + op.length;
    const writes = op.writes;
    let blockers = 0;
    for (let i = 0; i < held.length; i++) {
      const other = held[i]!;
      if (
        other.offset < end && op.offset < other.offset + other.length &&
        (writes || other.writes) && shareBlock(op, other)
      ) {
        blockers++;
      }
    }
    op.order = ++this.#order;
    op.lockIndex = held.length;
    held.push(op);
    op.blockers = blockers;
    if (blockers > 0) this.#blocked++;
    return blockers === 0;
  }

  /** Unlocks the operation's range, and calls `unblocked` for each operation that may start now. */
  leave(op: Op, unblocked: (op: Op) => void): void {
    if (op.lockIndex < 0) return;
    const held = this.#held;
    const last = held.pop()!;
    if (last !== op) {
      held[op.lockIndex] = last;
      last.lockIndex = op.lockIndex;
    }
    op.lockIndex = -1;
    if (op.blockers > 0) {
      op.blockers = 0;
      this.#blocked--;
    }
    if (this.#blocked === 0) return;
    const end = op.offset + op.length;
    const writes = op.writes;
    const free: Op[] = [];
    for (let i = 0; i < held.length; i++) {
      const other = held[i]!;
      if (
        other.order > op.order && other.blockers > 0 && other.offset < end &&
        op.offset < other.offset + other.length && (writes || other.writes) && shareBlock(op, other)
      ) {
        other.blockers--;
        if (other.blockers === 0) {
          this.#blocked--;
          free.push(other);
        }
      }
    }
    for (const one of free) unblocked(one);
  }

  /** Returns an operation to the pool. */
  free(op: Op): void {
    if (op.state === OpState.Free) throw new Error(`operation ${op.index} was freed twice`);
    if (op.lockIndex >= 0) throw new Error(`operation ${op.index} was freed with its range locked`);
    op.state = OpState.Free;
    op.buffer = -1;
    if (op.isClientKind) this.clients--;
    this.#free.push(op.index);
  }

  /** Returns all operations to the pool. None may have outstanding I/O or a waiting client. */
  reset(): void {
    for (const op of this.#held) op.lockIndex = -1;
    this.#held.length = 0;
    this.#blocked = 0;
    for (const op of this.ops) if (op.state !== OpState.Free) this.free(op);
  }

  /** When the oldest unacknowledged frame was sent, or Infinity if there is none. */
  unansweredSince(counts: (op: Op) => boolean = () => true): number {
    let oldest = Infinity;
    if (this.inUse === 0) return oldest;
    for (const op of this.ops) {
      const isUnanswered = op.state === OpState.Running && op.peer === PeerState.Sent;
      if (isUnanswered && counts(op)) oldest = Math.min(oldest, op.sentAt);
    }
    return oldest;
  }

  /**
   * Whether every frame from before `sent` is of one of these kinds, and no request from before
   * `begun` is blocked. The first time is the running time.
   */
  awaitsOnly(kinds: readonly OpKind[], sent: number, begun: number): boolean {
    return this.ops.every(({ state, peer, sentAt, kind, isClientKind, startedAt }) =>
      state === OpState.Blocked || state === OpState.Log
        ? !isClientKind || startedAt >= begun
        : state !== OpState.Running || peer !== PeerState.Sent || sentAt >= sent ||
          kinds.includes(kind)
    );
  }

  /** The sequence number for the operation's frames, which the peer echoes in its replies. */
  seqOf(op: Op): number {
    return op.generation * OPS + op.index;
  }

  /** The running operation that a reply belongs to, or null if the reply is stale. */
  bySeq(seq: number): Op | null {
    const op = this.ops[seq % OPS]!;
    return op.state === OpState.Running && op.generation === Math.floor(seq / OPS) ? op : null;
  }
}

/**
 * Whether two operations with overlapping ranges share a block. At most one of them may be a batch
 * with gaps.
 */
function shareBlock(one: Op, other: Op): boolean {
  const [scattered, range] = one.batch.length > 0 ? [one, other] : [other, one];
  const { batch } = scattered;
  if (batch.length === 0) return true;
  const first = Math.floor(range.offset / BLOCK_BYTES);
  const end = Math.ceil((range.offset + range.length) / BLOCK_BYTES);
  // Binary search for the last run that begins before the end of the range.
  let low = 0;
  let high = batch.length / 2;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (batch[2 * middle]! < end) low = middle + 1;
    else high = middle;
  }
  return low > 0 && batch[2 * low - 2]! + batch[2 * low - 1]! > first;
}
