/**
 * Checks whether a replica may become Primary. The in-sync set must list it, and it must still hold
 * the data that the set refers to.
 */
import type { GroupRecord, ReplicaHealth } from "../../protocol/messages.ts";
import type { VolumeConfig } from "../../config/types.ts";
import { nodeWithSameReplica } from "./copied_disks.ts";
import type { NodeFacts, OwnershipInput } from "./input.ts";

/**
 * Returns the reason why a node's replica cannot become Primary, or null if it can. The text is
 * meant to follow the node's name. The record must name the volume (see `record_volumes.ts`).
 *
 * A member is identified by the replica ID and generation in its superblock and never by the node's
 * name, so a blank disk or a restored snapshot does not pass as a member.
 */
export function replicaIneligibility(
  input: OwnershipInput,
  record: GroupRecord,
  volume: VolumeConfig,
  facts: NodeFacts,
): string | null {
  const { name } = volume;
  const replica = facts.replicas[name];
  if (replica === undefined) return `has not opened its replica of volume ${name}`;
  if (replica.replicaId === "") return `has no replica of volume ${name}`;
  const twin = nodeWithSameReplica(name, facts, input.nodes, record);
  if (twin !== null) {
    return `has the same replica ID for volume ${name} as ${twin} (one disk is a copy)`;
  }
  const members = record.volumes[name]!;
  if (!members.upToDate.includes(replica.replicaId)) {
    return `has no up-to-date replica of volume ${name}`;
  }
  if (replica.generation !== members.generation) {
    return `has a different data generation of volume ${name}`;
  }
  if (replica.epoch > record.epoch) {
    return `has a replica of volume ${name} that is newer (epoch ${replica.epoch}) than the ` +
      "known cluster state (if this persists, most voters were restored from a backup)";
  }
  if (replica.changed !== undefined) {
    return `has a disk for volume ${name} that was changed outside bascule`;
  }
  if (replica.disk === "Inconsistent") {
    return `has an Inconsistent replica of volume ${name} (unfinished resync)`;
  }
  if (replica.disk === "Diskless") return `has no working disk for volume ${name}`;
  const others = members.upToDate.filter((id) => id !== replica.replicaId)
    .map((id) => reachableReplica(input.nodes, name, id));
  const newer = others.find((other) => other !== null && isOldCopyOf(replica, other.replica));
  if (newer) return `has an old copy of volume ${name} (${newer.node} has newer data)`;
  if (!replica.unclean || members.upToDate.length === 1) return null;
  if (volume.afterPowerLoss === "go" && input.initdeadPassed) return null;
  const isAsGood = others.every((other) =>
    other !== null && (other.replica.unclean || isOldCopyOf(other.replica, replica))
  );
  return isAsGood
    ? null
    : `had a power or disk failure and may be missing the last writes to volume ${name}`;
}

/**
 * Whether `replica` was restored from a snapshot or backup, and so lacks writes that `other` has. A
 * difference of one mark is tolerated, because it may have been in transit when the last session
 * ended.
 */
export function isOldCopyOf(replica: ReplicaHealth, other: ReplicaHealth): boolean {
  if (replica.mark === undefined || other.mark === undefined) return false;
  return replica.generation === other.generation && other.mark - replica.mark > 1;
}

/** Finds the reachable node that reports this replica ID, together with the replica's state. */
export function reachableReplica(
  nodes: readonly NodeFacts[],
  volume: string,
  replicaId: string,
): { readonly node: string; readonly replica: ReplicaHealth } | null {
  for (const { node, alive, replicas } of nodes) {
    const replica = replicas[volume];
    if (alive && replica?.replicaId === replicaId) return { node, replica };
  }
  return null;
}
