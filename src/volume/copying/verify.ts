/**
 * A verification, or scrub: both replicas read their medium and compare the checksums of all blocks
 * while clients keep working.
 *
 * Chunks that differ or contradict their seal are passed to the healer, and the other extents are
 * sealed. Progress is saved in the superblock periodically, so little work is repeated after an
 * interruption or a restart.
 */

import { count } from "../../base/format.ts";
import type { Audit } from "../../wire/audit.ts";
import { blocksOf, type BlockSums, type Runs } from "../../wire/block_frames.ts";
import type { VolumeContext } from "../context.ts";
import { BLOCK_BYTES } from "../disk/layout.ts";
import { concludeRepair, nextPeriod } from "../history/differences.ts";
import type { BatchLimits, ResyncThrottle } from "../throttle/resync_throttle.ts";
import { type Op, OpKind, OpState, type OpTable } from "../requests/operations.ts";
import { BlockWalk, type WalkHost } from "./block_walk.ts";
import { CHUNK_BLOCKS, type Doubts } from "../disk/seals.ts";
import type { Healer } from "../integrity/healer.ts";
import { nextScrubAt } from "../integrity/scrub_schedule.ts";
import { Sealing, type SealingHost } from "../integrity/sealing.ts";
import { type Side, Weight } from "../integrity/rulings.ts";

/** The interval at which progress is saved in the superblock, in milliseconds. */
const SAVE_INTERVAL_MS = 10_000;
const SCHEDULE_MS = 100;
const GENTLE: BatchLimits = { blocks: 256, window: 1 };
const RESTING: BatchLimits = { blocks: 256, window: 0 };
/**
 * While clients are active, each batch is followed by a rest that is a multiple of its duration, up
 * to `longest` milliseconds. Few requests then meet a batch, whatever the hardware is.
 */
const REST = { factor: 9, longest: 1000 } as const;

/** The parts of the replication link that a verification uses. */
export interface VerifyHost extends WalkHost, SealingHost {
  /** Whether the peer is connected, is in the in-sync set and is not being resynchronized. */
  readonly verifiable: boolean;
  /** Sends the audit to the peer, together with the record. */
  recordChanged(): void;
  readonly healer: Healer;
}

/** Compares all blocks with those of the peer. */
export class Verify extends BlockWalk {
  readonly #host: VerifyHost;
  /** The first block of the next batch. */
  #cursor = 0;
  #savedAt = 0;
  /** Whether the pass has ended and its dirty bits are being written to disk. */
  #finishing = false;
  readonly #sealing: Sealing;
  /** The chunks of this pass that the healer has not finished, by their first block. */
  #healing = new Set<number>();
  /** The chunks that contradict their seal, in the batches that the peer has yet to answer. */
  readonly #wrong = new Set<number>();
  /** The side that an administrator has chosen for differences without evidence. */
  #keep: Side | null = null;
  /** Whether an administrator is waiting for the result. */
  #isManual = false;
  #restUntil = 0;
  #scheduleAt = 0;
  /** `DamageList.overflows` at block 0, or -1 if an earlier agent began the verification. */
  #overflows = -1;
  /** The period in which this verification began, or 0 if an earlier agent began it. */
  #begunIn = 0;

  constructor(context: VolumeContext, table: OpTable, pace: ResyncThrottle, host: VerifyHost) {
    super(context, table, pace, host, OpKind.Verify);
    this.#host = host;
    this.#sealing = new Sealing(context, host);
  }

  /** Starts a verification from block 0. Returns null, or the reason why it cannot start. */
  begin(keep: Side | null, isManual: boolean): string | null {
    const { superblock, init, node, peerNode } = this.context;
    if (this.active || this.#finishing) return "a verification is already running";
    if (!this.#host.verifiable) {
      return `cannot verify, because the replica on ${peerNode} is disconnected or out of sync. ` +
        `Check "bascule volume status ${init.name}"`;
    }
    const repair = keep === "own";
    this.#keep = keep;
    this.#isManual = isManual;
    this.#overflows = this.context.damage.overflows;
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
    // Without a new start of the schedule, a scrub that is due would begin again at once.
    this.context.superblock.update({ verify: null, scrubFrom: this.context.wallClock });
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

  override abandon(): void {
    this.stop();
    this.#keep = null;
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
    const { verify } = context.superblock.value;
    if (verify) {
      context.logEvent("info", "verify-resume", `verification resumed at block ${verify.block}`);
      if (verify.repair) this.#keep = "own";
      this.#startAt(verify.block - verify.block % CHUNK_BLOCKS);
    } else if (context.now >= this.#scheduleAt) {
      this.#scheduleAt = context.now + SCHEDULE_MS;
      const { every, repair } = context.init.verify;
      if (context.wallClock < (nextScrubAt(context) ?? Infinity)) return;
      this.begin(every !== null && repair ? "own" : null, false);
    }
  }

  protected override get limits(): BatchLimits {
    if (this.#healing.size > 0 || this.context.now < this.#restUntil) return RESTING;
    return this.#isManual && !this.pace.hasClients ? super.limits : GENTLE;
  }

  protected hasMoreBlocks(): boolean {
    return this.#cursor < this.context.layout.blocks;
  }

  protected nextBatch(maxBlocks: number): Runs {
    // Only the growth of a volume can leave the cursor within a chunk.
    const first = this.#cursor - this.#cursor % CHUNK_BLOCKS;
    this.#cursor = Math.min(first - first % maxBlocks + maxBlocks, this.context.layout.blocks);
    this.#sealing.reading(first);
    return [first, this.#cursor - first];
  }

  protected unreadable(op: Op, errno: number): void {
    const [{ context }, block] = [this, op.batch[0]!];
    const text = `${context.node} cannot read some of ${op.blocks} blocks, starting at ${block}`;
    context.readFailed(text, { block, errno });
    this.compared(op, new Uint8Array(op.blocks).fill(1));
  }

  protected readsMedium(): boolean {
    return true;
  }

  protected read(op: Op, sums: BlockSums, { wrong }: Doubts): void {
    for (const chunk of wrong) this.#wrong.add(chunk);
    this.sendChecksums(op, sums, true);
  }

  protected compared(op: Op, differs: Uint8Array): void {
    if (!this.isCurrent(op)) return this.end(op);
    const [{ damage, bitmap, now }, first] = [this.context, op.batch[0]!];
    this.done += op.blocks;
    this.pace.done(op.blocks * BLOCK_BYTES, "compared");
    if (this.pace.hasClients) {
      this.#restUntil = now + Math.min(REST.longest, REST.factor * (now - op.startedAt));
    }
    const suspects = [];
    for (let i = 0; i < op.blocks; i += CHUNK_BLOCKS) {
      const isListed = !damage.isEmpty && damage.lists(first + i, first + i + CHUNK_BLOCKS);
      const isWrong = this.#wrong.delete((first + i) / CHUNK_BLOCKS);
      if (isListed || isWrong || differs.subarray(i, i + CHUNK_BLOCKS).includes(1)) {
        suspects.push(first + i);
      }
    }
    if (suspects.length + bitmap.count === 0) this.#sealing.equal(op.batch, op.sums!.crcs);
    else this.#sealing.failed(op.batch);
    for (const block of suspects) this.#healing.add(block);
    this.end(op);
    for (const block of suspects) this.#heal(block);
  }

  #heal(block: number): void {
    const [healing, { superblock, init }] = [this.#healing, this.context];
    const isRequested = this.#keep !== null && (this.#isManual || !init.verify.repair);
    const weight = isRequested ? Weight.Request : Weight.Setting;
    this.#host.healer.examine(block, block + 1, (rulings) => {
      const { verify } = superblock.value;
      if (healing !== this.#healing || !this.active || !verify) return;
      if (rulings === null) return this.stop();
      healing.delete(block);
      const lost = rulings.filter(({ is }) => is === "lost").length;
      const found = rulings.filter(({ is }) => is !== "intact").length;
      const [differing, unread] = [verify.differing + found - lost, (verify.unread ?? 0) + lost];
      if (found > 0) superblock.update({ verify: { ...verify, differing, unread } });
      this.startBatches();
    }, { side: () => this.#keep, weight });
  }

  protected copied(op: Op): void {
    this.end(op);
  }

  protected checkCompletion(): void {
    if (this.active && this.inFlight + this.#healing.size === 0 && !this.hasMoreBlocks()) {
      this.#finish();
    }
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
    this.#healing = new Set();
    this.#wrong.clear();
    this.#sealing.reset();
    this.#savedAt = this.context.now;
    this.context.changed = true;
    this.beginPass(this.context.layout.blocks);
    this.done = block;
    this.startBatches();
  }

  /**
   * Saves the block from which to resume, after the stamps of all earlier blocks are durable.
   */
  #saveProgress(): void {
    const { superblock, bitmapWriter } = this.context;
    this.#savedAt = this.context.now;
    let block = Math.min(this.#cursor, ...this.#healing);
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
    const { superblock, bitmap, bitmapWriter, damage, wallClock, node, peerNode } = this.context;
    const { verify } = superblock.value;
    this.halt();
    this.context.changed = true;
    if (!verify) return;
    const { differing, repair, unread = 0 } = verify;
    if (damage.overflows === this.#overflows) damage.markComplete();
    damage.commit();
    const repaired = differing > 0 && !damage.hasDisputes && bitmap.count === 0;
    this.#finishing = true;
    bitmapWriter.flush(() => {
      this.#finishing = false;
      superblock.update({
        verify: null,
        verified: { at: wallClock, differing, repaired, unread },
      });
      const checked = Math.max(this.#begunIn, superblock.value.audit?.checked ?? 0);
      if (this.#host.verifiable) concludeRepair(this.context);
      if (unread === 0) this.#beginPeriod({ checked });
      this.#sendAudit();
      const mismatched = blocksOf(damage.mismatched);
      const level = unread + mismatched > 0 || differing > 0 && !repaired
        ? "error"
        : repaired
        ? "warning"
        : "info";
      const found = differing === 0
        ? `the replicas on ${node} and ${peerNode} are identical`
        : repaired
        ? `${
          count(differing, "block")
        } differed on ${node} and ${peerNode}, and the repair is complete`
        : `the replicas on ${node} and ${peerNode} differ in ${count(differing, "block")}`;
      const left = unread > 0
        ? `, not counting ${count(unread, "block")} that neither node can read`
        : "";
      const wrong = mismatched > 0
        ? `. The checksums do not match the data of ${count(mismatched, "block")}`
        : "";
      const fix = level === "error" ? '. Run "bascule health", which shows what to do' : "";
      const text = `verification finished: ${found}${left}${wrong}${fix}`;
      this.context.logEvent(level, "verify-done", text, { differing, repair });
    });
  }
}
