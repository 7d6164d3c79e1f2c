/** Computes what a replica stores from a record of an epoch in which it is not Primary. */
import type { VolumeRecord } from "../../protocol/messages.ts";
import type { VolumeContext } from "../context.ts";
import type { Superblock } from "../disk/superblock.ts";
import { adoption } from "./own_writes.ts";

/** Returns the superblock update that a known-chosen record requires, or null if none is needed. */
export function updateFromRecord(
  context: VolumeContext,
  { epoch, mine }: { readonly epoch: number; readonly mine: boolean },
  { generation, upToDate }: VolumeRecord,
): Partial<Superblock> | null {
  const own = context.superblock.value;
  const newer = epoch > own.epoch;
  // Adopt a chosen pending generation now. The next proposal would overwrite it, and no replica
  // would then have the record's generation.
  const chosen = own.pending === generation && upToDate.includes(own.replicaId);
  // The promotion stores an epoch of this node, and would have to wait for an update without effect.
  const endsEpoch = newer && (!mine || own.sole !== null);
  if (!endsEpoch && !chosen && sameList(upToDate, own.upToDate)) return null;
  return {
    upToDate,
    // Store the epoch, because voters that are restored from a backup could grant a past epoch
    // again.
    ...(newer && !mine ? { epoch } : {}),
    // A pending generation other than the record's is kept, because its proposal may still be
    // running. If it is never chosen, it matches no record and is harmless.
    ...(newer ? { sole: null } : {}),
    ...(chosen ? { pending: null, ...adoption(context, generation) } : {}),
  };
}

/** Whether two lists have the same elements in the same order. */
export function sameList(one: readonly string[], other: readonly string[]): boolean {
  return one.length === other.length && one.every((id, index) => id === other[index]);
}
