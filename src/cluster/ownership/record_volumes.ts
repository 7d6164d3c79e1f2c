/**
 * Classifies the volumes of a group for a take. The record decides this and not the configuration
 * file, because another node may be serving the group with an older file.
 * - Kept: both the record and the file name the volume. Only a member of its in-sync set may take
 *   the group.
 * - Gained: only the file names the volume, or it has served another group since the record was
 *   written. Every replica must be reachable, as for a group's first record.
 * - Dropped: only the record names the volume. Its owner may be serving under the `sole` mark.
 */
import type { VolumeConfig } from "../../config/types.ts";
import type { VolumeUse } from "../../protocol/group_hints.ts";
import type { GroupRecord } from "../../protocol/messages.ts";
import { gainedVolumeIneligibility } from "./gained_volume.ts";
import type { NodeFacts, OwnershipInput } from "./input.ts";
import { replicaIneligibility } from "./replica_eligibility.ts";

/**
 * Returns the reason why the group's volumes rule out a node, or null. The text is meant to follow
 * the node's name.
 */
export function ineligibilityByVolumes(
  input: OwnershipInput,
  record: GroupRecord,
  facts: NodeFacts,
): string | null {
  for (const volume of input.volumes) {
    const unfit = volumeIneligibility(input, record, volume, facts);
    if (unfit !== null) return unfit;
  }
  return ineligibilityByDroppedVolume(input, record, facts.node);
}

/** Returns the reason why a node's replica cannot become Primary, or null if it can. */
export function volumeIneligibility(
  input: OwnershipInput,
  record: GroupRecord,
  volume: VolumeConfig,
  facts: NodeFacts,
): string | null {
  return isKept(input, record, volume)
    ? replicaIneligibility(input, record, volume, facts)
    : gainedVolumeIneligibility(input, volume, facts.node);
}

/** Whether a record names a volume, and no other group's record does so in a later epoch. */
export function isLatestUse(
  record: GroupRecord,
  volume: string,
  elsewhere: readonly VolumeUse[] = [],
): boolean {
  return Object.hasOwn(record.volumes, volume) &&
    !elsewhere.some((use) => use.volume === volume && use.epoch > record.epoch);
}

/** Whether the record's in-sync set still describes the volume. */
function isKept(input: OwnershipInput, record: GroupRecord, volume: VolumeConfig): boolean {
  if (!isLatestUse(record, volume.name, input.usesElsewhere)) return false;
  // The other group may have dropped it since, and then only the replicas tell of that use.
  return ownerLives(input, record) || volume.replicas.some(({ node }) => {
    const replica = input.nodes.find((facts) => facts.node === node)?.replicas[volume.name];
    return (replica?.epoch ?? 0) <= record.epoch;
  });
}

/**
 * Rules out other nodes while the owner may be the sole owner of volumes that the configuration has
 * dropped. For a kept volume, the in-sync set already does this.
 */
function ineligibilityByDroppedVolume(
  input: OwnershipInput,
  record: GroupRecord,
  node: string,
): string | null {
  const { owner, volumes } = record;
  if (owner === null || owner.node === node || !isSoleByDropped(record, input.volumes)) return null;
  const names = Object.keys(volumes);
  // An owner that runs this node's file has no such volume any more, and so no mark.
  const facts = input.nodes.find((each) => each.node === owner.node);
  if (facts === undefined || facts.alive && facts.phase !== null && facts.sameConfig) return null;
  const { epoch, incarnation } = input.confirmedOff ?? {};
  if (!facts.alive && epoch === record.epoch && incarnation === facts.incarnation) return null;
  return `cannot rule out that ${owner.node} is still running the group without a quorum, as the ` +
    `only node with the data of ${names.join(", ")} (restart the agent on ${owner.node} with ` +
    `the current configuration file, or if it is powered off, run "bascule confirm-off ${owner.node}" ` +
    `on ${node})`;
}

/** Whether the owner may need no lease, because of volumes that the group no longer has. */
export function isSoleByDropped(
  record: GroupRecord,
  kept: readonly { readonly name: string }[],
): boolean {
  return mayBeSole(record) && !kept.some(({ name }) => Object.hasOwn(record.volumes, name));
}

/** Whether the owner may serve under the `sole` mark, which needs no lease. */
export function mayBeSole({ volumes }: GroupRecord): boolean {
  const sets = Object.values(volumes);
  return sets.length > 0 && sets.every(({ upToDate }) => upToDate.length === 1);
}

/** Whether the run that the record names as the owner is heard. */
export function ownerLives({ nodes }: OwnershipInput, { owner }: GroupRecord): boolean {
  return nodes.some(({ alive, node, incarnation }) =>
    alive && node === owner?.node && incarnation === owner.incarnation
  );
}
