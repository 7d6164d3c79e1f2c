/** Checks the superblock against the cluster state to decide whether a replica may be promoted. */

import type { VolumeContext } from "../context.ts";
import type { ReplicaCommand } from "../types.ts";
import type { Superblock } from "../disk/superblock.ts";

/** The command to become Primary. */
export type Promote = Extract<ReplicaCommand, { type: "promote" }>;

/**
 * Updates a promotion with the newest record of its epoch. A group starts its resources one after
 * the other, so the record may have changed since the group was taken.
 */
export function withNewestRecord({ ownRecord }: VolumeContext, command: Promote): Promote {
  if (ownRecord?.epoch !== command.epoch || ownRecord.version <= command.version) return command;
  return { ...command, version: ownRecord.version, record: ownRecord.record };
}

/** Returns the reason why this replica must not be promoted, or null. */
export function promotionError(context: VolumeContext, command: Promote): string | null {
  const { superblock, replicaId, init } = context;
  const own = superblock.value;
  const { record } = command;
  if (!record.upToDate.includes(replicaId)) return "its replica is out of sync";
  if (own.inconsistent) return "its replica is Inconsistent, because a resync has not finished";
  if (own.changed !== undefined) return `its disk was used outside bascule: ${own.changed}`;
  if (record.generation !== own.generations.current && record.generation !== own.pending) {
    return "its replica does not hold the data generation that the cluster state requires";
  }
  if (command.epoch > own.epoch) {
    return command.lineage === null ? "it has not read the cluster state from a quorum yet" : null;
  }
  const resumes = command.epoch === own.epoch && own.sole?.epoch === command.epoch &&
    (own.sole.bootId === init.bootId || init.soleBoot);
  if (resumes) return null;
  const isOwnEpoch = command.epoch === own.epoch && context.ownRecord?.epoch === own.epoch;
  if (isOwnEpoch && record.generation === context.rejoinsWith) return null;
  return `epoch ${command.epoch} is outdated, because its replica has reached epoch ${own.epoch}`;
}

/**
 * The lineage after the promotion. An epoch that is resumed under the `sole` mark keeps its stored
 * lineage, because the command is then not based on a record and would miss an earlier forced
 * promotion.
 */
export function lineageAfter({ superblock }: VolumeContext, { epoch, lineage }: Promote): string {
  const own = superblock.value;
  return own.sole?.epoch === epoch ? own.lineage : lineage ?? own.lineage;
}

/**
 * The lineage and the continuity of the new epoch. Attached clients outlive a Primary, and a
 * different continuity tells them that the data may no longer be what they have written or cached.
 */
export function historyAfter(
  context: VolumeContext,
  command: Promote,
): Pick<Superblock, "lineage" | "continuity"> {
  const own = context.superblock.value;
  const lineage = lineageAfter(context, command);
  if (!command.shared) return { lineage, continuity: undefined };
  const kept = own.unclean || lineage !== own.lineage ? undefined : own.continuity;
  return { lineage, continuity: kept ?? `${context.init.freshStorage}-${command.epoch}` };
}
