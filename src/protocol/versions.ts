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

/** This program does not speak what the cluster speaks; the message says the mend. */
export class UnfitProgram extends Error {
  override readonly name = "UnfitProgram";
}

/** What this program speaks. */
export const SUPPORTED_PROTOCOLS: ProtocolRange = { least: 1, newest: 2 };

/**
 * The version whose records can say that a group is stopped. It brings nothing else, so the first stop raises it and
 * not the leader: until then a node can go back to an older program.
 */
export const WITH_STOPS = 2;

/** The version of a record: those of the first version do not say it. */
export function protocolOf(record: ClusterRecord | null): number {
  return record?.protocol ?? 1;
}

/**
 * The error for a program that is too old, or too new, for a cluster whose record this voter has
 * accepted; null: it fits.
 */
export function unfitFor(record: ClusterRecord | null, speaks: ProtocolRange): string | null {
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
