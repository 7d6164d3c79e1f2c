/**
 * The Secondary's part of a resync or verification. It compares its blocks with the Primary's
 * checksums, zeroes the blocks that are zero on the Primary (unless it only compares), and reports
 * the blocks that differ.
 */

import { blocksOf, type BlockSums, encodeDiffers, type Runs } from "../../wire/block_frames.ts";
import type { VolumeContext } from "../context.ts";
import { selectBlocks } from "../copying/block_walk.ts";
import { BLOCK_BYTES } from "../disk/layout.ts";
import { makeTag, TagKind } from "../tags.ts";
import type { BufferHandle } from "../types.ts";
import type { LateErrors } from "./late_errors.ts";

/** The state of one SUMS frame that is being processed. */
interface Comparison {
  link: number;
  seq: number;
  runs: Runs;
  sums: BlockSums;
  compareOnly: boolean;
  buffer: BufferHandle;
  /** The number of outstanding I/O requests. */
  pendingIo: number;
  /**
   * The encoded reply, which waits while blocks are being zeroed. Null while the blocks are being
   * read.
   */
  head: Uint8Array | null;
  equal: number;
  /** Whether the local disk failed to read some of the blocks. */
  unreadable: boolean;
}

/** The parts of the replication link that the comparer uses. */
export interface ComparerHost {
  /** The number of the current connection. Work for an earlier connection is not answered. */
  readonly link: number;
  readonly lateErrors: LateErrors;
  /**
   * Sends UNREADABLE, so that the Primary knows that the following DIFFERS results from a read
   * error.
   */
  unreadable(seq: number): void;
  /** Sends DIFFERS. `equal` is the number of blocks that need not be copied. */
  differs(seq: number, offset: number, length: number, head: Uint8Array, equal: number): void;
}

/**
 * Compares the Primary's checksums with the local data, and replies with the blocks that differ.
 */
export class Comparer {
  readonly #context: VolumeContext;
  readonly #host: ComparerHost;
  readonly #entries: (Comparison | null)[] = [];
  readonly #free: number[] = [];
  /** The comparisons that are waiting for a buffer, oldest first. */
  #waiting: number[] = [];

  constructor(context: VolumeContext, host: ComparerHost) {
    this.#context = context;
    this.#host = host;
  }

  /** Handles SUMS. With `compareOnly`, the blocks are compared but never zeroed. */
  compare(seq: number, runs: Runs, sums: BlockSums, compareOnly: boolean): void {
    const index = this.#free.pop() ?? this.#entries.length;
    const { link } = this.#host;
    this.#entries[index] = {
      link,
      seq,
      runs,
      sums,
      compareOnly,
      buffer: -1,
      pendingIo: 0,
      head: null,
      equal: 0,
      unreadable: false,
    };
    this.#waiting.push(index);
    this.bufferFree();
  }

  /** Starts the waiting comparisons for which buffers are available. */
  bufferFree(): void {
    const { io } = this.#context;
    while (this.#waiting.length > 0) {
      const index = this.#waiting[0]!;
      const entry = this.#entries[index]!;
      if (entry.link !== this.#host.link) {
        this.#waiting.shift();
        this.#drop(index);
        continue;
      }
      entry.buffer = io.acquire(blocksOf(entry.runs) * BLOCK_BYTES);
      if (entry.buffer < 0) return;
      this.#waiting.shift();
      entry.unreadable = this.#host.lateErrors.includes(...spanOf(entry.runs));
      if (entry.unreadable) this.#compareBlocks(index, entry);
      else this.#read(index, entry);
    }
  }

  /** Handles the completion of a comparison's read or zeroing. */
  done(index: number, errno: number): void {
    const entry = this.#entries[index]!;
    entry.pendingIo--;
    if (errno !== 0 && entry.head === null) {
      // Unreadable blocks are reported as different, because overwriting them repairs a bad sector.
      if (!entry.unreadable) this.#noteUnreadable(entry, errno);
      entry.unreadable = true;
      if (entry.link !== this.#host.link) this.#host.lateErrors.add(...spanOf(entry.runs));
    } else if (errno !== 0) {
      if (entry.pendingIo === 0) this.#drop(index);
      this.#context.fail("zeroing blocks during a resync failed", errno);
      return;
    }
    if (entry.pendingIo > 0) return;
    if (entry.link !== this.#host.link || this.#context.failure !== null) {
      this.#drop(index);
    } else if (entry.head === null) {
      this.#compareBlocks(index, entry);
    } else {
      this.#answer(index, entry, entry.head);
    }
  }

  #read(index: number, { runs, buffer, compareOnly }: Comparison): void {
    const { io } = this.#context;
    const tag = makeTag(TagKind.Compared, index);
    this.#entries[index]!.pendingIo = runs.length / 2;
    let at = 0;
    for (let i = 0; i < runs.length; i += 2) {
      const length = runs[i + 1]! * BLOCK_BYTES;
      this.#context.dataIoBegan();
      io.read(tag, runs[i]! * BLOCK_BYTES, length, buffer, at, compareOnly);
      at += length;
    }
  }

  #compareBlocks(index: number, entry: Comparison): void {
    const { io, bitmap } = this.#context;
    const { sums, compareOnly, runs, buffer } = entry;
    const blocks = sums.crcs.length;
    if (entry.unreadable) {
      // Only a verification needs UNREADABLE. A resync sends differing blocks anyway.
      if (compareOnly) this.#host.unreadable(entry.seq);
      const all = new Uint8Array(blocks).fill(1);
      const none = io.digest(buffer, new Uint8Array(blocks));
      return this.#answer(index, entry, encodeDiffers(all, none));
    }
    const own = io.sums(buffer, blocks);
    const differs = new Uint8Array(blocks);
    const claimed = new Uint8Array(blocks);
    const clear = new Uint8Array(blocks);
    for (let i = 0; i < blocks; i++) {
      if (sums.zeroes[i] !== 0) {
        if (own.zeroes[i] !== 0) continue;
        if (compareOnly) differs[i] = 1;
        else clear[i] = 1;
      } else if (own.zeroes[i] !== 0 || own.crcs[i] !== sums.crcs[i]) {
        differs[i] = 1;
      } else {
        claimed[i] = 1;
      }
    }
    entry.equal = differs.reduce((left, one) => left - one, blocks);
    const head = encodeDiffers(differs, io.digest(buffer, claimed));
    io.release(buffer);
    entry.buffer = -1;
    const ranges = selectBlocks(runs, clear);
    if (ranges.length === 0) return this.#answer(index, entry, head);
    entry.head = head;
    entry.pendingIo = ranges.length / 2;
    const tag = makeTag(TagKind.Compared, index);
    for (let i = 0; i < ranges.length; i += 2) {
      const [offset, length] = [ranges[i]! * BLOCK_BYTES, ranges[i + 1]! * BLOCK_BYTES];
      bitmap.stamps.remove(offset, length);
      this.#context.dataIoBegan();
      io.zero(tag, offset, length, false);
    }
  }

  #noteUnreadable({ runs }: Comparison, errno: number): void {
    const { node, peerNode } = this.#context;
    const text = `${node} cannot read some blocks, starting at block ${runs[0]}. They will ` +
      `be copied from ${peerNode}`;
    this.#context.readFailed(text, { block: runs[0]!, errno });
  }

  #answer(index: number, { seq, runs, sums, equal }: Comparison, head: Uint8Array): void {
    this.#drop(index);
    const length = sums.crcs.length * BLOCK_BYTES;
    this.#host.differs(seq, runs[0]! * BLOCK_BYTES, length, head, equal);
  }

  #drop(index: number): void {
    const { buffer } = this.#entries[index]!;
    if (buffer >= 0) this.#context.io.release(buffer);
    this.#entries[index] = null;
    this.#free.push(index);
  }
}

/** The offset and the length, in bytes, of the range that includes all runs. */
function spanOf(runs: Runs): [number, number] {
  return [runs[0]! * BLOCK_BYTES, (runs.at(-2)! + runs.at(-1)! - runs[0]!) * BLOCK_BYTES];
}
