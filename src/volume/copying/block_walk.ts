/**
 * One pass over the blocks of a volume, together with the peer, while clients keep working.
 *
 * The Primary reads a batch of blocks and sends their checksums to the peer, which reports the
 * blocks that differ. A batch locks its blocks like a read until the peer has replied: it starts
 * after overlapping writes have finished, and later writes wait for it. Both sides therefore
 * compare the same state. The resync and the verification decide what to do with the result.
 */
import {
  blocksOf,
  type BlockSums,
  decodeDiffers,
  encodeRuns,
  encodeSums,
  type Runs,
} from "../../wire/block_frames.ts";
import { FrameKind } from "../../wire/link_frames.ts";
import { FLAG_COMPARE } from "../../wire/replication.ts";
import type { VolumeContext } from "../context.ts";
import { BLOCK_BYTES } from "../disk/layout.ts";
import type { Doubts } from "../disk/seals.ts";
import type { BatchLimits, ResyncThrottle } from "../throttle/resync_throttle.ts";
import { type Op, OpKind, OpState, type OpTable, PeerState } from "../requests/operations.ts";
import { makeTag, TagKind } from "../tags.ts";
import type { WalkProgress } from "../types.ts";

/** The parts of the replication link that a block walk uses. */
export interface WalkHost {
  /** Sends a frame for the operation in the current session, and sets `op.peer` and `op.sentAt`. */
  sendFrame(op: Op, kind: FrameKind, flags: number, head: Uint8Array): void;
  /** Starts an operation that no longer has to wait for overlapping ones. */
  unblocked(op: Op): void;
}

/** The base class of the resync and the verification, which both process blocks in batches. */
export abstract class BlockWalk {
  protected readonly context: VolumeContext;
  protected readonly table: OpTable;
  protected readonly pace: ResyncThrottle;
  readonly #host: WalkHost;
  readonly #kind: OpKind.Resync | OpKind.Verify;
  #active = false;
  #inFlight = 0;
  /** Whether the next batch is waiting for a free buffer. */
  #starved = false;
  /** Numbers the passes, so that a batch left over from an earlier pass is recognized. */
  #pass = 0;
  #progressAt = 0;
  /** The number of blocks in this pass, of which `done` are finished. */
  protected total = 0;
  protected done = 0;

  constructor(
    context: VolumeContext,
    table: OpTable,
    pace: ResyncThrottle,
    host: WalkHost,
    kind: OpKind.Resync | OpKind.Verify,
  ) {
    this.context = context;
    this.table = table;
    this.pace = pace;
    this.#host = host;
    this.#kind = kind;
  }

  /** Whether a pass is in progress. */
  get active(): boolean {
    return this.#active;
  }

  /** The number of batches in progress. */
  get inFlight(): number {
    return this.#inFlight;
  }

  get progress(): WalkProgress {
    return {
      doneBytes: this.done * BLOCK_BYTES,
      totalBytes: this.total * BLOCK_BYTES,
      bytesPerSecond: Math.round(this.pace.rate),
    };
  }

  /**
   * The milliseconds since the last progress. Waiting for the rate limit or for the lease does not
   * count.
   */
  get stalledFor(): number {
    return this.#active ? this.context.running - this.#progressAt : 0;
  }

  /** Starts as many batches as the rate limit allows. */
  tick(): void {
    if (!this.#active) return;
    const waits = this.#inFlight === 0 && !this.#starved &&
      (this.limits.window === 0 || !this.pace.allows(this.context.now));
    if (waits || !this.context.serving) this.#progressAt = this.context.running;
    this.startBatches();
  }

  /** Resumes after a buffer has become available. */
  bufferFree(): void {
    this.#starved = false;
    this.startBatches();
  }

  /** Reads the blocks of a batch, once no overlapping write is in progress. */
  start(op: Op): void {
    if (!this.isCurrent(op)) {
      this.end(op);
      return;
    }
    op.state = OpState.Running;
    op.reads = op.runs.length / 2;
    let at = 0;
    // Copy these fields first, because a failed disk may end the batch from within `io.read`.
    const { runs, buffer } = op;
    const fromMedium = this.readsMedium(op);
    for (let i = 0; i < runs.length; i += 2) {
      const length = runs[i + 1]! * BLOCK_BYTES;
      this.context.dataIoBegan();
      const tag = makeTag(TagKind.Operation, op.index);
      this.context.io.read(tag, runs[i]! * BLOCK_BYTES, length, buffer, at, fromMedium);
      at += length;
    }
  }

  /** Handles the completion of one of the batch's local reads. */
  localDone(op: Op, errno: number): void {
    op.reads--;
    if (errno !== 0) op.errno = errno;
    if (op.reads > 0) return;
    op.localDone = true;
    if (!this.isCurrent(op)) this.end(op);
    else if (op.errno !== 0) this.unreadable(op, op.errno);
    else this.#check(op);
  }

  #check(op: Op): void {
    const [{ io, seals }, seq] = [this.context, this.table.seqOf(op)];
    const sums = io.sums(op.buffer, op.blocks);
    seals.check(op.runs, sums.crcs, (doubts) => {
      // A demotion during the lookup drops all operations together.
      if (this.context.role !== "Primary" || this.table.bySeq(seq) !== op) return;
      if (this.isCurrent(op)) this.read(op, sums, doubts);
      else this.end(op);
    });
  }

  /** Handles the peer's reply for a batch. Returns false if the reply violates the protocol. */
  acknowledged(op: Op, kind: FrameKind, head: Uint8Array): boolean {
    if (op.peer !== PeerState.Sent) return true;
    this.#progressAt = this.context.running;
    if (kind === FrameKind.Resynced && op.sums === null) {
      op.peer = PeerState.Answered;
      this.copied(op);
    } else if (kind === FrameKind.Differs && op.sums !== null) {
      const answer = decodeDiffers(head, op.blocks);
      if (answer === null) return false;
      op.peer = PeerState.Answered;
      this.#differs(op, op.sums, answer.differs, answer.digest);
    } else {
      return false;
    }
    this.startBatches();
    return true;
  }

  /** Ends a batch whose session has been lost. */
  lost(op: Op): void {
    if (op.state === OpState.Running && op.localDone) this.end(op);
    // A batch that is still blocked or being read is ended later, by `start` or `localDone`.
  }

  /** Drops all batches at the end of a demotion. No I/O may be outstanding. */
  abandon(): void {
    this.halt();
    this.#inFlight = 0;
    for (const op of this.table.ops) {
      if (op.kind !== this.#kind || op.state === OpState.Free || op.buffer < 0) continue;
      this.context.io.release(op.buffer);
      op.buffer = -1;
    }
  }

  protected get limits(): BatchLimits {
    return this.pace.batchLimits;
  }

  /** Whether there are blocks for another batch. */
  protected abstract hasMoreBlocks(): boolean;
  /** Returns the blocks of the next batch, at most `maxBlocks` of them. */
  protected abstract nextBatch(maxBlocks: number): Runs;
  /** Called when a local read of the batch has failed. */
  protected abstract unreadable(op: Op, errno: number): void;
  /** Whether the batch must bypass the page cache. */
  protected abstract readsMedium(op: Op): boolean;
  /** Called when the batch has been read from the local disk and compared with its seals. */
  protected abstract read(op: Op, sums: BlockSums, doubts: Doubts): void;
  /**
   * Called with the peer's comparison. `differs` has a 1 for each differing block, and `equal`
   * counts the others.
   */
  protected abstract compared(op: Op, differs: Uint8Array, equal: number): void;
  /** Called when the peer has written the blocks that were sent to it. */
  protected abstract copied(op: Op): void;
  /**
   * Called when no further batch can be started for now, so that the subclass can check whether it
   * has finished.
   */
  protected abstract checkCompletion(): void;

  /** Starts a pass over `total` blocks. */
  protected beginPass(total: number): void {
    this.#active = true;
    this.#pass++;
    this.#progressAt = this.context.running;
    this.total = total;
    this.done = 0;
    this.pace.begin(this.context.now);
  }

  /** Stops starting new batches. */
  protected halt(): void {
    this.#active = false;
    this.#starved = false;
  }

  /** Starts as many batches as the rate limit and the free buffers allow. */
  protected startBatches(): void {
    const { now, io } = this.context;
    while (this.#active && !this.#starved && this.hasMoreBlocks() && this.pace.allows(now)) {
      const { blocks: maxBlocks, window } = this.limits;
      if (this.#inFlight >= window) break;
      const buffer = io.acquire(maxBlocks * BLOCK_BYTES);
      if (buffer < 0) {
        this.#starved = true;
        return;
      }
      const op = this.table.acquire(this.#kind, -1, 0, 0);
      if (op === null) {
        io.release(buffer);
        break;
      }
      this.#begin(op, this.nextBatch(maxBlocks), buffer);
    }
    this.checkCompletion();
  }

  /**
   * Sends the checksums for the peer to compare. With `compareOnly`, the peer must not modify its
   * disk.
   */
  protected sendChecksums(op: Op, sums: BlockSums, compareOnly: boolean): void {
    op.sums = sums;
    this.#host.sendFrame(
      op,
      FrameKind.Sums,
      compareOnly ? FLAG_COMPARE : 0,
      encodeSums(op.runs, sums),
    );
  }

  /** Sends the blocks of a batch for which `picks` is 1. */
  protected send(op: Op, picks: Uint8Array): void {
    op.sums = null;
    op.runs = selectBlocks(op.runs, picks);
    op.blocks = blocksOf(op.runs);
    this.context.io.gather(op.buffer, picks);
    this.#host.sendFrame(op, FrameKind.Resync, 0, encodeRuns(op.runs));
    this.context.io.release(op.buffer);
    op.buffer = -1;
  }

  /** Frees a batch, and starts the operations that were waiting for its blocks. */
  protected end(op: Op): void {
    if (op.buffer >= 0) this.context.io.release(op.buffer);
    op.buffer = -1;
    this.#inFlight--;
    this.table.leave(op, (one) => this.#host.unblocked(one));
    this.table.free(op);
  }

  /** Whether a batch belongs to the running pass. */
  protected isCurrent(op: Op): boolean {
    return this.#active && op.asOf === this.#pass;
  }

  #begin(op: Op, runs: Runs, buffer: number): void {
    const last = runs.length - 2;
    op.batch = runs;
    op.runs = runs;
    op.blocks = blocksOf(runs);
    op.offset = runs[0]! * BLOCK_BYTES;
    op.length = (runs[last]! + runs[last + 1]! - runs[0]!) * BLOCK_BYTES;
    op.buffer = buffer;
    op.asOf = this.#pass;
    op.startedAt = this.context.now;
    this.#inFlight++;
    this.pace.started(op.blocks * BLOCK_BYTES);
    if (this.table.enter(op)) this.start(op);
  }

  #differs(op: Op, sums: BlockSums, differs: Uint8Array, digest: Uint8Array): void {
    const same = new Uint8Array(op.blocks);
    let claimed = false;
    let equal = 0;
    for (let i = 0; i < same.length; i++) {
      if (differs[i] !== 0) continue;
      equal++;
      // Zeroed blocks are compared exactly, so the digest does not need to cover them.
      if (sums.zeroes[i] !== 0) continue;
      same[i] = 1;
      claimed = true;
    }
    if (claimed && !equals(this.context.io.digest(op.buffer, same), digest)) {
      // The digest reveals a CRC collision but not its block, so all matching blocks count as
      // different.
      for (let i = 0; i < same.length; i++) {
        if (same[i] === 0) continue;
        differs[i] = 1;
        equal--;
      }
    }
    this.compared(op, differs, equal);
  }
}

/**
 * Selects the blocks whose entry in `picks` is 1, and returns them as runs of consecutive blocks.
 */
export function selectBlocks(runs: Runs, picks: Uint8Array): Runs {
  const picked: number[] = [];
  let n = 0;
  for (let i = 0; i < runs.length; i += 2) {
    const end = runs[i]! + runs[i + 1]!;
    for (let block = runs[i]!; block < end; block++, n++) {
      if (picks[n] === 0) continue;
      const last = picked.length - 2;
      if (last >= 0 && picked[last]! + picked[last + 1]! === block) picked[last + 1]!++;
      else picked.push(block, 1);
    }
  }
  return picked;
}

function equals(one: Uint8Array, other: Uint8Array): boolean {
  return one.length === other.length && one.every((byte, i) => byte === other[i]);
}
