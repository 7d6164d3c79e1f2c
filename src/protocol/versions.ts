/**
 * Versions of the cluster protocol: those that an agent supports, and the one that the cluster
 * uses.
 *
 * Each agent lists its supported versions in its heartbeats. The version in use is stored in the
 * cluster's record, and the leader raises it when every configured node supports a newer one. It is
 * never lowered, because an older program may be unable to read newer records. Nodes can therefore
 * be upgraded one at a time, and the new version takes effect after the last upgrade.
 */
import type { ClusterRecord, ProtocolRange } from "./messages.ts";

/**
 * This program does not support the cluster's protocol version. The message includes the remedy.
 */
export class UnfitProgram extends Error {
  override readonly name = "UnfitProgram";
}

/** The versions of the cluster protocol that this program supports. */
export const SUPPORTED_PROTOCOLS: ProtocolRange = { least: 1, newest: 2 };

/** The first protocol version in which a record can mark a group as stopped. */
export const STOPPED_GROUPS_SINCE = 2;

/** Returns the protocol version of a cluster record. Records of version 1 omit the field. */
export function protocolOf(record: ClusterRecord | null): number {
  return record?.protocol ?? 1;
}

/**
 * Returns an error message if the supported range excludes the record's protocol version, and
 * otherwise null.
 */
export function protocolMismatch(
  record: ClusterRecord | null,
  speaks: ProtocolRange,
): string | null {
  const inForce = protocolOf(record);
  if (record === null || (speaks.least <= inForce && inForce <= speaks.newest)) return null;
  const spoken = speaks.least === speaks.newest
    ? `version ${speaks.newest}`
    : `versions ${speaks.least} to ${speaks.newest}`;
  return `the cluster uses version ${inForce} of the cluster protocol, but this version of ` +
    `bascule supports ${spoken}. ` +
    (inForce > speaks.newest
      ? "Reinstall the newer version of bascule"
      : "Install an intermediate version of bascule on every node first");
}
