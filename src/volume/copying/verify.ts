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
import type { Pace } from "../pace.ts";
import { type Op, OpKind, OpState, type OpTable } from "../requests/operations.ts";
import { BlockWalk, pick, type WalkHost } from "./block_walk.ts";

/** How often it is noted how far it is, milliseconds. */
const NOTED_EVERY = 10_000;

/** What a verify needs of the link. */
export interface VerifyHost extends WalkHost {
  /** The peer is a connected member that nothing is copied to. */
  readonly verifiable: boolean;
  /** Copies what is dirty to the peer. */
  repair(): void;
  /** Sends the audit to the peer, together with the record. */
  recordChanged(): void;
  /** Reads a range, with the peer's help, and writes back what was unreadable. */
  refresh(offset: number, length: number): void;
}

/** Compares all blocks with the peer's: one walk over the disk at a time. */
export class Verify extends BlockWalk {
  readonly #host: VerifyHost;
  /** Next block to look at. */
  #cursor = 0;
  #notedAt = 0;
  /** What differs is being made durable, and the result. */
  #finishing = false;
  /** The replica could not read some blocks: they are dirty, and the resync of them is due. */
  #unread = false;
  /** The period in which this verification began, or 0 if an earlier agent began it. */
  #begunIn = 0;

  /** Of one volume. */
  constructor(context: VolumeContext, table: OpTable, pace: Pace, host: VerifyHost) {
    super(context, table, pace, host, OpKind.Verify);
    this.#host = host;
  }

  /** Begins anew. Gives why it cannot, or null. */
  begin(repair: boolean): string | null {
    const { superblock, init, node, peerNode } = this.context;
    if (this.active || this.#finishing) return "a verification is already running";
    if (!this.#host.verifiable) {
      return `cannot verify, because the replica on ${peerNode} is disconnected or out of sync. ` +
        `Check "bascule volume status ${init.name}"`;
    }
    superblock.update({ verify: { block: 0, differing: 0, repair } });
    const text = `verification started: comparing all blocks on ${node} and ${peerNode}`;
    this.context.note("info", "verify-begin", text, { repair });
    this.#go(0);
    this.#beginPeriod({});
    this.#begunIn = superblock.value.audit?.period ?? 0;
    return null;
  }

  /** Ends it. Gives why it cannot, or null. */
  cancel(): string | null {
    if ((this.context.superblock.value.verify ?? null) === null) {
      return "no verification is running";
    }
    this.stop();
    this.context.superblock.update({ verify: null });
    this.context.note("info", "verify-end", "an operator cancelled the verification");
    this.context.changed = true;
    return null;
  }

  /** The session is lost, or the role: it goes on from here later. */
  stop(): void {
    if (!this.active) return;
    this.#note();
    this.halt();
    this.context.changed = true;
  }

  /** UNREADABLE: the replica cannot read some blocks of a batch. DIFFERS names them all. */
  unreadableThere(seq: number): void {
    if (this.table.bySeq(seq)?.kind === OpKind.Verify) this.#unread = true;
  }

  override abandon(): void {
    this.stop();
    super.abandon();
  }

  /** Time passed: goes on where it was interrupted, begins when it is due. */
  override tick(): void {
    const { context } = this;
    if (this.#finishing || context.role !== "Primary" || context.failure !== null) return;
    if (this.active) {
      if (context.now - this.#notedAt >= NOTED_EVERY) this.#note();
      super.tick();
      return;
    }
    if (!this.#host.verifiable) return;
    if (this.#unread && this.underWay === 0) {
      // It was stopped in the middle. After a lost session the meeting has seen to it.
      this.#unread = false;
      if (context.bitmap.count > 0) return this.#host.repair();
    }
    const { verify, verified, primarySince } = context.superblock.value;
    if (verify) {
      context.note("info", "verify-resume", `verification resumed at block ${verify.block}`);
      this.#go(verify.block);
    } else if (context.init.verify.every !== null) {
      const last = verified?.at ?? primarySince ?? 0;
      if (context.wall - last >= context.init.verify.every) this.begin(context.init.verify.repair);
    }
  }

  protected more(): boolean {
    return this.#cursor < this.context.layout.blocks;
  }

  protected next(most: number): Runs {
    const first = this.#cursor;
    this.#cursor = Math.min(first + most, this.context.layout.blocks);
    return [first, this.#cursor - first];
  }

  /** The replica may hold what cannot be read here: it is fetched and written back. */
  protected unreadable(op: Op, errno: number): void {
    const text = `${this.context.node} cannot read ${op.blocks} blocks starting at block ` +
      `${op.whole[0]}, so they were not verified`;
    this.context.note("error", "read-error", text, { block: op.whole[0]!, errno });
    const { superblock } = this.context;
    const { verify } = superblock.value;
    if (verify) {
      const unread = (verify.unread ?? 0) + op.blocks;
      superblock.update({ verify: { ...verify, unread } });
    }
    this.done += op.blocks;
    const { offset, length } = op;
    this.end(op);
    this.#host.refresh(offset, length);
    this.pump();
  }

  protected read(op: Op, sums: BlockSums): void {
    this.ask(op, sums, true);
  }

  protected compared(op: Op, differs: Uint8Array, equal: number): void {
    const { superblock, bitmap } = this.context;
    const { verify } = superblock.value;
    this.done += op.blocks;
    this.pace.done(op.blocks * BLOCK_BYTES);
    if (equal < op.blocks && verify) {
      const runs = pick(op.runs, differs);
      for (let i = 0; i < runs.length; i += 2) bitmap.set(runs[i]!, runs[i + 1]!);
      const differing = verify.differing + blocksOf(runs);
      const audit = withDifference(superblock.value.audit);
      const isNews = audit !== superblock.value.audit;
      superblock.update({ verify: { ...verify, differing }, audit });
      // Without its dirty blocks, the difference would count as repaired after a crash.
      if (isNews) this.context.bitmapWriter.flush(() => this.#tell());
      this.context.changed = true;
      if (verify.differing === 0) {
        const { node, peerNode } = this.context;
        const text = `verification found that block ${runs[0]} differs on ${node} and ${peerNode}`;
        this.context.note("error", "verify-differs", text);
      }
    }
    this.end(op);
  }

  protected copied(op: Op): void {
    this.end(op);
  }

  protected settle(): void {
    if (this.active && this.underWay === 0 && !this.more()) this.#finish();
  }

  /** Only snapshots and their copies need to be related to a verification that finds nothing. */
  #beginPeriod(change: Partial<Audit>): void {
    const { superblock, io } = this.context;
    if (io.layer === undefined || !this.#host.verifiable) return;
    superblock.update({ audit: nextPeriod(superblock.value.audit, change) });
    this.#tell();
  }

  #tell(): void {
    if (this.#host.verifiable) this.#host.recordChanged();
  }

  #go(block: number): void {
    this.#cursor = block;
    this.#notedAt = this.context.now;
    this.context.changed = true;
    this.go(this.context.layout.blocks);
    this.done = block;
    this.pump();
  }

  /** All blocks below what is noted have been compared, and what differed is dirty, durably. */
  #note(): void {
    const { superblock, bitmapWriter } = this.context;
    this.#notedAt = this.context.now;
    let block = this.#cursor;
    for (const op of this.table.ops) {
      if (op.kind === OpKind.Verify && op.state !== OpState.Free) {
        block = Math.min(block, op.whole[0] ?? block);
      }
    }
    bitmapWriter.flush(() => {
      const { verify } = superblock.value;
      if (verify) superblock.update({ verify: { ...verify, block } });
    });
  }

  #finish(): void {
    const { superblock, bitmap, bitmapWriter, wall, node, peerNode } = this.context;
    const { verify } = superblock.value;
    this.halt();
    this.context.changed = true;
    if (!verify) return;
    const { differing, repair, unread = 0 } = verify;
    const copying = (repair || this.#unread) && bitmap.count > 0;
    this.#unread = false;
    this.#finishing = true;
    bitmapWriter.flush(() => {
      this.#finishing = false;
      superblock.update({
        verify: null,
        verified: { at: wall, differing, repaired: copying && differing > 0, unread },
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
      this.context.note(level, "verify-done", text, { differing, repair });
      if (copying && this.#host.verifiable) this.#host.repair();
    });
  }
}
