/** Who holds the data of a volume that no record names: that of a new group, or one that a group has gained. */
import type { VolumeConfig } from "../../config/types.ts";
import type { ReplicaHealth } from "../protocol/messages.ts";
import { twinOf } from "./copies.ts";
import type { OwnershipInput } from "./input.ts";

/** Whether a node's replica may be the first member; or why a person has to choose. */
export type Holders =
  | { readonly holds: (node: string) => boolean }
  | { readonly conflict: string; readonly known?: Readonly<Record<string, string>> };

/** What keeps a node from taking a volume that its group has gained, as the end of a sentence about it; null: nothing. */
export function gainedVolumeFitness(
  input: OwnershipInput,
  volume: VolumeConfig,
  node: string,
): string | null {
  const waits = (why: string) => `waits for ${volume.name}, which is new in the group (${why})`;
  // By its file it may serve the volume for another group, or take this one without it.
  const other = input.nodes.find(({ node, alive, sameConfig }) =>
    alive && !sameConfig && volume.replicas.some((replica) => replica.node === node)
  );
  if (other !== undefined) return waits(`${other.node} runs another configuration`);
  const missing = missingReplica(input, volume);
  if (missing !== null) return waits(missing);
  const found = holdersOf(input, volume);
  if ("conflict" in found) return waits(found.conflict);
  return found.holds(node) ? null : `has not the data of ${volume.name}`;
}

/** Which replica has not told what it holds, with the mend; null: all have. */
export function missingReplica(input: OwnershipInput, volume: VolumeConfig): string | null {
  for (const { node } of volume.replicas) {
    const facts = input.nodes.find((each) => each.node === node);
    if (!facts?.alive || facts.phase === null) {
      return `${node} was not heard yet, and its replica of ${volume.name} may carry the data`;
    }
    const replica = facts.replicas[volume.name];
    if (replica === undefined || replica.replicaId === "") {
      return `The replica of ${volume.name} on ${node} has no metadata: ` +
        `"bascule volume create ${volume.name}" makes it there`;
    }
    const twin = twinOf(volume.name, facts, input.nodes, null);
    if (twin !== null) {
      return `${node} and ${twin} have the same replica of ${volume.name}: one of the disks is a copy`;
    }
  }
  return null;
}

/** To be asked when no replica is missing. One that carries data goes before blank ones. */
export function holdersOf(input: OwnershipInput, volume: VolumeConfig): Holders {
  const { name } = volume;
  const { carriers, halves } = carriersOf(input, volume);
  if (carriers.size === 0 && halves.length > 0) {
    const conflict =
      `Only outdated, half-synchronized, changed or failed replicas of ${name} carry data ` +
      `(${halves.join(", ")}): mend one, or make it anew with "bascule volume create ${name} ` +
      `--force". Where the data are to count as they are, say --keep-data --force`;
    return { conflict };
  }
  if (carriers.size === 0) return { holds: () => true };
  if (new Set([...carriers.values()].map(({ generation }) => generation)).size > 1) {
    const nodes = [...carriers.keys()].join(" and ");
    const conflict = `Replicas of ${name} on ${nodes} carry different data: ` +
      `say "bascule volume promote ${name} --force" on the node whose data are to ` +
      `count, and the other keeps its own apart`;
    const known = [...carriers].map(([node, { generation }]) => [node, generation]);
    return { conflict, known: Object.fromEntries(known) };
  }
  const best = Math.max(...[...carriers.values()].map(completeness));
  return { holds: (node) => carriers.has(node) && completeness(carriers.get(node)!) === best };
}

/**
 * Orders replicas of one generation. A replica that has left the in-sync set, or has not joined it
 * yet, may bear the generation without its later writes. A power loss makes a replica Consistent
 * whether it was a member or not; the member is then the one that keeps dirty bits for the other.
 */
function completeness({ disk, aheadOf }: ReplicaHealth): number {
  if (disk === "Consistent") return aheadOf === undefined ? 1 : 2;
  return disk === "UpToDate" ? 3 : 0;
}

/**
 * The replicas that carry data, by node. A half copy, a lost disk and a replica that the other one
 * has left behind are no carriers.
 */
function carriersOf(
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
    const isBehind = all.some((other) => isAhead(other.replica, replica));
    if (replica.disk === "Diskless" || isBehind) halves.push(node);
    else if (replica.blank === "no") {
      if (replica.disk === "Inconsistent") halves.push(node);
      else carriers.set(node, replica);
    }
  }
  return { carriers, halves };
}

/** Whether a replica went on from the other one's generation while that replica was absent. */
function isAhead(replica: ReplicaHealth, other: ReplicaHealth): boolean {
  return replica.generation !== other.generation && replica.epoch >= other.epoch &&
    (replica.aheadOf?.includes(other.generation) ?? false);
}
