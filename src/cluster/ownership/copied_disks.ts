/**
 * Detects two nodes that report the same replica ID, which means that one disk is a copy.
 *
 * A replica is bound to its node (`volume/history/replica_identity.ts`). Replicas created by older
 * versions are bound only when they are opened, so a copy made before that looks like the original.
 * The original is the replica that is serving, or the one whose disk was already bound to its node.
 * If that is true of both or neither, an administrator must decide, and no node takes over.
 *
 * @module
 */
import { sameIncarnation } from "../../protocol/ballot.ts";
import type { GroupRecord, NodeIncarnation, ReplicaHealth } from "../../protocol/messages.ts";

/** A node and the reported state of its replicas. */
interface Holder extends NodeIncarnation {
  readonly replicas: Readonly<Record<string, ReplicaHealth>>;
}

/**
 * Returns another node that reports the same replica ID as `holder`, or null if there is none or
 * `holder` has the original. A Diskless replica is ignored, because its node has already stopped
 * using the disk.
 */
export function nodeWithSameReplica(
  volume: string,
  holder: Holder,
  nodes: readonly Holder[],
  record: GroupRecord | null,
): string | null {
  const own = holder.replicas[volume];
  if (own === undefined || own.replicaId === "" || isRecordedOwner(record, holder)) return null;
  const twin = nodes.find(({ node, replicas }) =>
    node !== holder.node && replicas[volume]?.replicaId === own.replicaId &&
    replicas[volume].disk !== "Diskless"
  );
  const isOriginal = own.bound === true && twin?.replicas[volume]?.bound !== true &&
    (twin === undefined || !isRecordedOwner(record, twin));
  return twin === undefined || isOriginal ? null : twin.node;
}

/** Whether the record names this incarnation of a node as the owner. */
export function isRecordedOwner(record: GroupRecord | null, run: NodeIncarnation): boolean {
  return record !== null && sameIncarnation(record.owner, run);
}
