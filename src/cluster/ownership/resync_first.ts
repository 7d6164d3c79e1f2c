/**
 * Recovery when no node that may run a group has all of its newest data.
 *
 * This happens when disk failures or power losses leave each of two nodes with the newest data of
 * only some volumes, or when the only node that has all the data is banned or in standby mode. A
 * node with the newest data takes the group, starts only those volumes, and resynchronizes the
 * other node's replicas. It then releases the group, and the other node runs it.
 *
 * The in-sync set of a volume that is left to the other node keeps its generation and loses the
 * taker's replica. Nothing writes to that volume until the other node takes the released group as a
 * member of the set. A newly added volume whose data the other node holds is left out of the
 * record.
 */
import type { Decision, Reason } from "../../protocol/decision.ts";
import type { GroupRecord } from "../../protocol/messages.ts";
import { factsOf, ineligibilityReason, nodeIneligibility } from "./candidates.ts";
import { none, release } from "./decision.ts";
import type { NodeFacts, OwnershipInput } from "./input.ts";
import { volumeIneligibility } from "./record_volumes.ts";

/**
 * A plan in which `source` starts only some volumes and resynchronizes them, so that `target` can
 * run the group.
 */
export interface ResyncPlan {
  readonly source: string;
  /** The volumes for which the source has the newest data. */
  readonly volumes: readonly string[];
  /** The node that has the newest data of all other volumes. */
  readonly target: string;
  /** The target's replica ID for each of the other volumes, by volume name. */
  readonly leaves: Readonly<Record<string, string>>;
}

/** Returns all possible plans, with their sources in the given order. */
export function resyncPlans(
  input: OwnershipInput,
  record: GroupRecord,
  order: readonly string[],
): ResyncPlan[] {
  const waits = input.volumes.some(({ afterPowerLoss }) => afterPowerLoss === "go");
  // After `initdead`, a replica that lost power becomes eligible, and its node may then run the
  // whole group.
  if (waits && !input.initdeadPassed) return [];
  const ready = order.flatMap((node) => {
    const facts = factsOf(input, node);
    if (facts === undefined || !canBeResyncSource(facts)) return [];
    // Skip a node that has not reported all of its replicas, because it may yet be able to run the
    // whole group.
    const isHeard = input.volumes.every(({ name }) =>
      (facts.replicas[name]?.replicaId ?? "") !== ""
    );
    return isHeard ? [facts] : [];
  });
  return ready.flatMap((source) => {
    const volumes = promotableVolumes(input, record, source);
    if (volumes.length === 0) return [];
    if (volumes.length === input.volumes.length && nodeIneligibility(source) === null) return [];
    const target = ready.find((each) =>
      each !== source && nodeIneligibility(each) === null &&
      canBeResyncTarget(input, record, each, volumes)
    );
    if (target === undefined) return [];
    const left = input.volumes.map(({ name }) => name).filter((name) => !volumes.includes(name));
    const leaves = Object.fromEntries(left.map((name) => [name, target.replicas[name]!.replicaId]));
    return [{ source: source.node, volumes, target: target.node, leaves }];
  });
}

/** The take by the source of a plan. `from` is a sentence about the former state of the group. */
export function takeForResync(
  { source, volumes, target, leaves }: ResyncPlan,
  against: string | null,
  from: string,
  known: Reason["known"] = {},
): Decision {
  const [why, rest] = Object.keys(leaves).length > 0
    ? ["No node has the newest data of all volumes", ", which has the other volumes,"]
    : [`Only ${source} has the newest data, but it ${against}`, ","];
  const text = `${why}. ${source} is resyncing ${volumes.join(", ")} to ${target}${rest} and ` +
    `${target} will then run the group. ${from}`;
  return {
    action: "take",
    to: source,
    leaves,
    why: { rule: "resync-first", text, known: { ...known, for: target } },
  };
}

/**
 * Whether a node can be the source of a resync, even if it may not run the group. It cannot after a
 * stop that did not complete, because a resource may still be writing.
 */
function canBeResyncSource({ unfit: _unfit, tie: _tie, ...facts }: NodeFacts): boolean {
  const { failed } = facts;
  const rating = { ...facts.rating, failed: undefined };
  return (failed === null || failed.againIn !== undefined || failed.released === true) &&
    nodeIneligibility({ ...facts, standby: false, oldFile: false, failed: null, rating }) === null;
}

/**
 * Decides for an owner that took the group only for a resync. It keeps the group until `best`, a
 * node that may run the group, has the newest data of all volumes.
 */
export function decideAsResyncSource(
  input: OwnershipInput,
  record: GroupRecord,
  part: readonly string[],
  best: string | undefined,
): Decision {
  const { self: { node: self }, group: { candidates }, nodes, volumes } = input;
  const names = part.join(", ");
  const own = factsOf(input, self)!;
  if (ineligibilityReason(input, own) === null) {
    return release("resync-first-ends", `${self} can run the whole group again`, self);
  }
  if (best !== undefined) {
    const text = `The resync is complete, so ${best} can now run the group`;
    return release("resynced", text, best);
  }
  const leads = resyncPlans(input, record, candidates).some(({ source }) => source === self);
  const others = nodes.filter(({ node }) => node !== self && candidates.includes(node));
  if (!leads && others.every(({ alive, phase }) => alive && phase === "running")) {
    const text = `A resync of ${names} from ${self} would not enable any node to run the group`;
    return release("resync-first-ends", text, undefined);
  }
  const but = part.length === volumes.length
    ? `it ${nodeIneligibility(own)}. Another node`
    : "not of the group's other volumes. A node that has those volumes";
  return none(
    "resync-first",
    `${self} has the newest data of volume ${names}, but ${but} will run the group when its ` +
      `${part.length > 1 ? "replicas are" : "replica is"} in sync`,
    { volumes: names },
  );
}

/** Returns the volumes for which the node's replica may become Primary. */
function promotableVolumes(
  input: OwnershipInput,
  record: GroupRecord,
  facts: NodeFacts,
): string[] {
  return input.volumes.filter((volume) =>
    volumeIneligibility(input, record, volume, facts) === null
  )
    .map(({ name }) => name);
}

/**
 * Whether the node can receive a resync of `volumes`, and already has the newest data of all
 * others.
 */
function canBeResyncTarget(
  input: OwnershipInput,
  record: GroupRecord,
  facts: NodeFacts,
  volumes: readonly string[],
): boolean {
  const fit = promotableVolumes(input, record, facts);
  return input.volumes.every(({ name }) => {
    if (!volumes.includes(name)) return fit.includes(name);
    return facts.replicas[name]!.disk !== "Diskless";
  });
}
