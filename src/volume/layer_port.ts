/** Implements the interface through which the snapshot layer accesses a volume. */
import type { VolumeContext } from "./context.ts";
import type { LayerPort } from "./layer_types.ts";
import type { ReportedParts } from "./report.ts";
import { blockSpan } from "./disk/damage_list.ts";
import { BLOCK_BYTES } from "./disk/layout.ts";
import { CHUNK_BLOCKS, EXTENT_CHUNKS } from "./disk/seals.ts";
import { recordMismatch } from "./history/differences.ts";

/** Returns the view of the volume that consists of these parts. */
export function layerPort(context: VolumeContext, parts: ReportedParts): LayerPort {
  const { source, target, writes, upkeep } = parts;
  const { superblock, damage } = context;
  return {
    isOpen: () => context.opened,
    willReport: () => context.changed,
    hasFailed: () => context.failure !== null,
    isServing: () => context.serving && !context.draining,
    isInconsistent: () => superblock.value.inconsistent || superblock.durable.inconsistent,
    wall: () => context.wallClock,
    size: () => context.layout.size,
    obstacle() {
      if (writes.full) return "the disk is full";
      if (writes.partial.isBusy) return "an unreadable block is being repaired";
      const { growing, vacated } = superblock.durable;
      const grows = context.lock.isMoving || growing !== undefined || vacated !== undefined;
      return grows ? "the volume is being resized" : null;
    },
    mirroredSession: () => source.isPeerInSync ? source.session : 0,
    followedSession: () => target.followedSession,
    token: () => superblock.value.store,
    setToken: (store, done) => superblock.update({ store }, done),
    rollback: () => superblock.value.rollback,
    setRollback: (rollback, done) => superblock.update({ rollback }, done),
    history: () => superblock.value,
    setCopied: (copied, done) => superblock.update({ copied }, done),
    damageIn(offset, length) {
      const span = blockSpan(offset, length);
      if (!damage.lists(...span)) return null;
      if (damage.isVoid(...span)) return "void";
      return damage.isMismatched(...span) ? "mismatched" : "listed";
    },
    ...sealPort(context, parts),
    readFailed(chunk) {
      const offset = chunk * CHUNK_BLOCKS * BLOCK_BYTES;
      const text = `${context.node} cannot read the data of a snapshot at offset ${offset}`;
      context.readFailed(text, { offset });
    },
    heal: (chunk, done) => upkeep.heal(chunk * CHUNK_BLOCKS, done),
    peerLends: () => source.streaming || target.followedSession !== 0,
    flush: (done) => context.flushDisk(done),
    note: (level, rule, text, known) => context.logEvent(level, rule, text, known),
  };
}

function sealPort(
  context: VolumeContext,
  { source, target, upkeep }: ReportedParts,
): Pick<
  LayerPort,
  "sealOf" | "stampOf" | "check" | "upholdSeal" | "cut" | "preservedWrong"
> {
  const { seals, damage, bitmap: { stamps } } = context;
  const record = (chunk: number, skipped?: number) => {
    if (!context.isUsable) return;
    // The list of a connected Secondary is a copy, whose entries no write or order would remove.
    if (target.followedSession !== 0) context.countErrors("corruptBlocks");
    else recordMismatch(context, chunk, skipped);
    damage.commit();
  };
  const confirmed = (chunk: number) => stamps.ofUnwritten(Math.floor(chunk / EXTENT_CHUNKS));
  const stampFor = (chunk: number) =>
    confirmed(chunk) || stamps.of(Math.floor(chunk / EXTENT_CHUNKS));
  return {
    sealOf: (chunk) => confirmed(chunk) ? "confirmed" : stampFor(chunk) ? "unconfirmed" : null,
    stampOf: stampFor,
    check(chunk, crcs, done) {
      const runs = [chunk * CHUNK_BLOCKS, crcs.length];
      seals.check(runs, crcs, ({ wrong }) => done(wrong.length > 0), () => stampFor(chunk));
    },
    upholdSeal(chunk) {
      const isConfirmed = confirmed(chunk) !== 0;
      if (isConfirmed) record(chunk);
      else stamps.dropUnconfirmed(chunk * CHUNK_BLOCKS);
      return isConfirmed;
    },
    cut: () => stamps.forgetBroken(),
    preservedWrong(chunk, written) {
      // The write has broken the seal, so only a comparison can find what remains of the damage.
      if (!source.isPeerInSync && target.followedSession === 0) return record(chunk, written);
      context.countErrors("corruptBlocks");
      upkeep.heal(chunk * CHUNK_BLOCKS);
    },
  };
}
