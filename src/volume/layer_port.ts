/** Implements the interface through which the snapshot layer accesses a volume. */
import type { VolumeContext } from "./context.ts";
import type { LayerPort } from "./layer_types.ts";
import type { ReportedParts } from "./report.ts";

/** Returns the view of the volume that consists of these parts. */
export function layerPort(
  context: VolumeContext,
  { source, target, writes }: ReportedParts,
): LayerPort {
  const { superblock } = context;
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
    flush: (done) => context.flushDisk(done),
    note: (level, rule, text, known) => context.logEvent(level, rule, text, known),
  };
}
