/** Computes what a replica stores from a record of an epoch in which it is not Primary. */
import type { VolumeRecord } from "../../protocol/messages.ts";
import type { VolumeContext } from "../context.ts";
import type { Superblock } from "../disk/superblock.ts";
import { adoption } from "./own_writes.ts";

/** The change of the superblock by a known-chosen record; null: it holds all of it already. */
export function learned(
  context: VolumeContext,
  { epoch, mine }: { readonly epoch: number; readonly mine: boolean },
  { generation, upToDate }: VolumeRecord,
): Partial<Superblock> | null {
  const own = context.superblock.value;
  const newer = epoch > own.epoch;
  // Before another is minted: the superblock has room for one, and the record would name nobody.
  const chosen = own.pending === generation && upToDate.includes(own.replicaId);
  if (!newer && !chosen && sameList(upToDate, own.upToDate)) return null;
  return {
    upToDate,
    // Voters that are restored from a backup would let it be taken in an epoch that has passed.
    ...(newer && !mine ? { epoch } : {}),
    // A pending generation that differs stays: its proposal may be under way, and one that was
    // not chosen equals no record, so nobody is misled by it.
    ...(newer ? { sole: null } : {}),
    ...(chosen ? { pending: null, ...adoption(context, generation) } : {}),
  };
}

/** Whether both hold the same, in the same order. */
export function sameList(one: readonly string[], other: readonly string[]): boolean {
  return one.length === other.length && one.every((id, index) => id === other[index]);
}
