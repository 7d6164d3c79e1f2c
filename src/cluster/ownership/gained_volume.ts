/**
 * Determines which node holds the data of a volume that no record names: a volume of a new group,
 * or one that was added to a group.
 */
import type { Promotion } from "../../protocol/failure.ts";
import { SEE_HEALTH } from "../../protocol/wording.ts";
import type { VolumeConfig } from "../../config/types.ts";
import type { ReplicaHealth } from "../../protocol/messages.ts";
import { nodeWithSameReplica } from "./copied_disks.ts";
import type { OwnershipInput } from "./input.ts";

/**
 * Either a predicate for the nodes whose replica may be the first member of the in-sync set, or a
 * conflict that an administrator must resolve.
 */
export type Holders =
  | { readonly holds: (node: string) => boolean }
  | {
    readonly conflict: string;
    readonly promotion: Promotion;
    readonly known?: Readonly<Record<string, string>>;
  };

/**
 * Returns the reason why a node cannot serve a volume that was added to the group, or null if it
 * can. The text is meant to follow the node's name.
 */
export function gainedVolumeIneligibility(
  input: OwnershipInput,
  volume: VolumeConfig,
  node: string,
): string | null {
  const waits = (why: string) =>
    `is waiting for volume ${volume.name}, which is new in the group (${why})`;
  // Under its different configuration, a node may serve the volume for another group, or take this
  // group without the volume.
  const other = input.nodes.find(({ node, alive, sameConfig }) =>
    alive && !sameConfig && volume.replicas.some((replica) => replica.node === node)
  );
  if (other !== undefined) return waits(`${other.node} has a different configuration`);
  const missing = missingReplica(input, volume);
  if (missing !== null) return waits(missing);
  const found = holdersOf(input, volume);
  if ("conflict" in found) return waits(found.conflict);
  return found.holds(node) ? null : `does not have the data of volume ${volume.name}`;
}

/**
 * Returns a message about the first replica whose contents are unknown, or null if all have
 * reported.
 */
export function missingReplica(input: OwnershipInput, volume: VolumeConfig): string | null {
  for (const { node } of volume.replicas) {
    const facts = input.nodes.find((each) => each.node === node);
    if (!facts?.alive || facts.phase === null) {
      return `Waiting for ${node}, which is unreachable and may have the data of volume ` +
        `${volume.name}`;
    }
    const replica = facts.replicas[volume.name];
    if (replica === undefined) {
      return `${node} has not opened its replica of volume ${volume.name}. If the replica does ` +
        `not exist yet, run "bascule volume create ${volume.name}" on ${node}`;
    }
    if (replica.replicaId === "") {
      return `The replica of volume ${volume.name} on ${node} has no metadata. Run "bascule ` +
        `volume create ${volume.name}" on ${node}`;
    }
    const twin = nodeWithSameReplica(volume.name, facts, input.nodes, null);
    if (twin !== null) {
      return `${node} and ${twin} have the same replica ID for volume ${volume.name}, so one ` +
        "disk is a copy of the other";
    }
  }
  return null;
}

/**
 * Determines which nodes have the volume's data. A replica with data has priority over blank ones.
 * The caller must have checked that no replica is missing.
 */
export function holdersOf(input: OwnershipInput, volume: VolumeConfig): Holders {
  const { name } = volume;
  const { carriers, halves } = replicasWithData(input, volume);
  if (carriers.size === 0 && halves.length > 0) {
    const conflict =
      `Every replica of volume ${name} that contains data is outdated, partly synchronized, ` +
      `changed outside bascule or failed (${halves.join(", ")}). Repair one replica. ${SEE_HEALTH}`;
    return { conflict, promotion: { volume: name, unusable: true } };
  }
  if (carriers.size === 0) return { holds: () => true };
  const generations = new Set(carriers.values().map(({ generation }) => generation));
  // A disk that failed just after a resync still claims the lead that it had before.
  const leaders = [...carriers.values()].filter((each) => each.aheadOf && completeness(each) > 0);
  if (generations.size > 1 || leaders.length > 1) {
    const nodes = [...carriers.keys()].join(" and ");
    const conflict =
      `The replicas of volume ${name} on ${nodes} contain different data. ${SEE_HEALTH}`;
    const known = [...carriers].map(([node, { generation }]) => [node, generation]);
    return { conflict, known: Object.fromEntries(known), promotion: { volume: name } };
  }
  const best = Math.max(...[...carriers.values()].map(completeness));
  return { holds: (node) => carriers.has(node) && completeness(carriers.get(node)!) === best };
}

/** Orders replicas of one generation, of which none is ahead of another. */
function completeness({ disk }: ReplicaHealth): number {
  return disk === "UpToDate" ? 2 : disk === "Consistent" ? 1 : 0;
}

/**
 * Returns the replicas with usable data, by node, and separately the nodes whose replica is partly
 * synchronized, Diskless or outdated.
 */
function replicasWithData(
  input: OwnershipInput,
  volume: VolumeConfig,
): { readonly carriers: ReadonlyMap<string, ReplicaHealth>; readonly halves: readonly string[] } {
  const carriers = new Map<string, ReplicaHealth>();
  const halves: string[] = [];
  const all = volume.replicas.map(({ node }) => ({
    node,
    replica: input.nodes.find((each) => each.node === node)!.replicas[volume.name]!,
  }));
  for (const { node, replica } of all) {
    const others = all.filter((other) => other.node !== node).map((other) => other.replica);
    // An Outdated replica may only have missed the record of its join. Nothing but the other replica
    // of its generation can show that.
    const isUnconfirmed = replica.disk === "Outdated" &&
      !others.some(({ generation }) => generation === replica.generation);
    const isBehind = others.some((other) => isAhead(other, replica));
    if (replica.disk === "Diskless" || isBehind) halves.push(node);
    else if (replica.blank === "no") {
      if (replica.disk === "Inconsistent" || isUnconfirmed) halves.push(node);
      else carriers.set(node, replica);
    }
  }
  return { carriers, halves };
}

/**
 * Whether a replica went on while the other one was absent. This holds also if its disk has failed
 * since then, because the other replica still lacks those writes.
 *
 * A replica whose join was never recorded bears the same generation without its later writes, and may
 * even consider itself UpToDate. The replica that keeps dirty bits for it is the one that continued.
 */
function isAhead(replica: ReplicaHealth, other: ReplicaHealth): boolean {
  if (replica.generation !== other.generation) {
    return replica.epoch >= other.epoch && (replica.aheadOf?.includes(other.generation) ?? false);
  }
  // While no group used the volume, the service may have run directly on that disk.
  if (replica.changed !== undefined) return true;
  if (!claimsLead(replica)) return false;
  if (!claimsLead(other)) return true;
  // A replica that served in place of a failed disk names no earlier generation. Its lead began after
  // that of the replica from which it got the generation.
  const isStandIn = ({ aheadOf }: ReplicaHealth) => aheadOf?.length === 0;
  return replica.disk === "Diskless" && isStandIn(replica) && !isStandIn(other);
}

function claimsLead({ aheadOf, disk, blank }: ReplicaHealth): boolean {
  return aheadOf !== undefined && disk !== "Outdated" && blank === "no";
}
