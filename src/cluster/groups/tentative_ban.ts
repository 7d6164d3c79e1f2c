/** The ban after a start that a crash has interrupted. The crash may have had another cause. */
import { whyLessReachable } from "../ownership/lost_network.ts";
import { gatherFacts } from "./placement/facts.ts";
import { groupsNamed } from "./placement/group_location.ts";
import { knownGroup, type ReadonlyState } from "../state/cluster_state.ts";
import type { ReadonlyGroup } from "../state/group_state.ts";

/** Whether the group has such a ban on this node, and clients are not served because of it. */
export function banCausesOutage(state: ReadonlyState, group: ReadonlyGroup): boolean {
  const { ban } = group.failures;
  // A restarted agent needs up to `deadtime` to learn which other nodes could run the group.
  if (!ban?.isTentative || state.now - ban.at < state.timing.deadtime) return false;
  if (state.quorumSince === null || hasNoCandidate(group)) return true;
  // After a second failure, a slow or partial recovery is better than the next crash.
  if (group.failures.count > 1 || state.maintenance) return false;
  if (groupsNamed(state, group.constraints.placed).some(hasNoCandidate)) return true;
  if (group.placement.decision.why.rule === "resync-first") return true;
  const [facts, owner] = [gatherFacts(state, group), knownGroup(state, group)?.owner?.node];
  return owner !== undefined && whyLessReachable(facts, owner, state.self.node) !== null;
}

function hasNoCandidate({ placement }: ReadonlyGroup): boolean {
  return placement.decision.why.rule === "no-candidate";
}
