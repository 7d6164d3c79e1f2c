/** Implements the interface through which the snapshot layer accesses a volume. */
import type { VolumeContext } from "./context.ts";
import type { LayerPort } from "./layer_types.ts";
import type { ReportedParts } from "./report.ts";
import { blockSpan } from "./disk/damage_list.ts";
import { BLOCK_BYTES } from "./disk/layout.ts";
import { CHUNK_BLOCKS, EXTENT_CHUNKS } from "./disk/seals.ts";

/** Returns the view of the volume that consists of these parts. */
export function layerPort(
  context: VolumeContext,
  { source, target, writes, upkeep }: ReportedParts,
): LayerPort {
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
      return !damage.lists(...span) ? null : damage.isVoid(...span) ? "void" : "listed";
    },
    isSealed: (chunk) => context.bitmap.stamps.of(Math.floor(chunk / EXTENT_CHUNKS)) !== 0,
    sealOf: (chunk, done) => context.seals.sumOf(chunk, done),
    readFailed(chunk) {
      const offset = chunk * CHUNK_BLOCKS * BLOCK_BYTES;
      const text = `${context.node} cannot read the data of a snapshot at offset ${offset}`;
      context.readFailed(text, { offset });
    },
    heal: (chunk, done) => upkeep.heal(chunk * CHUNK_BLOCKS, done),
    peerLends: () => context.peerHeals && (source.streaming || target.followedSession !== 0),
    flush: (done) => context.flushDisk(done),
    note: (level, rule, text, known) => context.logEvent(level, rule, text, known),
  };
}
