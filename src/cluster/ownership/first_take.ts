/**
 * The first record of a group. It is not yet known which node holds the data, so every replica must
 * be reachable.
 *
 * A replica with data has priority over blank replicas. The cluster never chooses between replicas
 * of different generations, unless one descends from the other. The record lists only the new owner
 * as up to date, which is the simplest safe start. The other replicas join through a resync, which
 * copies nothing where both replicas read as zeroes. If two nodes each have the data of only some
 * volumes, one of them first takes the group for a resync.
 */
import type { Decision } from "../../protocol/decision.ts";
import type { GroupRecord } from "../../protocol/messages.ts";
import { explainNoCandidate, rankCandidates } from "./candidates.ts";
import { wait } from "./decision.ts";
import type { OwnershipInput } from "./input.ts";
import { holdersOf, missingReplica } from "./gained_volume.ts";
import { type ResyncPlan, resyncPlans, takeForResync } from "./resync_first.ts";

/** A record that names no volume, so that the replicas alone show which node has the data. */
const NO_RECORD: GroupRecord = { version: 0, epoch: 0, owner: null, volumes: {} };

/** Decides whether this node proposes the first record of the group. */
export function firstTake(input: OwnershipInput): Decision {
  const holders = input.volumes.flatMap(({ replicas }) => replicas.map(({ node }) => node));
  const other = input.nodes.find(({ node, alive, sameConfig, bystander }) =>
    alive && !sameConfig && (!bystander || holders.includes(node))
  );
  if (other !== undefined) {
    return wait(
      "config-differs",
      `${other.node} has a different configuration, and a new group starts only when all data nodes ` +
        `have the same one. Run "bascule apply" on the node that has the correct file`,
    );
  }
  for (const volume of input.volumes) {
    const missing = missingReplica(input, volume);
    if (missing !== null) return wait("first-take-waits", missing);
  }
  const unrated = input.nodes.find(({ node, alive, rating }) =>
    alive && rating.pending !== undefined && input.group.candidates.includes(node)
  );
  if (unrated !== undefined) {
    const { node, rating: { pending } } = unrated;
    return wait("check-pending", `Waiting for the first result of check ${pending} on ${node}`);
  }
  const ranked = rankCandidates(input);
  let able = ranked.filter(({ against }) => against === null).map(({ node }) => node);
  for (const volume of input.volumes) {
    const found = holdersOf(input, volume);
    if ("conflict" in found) {
      const { conflict, known, promotion } = found;
      return { ...wait("first-take-conflict", conflict, known), promotion };
    }
    able = able.filter(found.holds);
  }
  const plans = able.length > 0 ? [] : resyncPlans(input, NO_RECORD, ranked.map(({ node }) => node))
    .filter(({ volumes }) => volumes.length < input.volumes.length);
  const takers = [...able, ...plans.map(({ source }) => source)];
  if (takers.length === 0) {
    return ranked.every(({ against }) => against !== null)
      ? explainNoCandidate(input, ranked, "no-candidate")
      : wait("no-candidate", "No node that can run the group has the data of all its volumes");
  }
  return waitForTurn(input, takers) ?? take(input, takers, plans);
}

/** Returns null if this node may take the group now. */
function waitForTurn(input: OwnershipInput, takers: readonly string[]): Decision | null {
  const [first, rank] = [takers[0]!, takers.indexOf(input.self.node)];
  if (rank < 0) {
    return { ...wait("other-takes", `${first} is expected to start the group`), to: first };
  }
  if (input.booting) {
    return wait(
      "booting",
      `Waiting for nodes that have not been reachable since the agent on ${input.self.node} ` +
        "started (initdead)",
    );
  }
  // Give the preferred node extra time, in case its disk is busy. No client is waiting yet, and a
  // group that starts on the wrong node would stay there.
  if (rank > 0 && input.waitedFor < rank * input.delayPerRank + 3 * input.settleTime) {
    const waits = wait("after-you", `Waiting for ${first}, which has priority, to start the group`);
    return { ...waits, to: first, waitsFor: first };
  }
  return null;
}

function take(
  { self: { node } }: OwnershipInput,
  takers: readonly string[],
  plans: readonly ResyncPlan[],
): Decision {
  const known = { candidates: takers.join(" ") };
  const plan = plans.find(({ source }) => source === node);
  if (plan !== undefined) return takeForResync(plan, null, "The group has no earlier state", known);
  const text = `${node} is starting the group for the first time`;
  return { action: "take", to: node, why: { rule: "first-take", text, known } };
}
