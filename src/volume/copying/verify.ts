/**
 * Online verification: both replicas compare the checksums of all blocks while clients keep
 * working.
 *
 * Blocks that differ become dirty. The status shows them as out of sync, and the next resync copies
 * them. That resync starts immediately with `repair`, or if the Secondary could not read some
 * blocks, because the Primary may then hold the only copy. Blocks that an earlier verification
 * marked dirty are compared like all others. Progress is saved in the superblock periodically, so
 * little work is repeated after an interruption or a restart.
 */

import type { Audit } from "../../wire/audit.ts";
import { blocksOf, type BlockSums, type Runs } from "../../wire/block_frames.ts";
import type { VolumeContext } from "../context.ts";
import { BLOCK_BYTES } from "../disk/layout.ts";
import { nextPeriod, withDifference } from "../history/differences.ts";
import type { ResyncThrottle } from "../resync_throttle.ts";
import { type Op, OpKind, OpState, type OpTable } from "../requests/operations.ts";
import { BlockWalk, selectBlocks, type WalkHost } from "./block_walk.ts";

/** The interval at which progress is saved in the superblock, in milliseconds. */
const SAVE_INTERVAL_MS = 10_000;

/** The parts of the replication link that a verification uses. */
export interface VerifyHost extends WalkHost {
  /** Whether the peer is connected, is in the in-sync set and is not being resynchronized. */
  readonly verifiable: boolean;
  /** Starts a resync of the dirty blocks. */
  repair(): void;
  /** Sends the audit to the peer, together with the record. */
  recordChanged(): void;
  /** Reads a range. Unreadable data is fetched from the peer and rewritten locally. */
  scrub(offset: number, length: number): void;
}

/** Compares all blocks with those of the peer. */
export class Verify extends BlockWalk {
  readonly #host: VerifyHost;
  /** The first block of the next batch. */
  #cursor = 0;
  #savedAt = 0;
  /** Whether the pass has ended and its dirty bits are being written to disk. */
  #finishing = false;
  /** Whether the Secondary could not read some blocks, which must therefore be resynchronized. */
  #peerHasBadBlocks = false;
  /** The period in which this verification began, or 0 if an earlier agent began it. */
  #begunIn = 0;

  constructor(context: VolumeContext, table: OpTable, pace: ResyncThrottle, host: VerifyHost) {
    super(context, table, pace, host, OpKind.Verify);
    this.#host = host;
  }

  /** Starts a verification from block 0. Returns null, or the reason why it cannot start. */
  begin(repair: boolean): string | null {
    const { superblock, init, node, peerNode } = this.context;
    if (this.active || this.#finishing) return "a verification is already running";
    if (!this.#host.verifiable) {
      return `cannot verify, because the replica on ${peerNode} is disconnected or out of sync. ` +
        `Check "bascule volume status ${init.name}"`;
    }
    superblock.update({ verify: { block: 0, differing: 0, repair } });
    const text = `verification started: comparing all blocks on ${node} and ${peerNode}`;
    this.context.logEvent("info", "verify-begin", text, { repair });
    this.#startAt(0);
    this.#beginPeriod({});
    this.#begunIn = superblock.value.audit?.period ?? 0;
    return null;
  }

  /** Cancels the verification. Returns null, or an error if none is running. */
  cancel(): string | null {
    if ((this.context.superblock.value.verify ?? null) === null) {
      return "no verification is running";
    }
    this.stop();
    this.context.superblock.update({ verify: null });
    this.context.logEvent("info", "verify-end", "an operator cancelled the verification");
    this.context.changed = true;
    return null;
  }

  /**
   * Saves the progress when the session or the Primary role ends, so that the pass can resume
   * later.
   */
  stop(): void {
    if (!this.active) return;
    this.#saveProgress();
    this.halt();
    this.context.changed = true;
  }

  /**
   * Handles UNREADABLE: the Secondary cannot read some blocks of a batch. Its DIFFERS reply lists
   * them.
   */
  handlePeerUnreadable(seq: number): void {
    if (this.table.bySeq(seq)?.kind === OpKind.Verify) this.#peerHasBadBlocks = true;
  }

  override abandon(): void {
    this.stop();
    super.abandon();
  }

  /** Saves the progress, resumes an interrupted verification, or starts a scheduled one. */
  override tick(): void {
    const { context } = this;
    if (this.#finishing || context.role !== "Primary" || context.failure !== null) return;
    if (this.active) {
      if (context.now - this.#savedAt >= SAVE_INTERVAL_MS) this.#saveProgress();
      super.tick();
      return;
    }
    if (!this.#host.verifiable) return;
    if (this.#peerHasBadBlocks && this.inFlight === 0) {
      // The pass was stopped early, so repair the Secondary's unreadable blocks now. If the session
      // was lost, the resync of the new session has already done that.
      this.#peerHasBadBlocks = false;
      if (context.bitmap.count > 0) return this.#host.repair();
    }
    const { verify, verified, primarySince } = context.superblock.value;
    if (verify) {
      context.logEvent("info", "verify-resume", `verification resumed at block ${verify.block}`);
      this.#startAt(verify.block);
    } else if (context.init.verify.every !== null) {
      const last = verified?.at ?? primarySince ?? 0;
      if (context.wallClock - last >= context.init.verify.every) {
        this.begin(context.init.verify.repair);
      }
    }
  }

  protected hasMoreBlocks(): boolean {
    return this.#cursor < this.context.layout.blocks;
  }

  protected nextBatch(maxBlocks: number): Runs {
    const first = this.#cursor;
    this.#cursor = Math.min(first + maxBlocks, this.context.layout.blocks);
    return [first, this.#cursor - first];
  }

  /** Counts the batch as unverified, and tries to repair it with the peer's data. */
  protected unreadable(op: Op, errno: number): void {
    const text = `${this.context.node} cannot read ${op.blocks} blocks starting at block ` +
      `${op.batch[0]}, so they were not verified`;
    this.context.logEvent("error", "read-error", text, { block: op.batch[0]!, errno });
    const { superblock } = this.context;
    const { verify } = superblock.value;
    if (verify) {
      const unread = (verify.unread ?? 0) + op.blocks;
      superblock.update({ verify: { ...verify, unread } });
    }
    this.done += op.blocks;
    const { offset, length } = op;
    this.end(op);
    this.#host.scrub(offset, length);
    this.startBatches();
  }

  protected read(op: Op, sums: BlockSums): void {
    this.sendChecksums(op, sums, true);
  }

  protected compared(op: Op, differs: Uint8Array, equal: number): void {
    const { superblock, bitmap } = this.context;
    const { verify } = superblock.value;
    this.done += op.blocks;
    this.pace.done(op.blocks * BLOCK_BYTES);
    if (equal < op.blocks && verify) {
      const runs = selectBlocks(op.runs, differs);
      for (let i = 0; i < runs.length; i += 2) bitmap.set(runs[i]!, runs[i + 1]!);
      const differing = verify.differing + blocksOf(runs);
      const audit = withDifference(superblock.value.audit);
      const isNews = audit !== superblock.value.audit;
      superblock.update({ verify: { ...verify, differing }, audit });
      // Without its dirty blocks, the difference would count as repaired after a crash.
      if (isNews) this.context.bitmapWriter.flush(() => this.#sendAudit());
      this.context.changed = true;
      if (verify.differing === 0) {
        const { node, peerNode } = this.context;
        const text = `verification found that block ${runs[0]} differs on ${node} and ${peerNode}`;
        this.context.logEvent("error", "verify-differs", text);
      }
    }
    this.end(op);
  }

  protected copied(op: Op): void {
    this.end(op);
  }

  protected checkCompletion(): void {
    if (this.active && this.inFlight === 0 && !this.hasMoreBlocks()) this.#finish();
  }

  /** Only snapshots and their copies need to be related to a verification that finds nothing. */
  #beginPeriod(change: Partial<Audit>): void {
    const { superblock, io } = this.context;
    if (io.layer === undefined || !this.#host.verifiable) return;
    superblock.update({ audit: nextPeriod(superblock.value.audit, change) });
    this.#sendAudit();
  }

  #sendAudit(): void {
    if (this.#host.verifiable) this.#host.recordChanged();
  }

  #startAt(block: number): void {
    this.#cursor = block;
    this.#savedAt = this.context.now;
    this.context.changed = true;
    this.beginPass(this.context.layout.blocks);
    this.done = block;
    this.startBatches();
  }

  /**
   * Saves the block from which to resume, after the dirty bits of all earlier blocks are durable.
   */
  #saveProgress(): void {
    const { superblock, bitmapWriter } = this.context;
    this.#savedAt = this.context.now;
    let block = this.#cursor;
    for (const op of this.table.ops) {
      if (op.kind === OpKind.Verify && op.state !== OpState.Free) {
        block = Math.min(block, op.batch[0] ?? block);
      }
    }
    bitmapWriter.flush(() => {
      const { verify } = superblock.value;
      if (verify) superblock.update({ verify: { ...verify, block } });
    });
  }

  #finish(): void {
    const { superblock, bitmap, bitmapWriter, wallClock, node, peerNode } = this.context;
    const { verify } = superblock.value;
    this.halt();
    this.context.changed = true;
    if (!verify) return;
    const { differing, repair, unread = 0 } = verify;
    const copying = (repair || this.#peerHasBadBlocks) && bitmap.count > 0;
    this.#peerHasBadBlocks = false;
    this.#finishing = true;
    bitmapWriter.flush(() => {
      this.#finishing = false;
      superblock.update({
        verify: null,
        verified: { at: wallClock, differing, repaired: copying && differing > 0, unread },
      });
      const checked = Math.max(this.#begunIn, superblock.value.audit?.checked ?? 0);
      if (unread === 0) this.#beginPeriod({ checked });
      const level = differing + unread > 0 ? "error" : "info";
      const found = differing > 0
        ? `${differing} blocks differ on ${node} and ${peerNode}`
        : `the replicas on ${node} and ${peerNode} are identical`;
      const left = unread > 0 ? `, not counting ${unread} blocks that ${node} cannot read` : "";
      const fix = differing > 0 && !copying
        ? `. Either replica may be the damaged one, and the next resync keeps the data of the ` +
          `active node. Run "bascule health" now, which shows how to keep either side`
        : "";
      const text = `verification finished: ${found}${left}${fix}`;
      this.context.logEvent(level, "verify-done", text, { differing, repair });
      if (copying && this.#host.verifiable) this.#host.repair();
    });
  }
}
