/** Recovers the state that the previous agent process left on disk, before serving requests. */

import { crc32 } from "node:zlib";
import type { VolumeContext } from "../context.ts";
import type { Metadata } from "../disk/format.ts";
import { EXTENT_BLOCKS } from "../disk/layout.ts";
import type { Superblock } from "../disk/superblock.ts";
import { changeFound, noteChange } from "../history/outside_change.ts";
import type { ActivityLog } from "../requests/activity_log.ts";
import { zeroVacated } from "../size/growth.ts";

/**
 * Queues the recovery as the volume's first tasks. The extents in the activity log are marked
 * dirty, and then the log is emptied. If the disk may have lost its cache, the replica gets a new
 * storage incarnation.
 */
export function openReplica(context: VolumeContext, log: ActivityLog, metadata: Metadata): void {
  const { init, bitmap, layout, superblock, hasPeer } = context;
  const found = metadata.superblock;
  const rebooted = found.bootId !== init.bootId;
  const lossy = init.volatileCache && (init.cacheLost === true || !found.clean && rebooted);
  const storage = lossy ? { storage: init.freshStorage, unclean: true } : {};
  // Snapshots depend on the unchanged parts of the disk, so they are void if those may differ.
  // A lost cache cannot affect those parts, which were flushed before the snapshot was recorded.
  const isTracked = context.io.layer !== undefined && init.changed === undefined;
  const store = isTracked ? found.store : undefined;
  // Only the layer can remove the mark. It must not block the group when a store is added again.
  const rollback = context.io.layer && found.rollback;
  // Without the layer, this list would outlast a discard of the data that it describes.
  const copied = context.io.layer && found.copied;
  // Do this even without a peer, because the previous peer may be configured again later.
  for (const extent of metadata.logExtents) {
    const first = extent * EXTENT_BLOCKS;
    bitmap.set(first, Math.min(EXTENT_BLOCKS, layout.blocks - first));
  }
  if (hasPeer && found.untracked === true) bitmap.fill();
  if (init.changed !== undefined) bitmap.fill();
  const { scrubFrom = context.wallClock } = found;
  const term = reviewSeals(context, found);
  if (init.unreadablePages) {
    const text = `${init.node} cannot read ${init.unreadablePages} of its pages of metadata`;
    context.readFailed(text);
  }
  if (metadata.damage.length > 0) {
    const text = `part of the metadata on ${init.node} is damaged. The affected blocks are ` +
      "treated as out of sync";
    context.logEvent("warning", "metadata-damage", text, { damage: metadata.damage.join("; ") });
  }
  context.tasks.add((done) => zeroVacated(context, done));
  context.tasks.add((done) => {
    context.bitmapWriter.flush(() => {
      const untracked = !hasPeer && found.untracked === true;
      const { bootId, node, watch, bound } = init;
      const { logFrom } = log;
      const begun = { clean: false, bootId, node, watch, bound, store, logFrom, untracked };
      const kept = { rollback, copied, scrubFrom, term };
      superblock.update(
        { ...begun, ...storage, ...changeFound(context), ...kept, growing: undefined },
        () => {
          const doubt = init.isPlausible ? `. ${init.changed}, so all blocks will be compared` : "";
          context.logEvent("info", "open", `opened the replica on ${node}${doubt}`, {
            clean: found.clean,
            rebooted,
            dirtyBlocks: bitmap.count,
            logExtents: metadata.logExtents.length,
          });
          noteChange(context);
          context.opened = true;
          context.changed = true;
          if (metadata.damage.length > 0) log.rewrite(done);
          else done();
        },
      );
    });
  });
}

/** Drops the seals if the disk may have been written without their removal. Returns the term. */
function reviewSeals(context: VolumeContext, found: Superblock): number {
  const { init, bitmap: { stamps }, layout, hasPeer, io } = context;
  const isBypassed = found.scrubFrom === undefined || found.untracked || init.changed !== undefined;
  if (isBypassed || !hasPeer || io.seals?.isNew !== false) {
    for (let extent = 0; extent < layout.extents && stamps.count > 0; extent++) stamps.drop(extent);
  }
  return stamps.term ||= crc32(init.freshStorage) || 1;
}
