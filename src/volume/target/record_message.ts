/** Stores what the Primary tells the Secondary in RECORD. */
import type { ControlMessage } from "../../wire/link_frames.ts";
import type { VolumeContext } from "../context.ts";
import { learnAudit, learnResult } from "../history/differences.ts";
import { sameList } from "../history/record_update.ts";

/** Returns whether this replica is a member that has lost no writes. */
export function learnRecord(
  context: VolumeContext,
  { upToDate, mark: told = 0, audit, verified }: Extract<ControlMessage, { type: "RECORD" }>,
): boolean {
  learnAudit(context, audit);
  learnResult(context, verified);
  const { superblock, replicaId } = context;
  const own = superblock.value;
  // The choice of this replica does not apply to differences that arise while the peer serves.
  if (own.verify?.repair) superblock.update({ verify: { ...own.verify, repair: false } });
  // Never lower the mark. The Primary sends its durable one, which may lag behind a mark that it
  // has just adopted from this replica.
  const mark = Math.max(told, own.mark ?? 0);
  if (!sameList(upToDate, own.upToDate) || mark !== own.mark) {
    superblock.update({ upToDate, mark });
  }
  context.changed = true;
  return upToDate.includes(replicaId) && !superblock.value.unclean;
}
