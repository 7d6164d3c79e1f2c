/**
 * Rescues writes that cover only a part of an unreadable block. The kernel must read the rest of
 * that block, so the write fails although the disk works. The block is copied from the replica on
 * which the write succeeded, and the write is then repeated.
 *
 * Other writes to the same blocks need not overlap the failed one, so its lock does not exclude
 * them. They wait here, because the copy could undo them.
 */
import type { VolumeContext } from "../context.ts";
import { blockSpan } from "../disk/damage_list.ts";
import { BLOCK_BYTES } from "../disk/layout.ts";
import { type Op, OpState, type OpTable, Rescue } from "./operations.ts";

/** What a rescue needs from the write path. */
export interface RescueHost {
  /** See `Healing.restore`. */
  restore(block: number, done: (isUsable: boolean | null) => void): void;
  start(op: Op): void;
  /** Submits the current chunk to all replicas again. */
  repeat(op: Op): void;
  /** Fails a write that may have been applied in part. */
  refuse(op: Op): void;
}

/** The blocks that a range of bytes covers in part. */
export function partialBlocks(offset: number, length: number): number[] {
  const ends = [offset, offset + length].filter((at) => at % BLOCK_BYTES !== 0);
  return [...new Set(ends.map((at) => Math.floor(at / BLOCK_BYTES)))];
}

function edgesOf(op: Op): number[] {
  return partialBlocks(op.offset + op.chunkOffset, op.chunkLength);
}

export class PartialWrites {
  readonly #context: VolumeContext;
  readonly #table: OpTable;
  readonly #host: RescueHost;
  #failed: Op[] = [];
  #delayed: Op[] = [];
  /** For each examined block, the result of `restore`. */
  #results = new Map<number, boolean | null>();
  #isRestoring = false;

  constructor(context: VolumeContext, table: OpTable, host: RescueHost) {
    this.#context = context;
    this.#table = table;
    this.#host = host;
  }

  get isBusy(): boolean {
    return this.#failed.length > 0;
  }

  /** Takes over a failed write that has no outstanding I/O on any replica. */
  add(op: Op): void {
    op.state = OpState.Blocked;
    this.#failed.push(op);
  }

  /** Returns true if a new write must wait. It is then started later. */
  delays(op: Op): boolean {
    if (!this.isBusy || !this.#sharesBlock(op)) return false;
    this.#delayed.push(op);
    return true;
  }

  /** Restores the next block, or continues the writes when all have been restored. */
  tick(): void {
    if (this.#isRestoring || this.#context.stalled) return;
    const results = this.#results;
    const block = this.#failed.flatMap(edgesOf).find((each) => !results.has(each));
    if (block === undefined) return this.#finish();
    const isWritten = (op: Op) => op.writes && op.state >= OpState.Log && this.#sharesBlock(op);
    if (this.#table.ops.some(isWritten)) return;
    this.#isRestoring = true;
    this.#host.restore(block, (isUsable) => {
      results.set(block, isUsable);
      if (results === this.#results) this.#isRestoring = false;
    });
  }

  /** Forgets all writes. */
  reset(): void {
    this.#failed = [];
    this.#delayed = [];
    this.#results = new Map();
    this.#isRestoring = false;
  }

  #sharesBlock({ offset, length }: Op): boolean {
    const [first, end] = blockSpan(offset, length);
    return this.#failed.flatMap(edgesOf).some((block) => first <= block && block < end);
  }

  #finish(): void {
    const [failed, delayed, results] = [this.#failed, this.#delayed, this.#results];
    this.reset();
    for (const op of failed) {
      const own = edgesOf(op).map((block) => results.get(block));
      op.rescue = own.includes(null) && this.#context.failure === null
        ? Rescue.Possible
        : Rescue.None;
      if (own.includes(false)) this.#host.refuse(op);
      else this.#host.repeat(op);
    }
    for (const op of delayed) this.#host.start(op);
  }
}
