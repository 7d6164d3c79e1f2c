/** Applies ordering and colocation constraints to the decision about a group. */
import { isPrimaryGroup } from "../../../config/constraints/shared.ts";
import type { Decision } from "../../../protocol/decision.ts";
import { factsOf, ineligibilityReason } from "../../ownership/candidates.ts";
import {
  decide,
  decideFromGroupFacts,
  isOwner,
  leaveFailing,
  serving,
} from "../../ownership/decide.ts";
import { decideAsLastResort, lastResorts } from "../../ownership/last_resort.ts";
import { release, wait } from "../../ownership/decision.ts";
import type { OwnershipInput } from "../../ownership/input.ts";
import { type ClusterState, knownGroup, type ReadonlyState } from "../../state/cluster_state.ts";
import type { Group, ReadonlyGroup } from "../../state/group_state.ts";
import { gatherFacts, gatherGroupFacts, withNodes } from "./facts.ts";
import { groupsNamed } from "./group_location.ts";
import {
  claimedNodes,
  claimsAround,
  computePlacement,
  isPlaced,
  isUnread,
  occupiedBy,
  violatedConstraint,
  withConstraints,
} from "./colocation.ts";
import { decideForPrimary } from "./primary_place.ts";
import { awaitEarlier, endWaitForEarlier } from "./start_order.ts";

/**
 * Decides what this node should do about a group, including its constraints. They do not apply to
 * the take of a group that is already running, either awaiting adoption or under a `sole` mark.
 */
export function decideWithConstraints(state: ClusterState, group: Group): Decision {
  const standing = gatherGroupFacts(state, group);
  const settled = decideFromGroupFacts(standing);
  if (settled !== null || standing.serving) endWaitForEarlier(group);
  if (settled !== null) return settled;
  const input = withNodes(state, group, standing);
  const isExempt = input.adopts || group.servesAsSoleReplica || input.record?.stopped || input.bare;
  if (!group.constraints.isTied || isExempt) return decide(input);
  if (isPrimaryGroup(group.config.name)) return decideForPrimary(state, group, input);
  if (!isOwner(input)) return asCandidate(state, group, input);
  const hasPlace = input.part === null && isPlaced(state, group);
  return hasPlace ? asOwner(state, group, input) : decide(withConstraints(state, group, input));
}

function asCandidate(state: ClusterState, group: Group, input: OwnershipInput): Decision {
  const tied = withConstraints(state, group, input);
  const decision = decide(tied);
  if (decision.to === undefined) endWaitForEarlier(group);
  // An ineligible node takes the group only for a resync, which need not wait for other groups.
  if (decision.to === undefined || decision.leaves !== undefined) return decision;
  const isEligible = ineligibilityReason(tied, factsOf(tied, decision.to)!) === null;
  if (!isEligible && !lastResorts(tied).includes(decision.to)) return decision;
  return awaitRoom(state, group, decision.to) ?? awaitEarlier(state, group, decision.to) ??
    decision;
}

/**
 * Returns a decision to wait while another group must move before this one can start on `node`, and
 * otherwise null.
 */
function awaitRoom(state: ReadonlyState, group: ReadonlyGroup, node: string): Decision | null {
  const unread = groupsNamed(state, group.constraints.placed).find((each) => isUnread(state, each));
  // Limit this wait, because a new group's register may be unreadable for as long as a voter is
  // down.
  if (unread !== undefined && state.now - (state.quorumSince ?? 0) < state.timing.deadtime) {
    return wait("unread", `The state of group ${unread.config.name} has not been read yet`);
  }
  const overruled = claimsAround(state, group).filter((each) => each.isOverruled);
  const placeOf = (name: string) =>
    overruled.some((each) => each.name === name)
      ? undefined
      : occupiedBy(state, state.groups.get(name)!);
  const against = violatedConstraint(group, node, placeOf);
  if (against === null) return null;
  return wait(
    "awaits-room",
    `The group is waiting to start on ${node}, which currently ${against}`,
    { to: node },
  );
}

function asOwner(state: ReadonlyState, group: ReadonlyGroup, input: OwnershipInput): Decision {
  const { node } = state.self;
  const own = decide(input);
  const places = computePlacement(state, group);
  const to = places.get(group.config.name);
  if (to === undefined && factsOf(input, node)!.failed !== null) {
    return asLastResort(state, group, input, own);
  }
  if (to === node) {
    return own.to !== undefined && !mayLead(state, group, own) ? serving(input) : own;
  }
  if (own.action === "release" && own.to === to) return own;
  if (own.why.rule === "check-required") return leaveFailing(factsOf(input, node)!, to);
  const goes = to === undefined ? "stops, because no other node can run it" : `moves to ${to}`;
  if (own.why.rule === "standby") {
    return release("standby", `${node} is in standby mode, so the group ${goes}`, to);
  }
  if (own.why.rule === "retry-elsewhere") {
    return release("retry-elsewhere", `The group has failed on ${node}, so it ${goes}`, to);
  }
  const against = violatedConstraint(group, node, (name) => places.get(name));
  // Do not move during a push. With different configurations, each of two colocated groups would
  // consider the other immovable and follow it.
  const isEarly = groupsNamed(state, group.constraints.partners).some((each) => {
    const facts = factsOf(input, occupiedBy(state, each) ?? node);
    return facts !== undefined && facts.alive && !facts.sameConfig;
  });
  if (against === null || isEarly) return serving(input);
  const isCut = input.nodes.some((each) =>
    group.config.candidates.includes(each.node) && (!each.alive || each.cutOff)
  );
  const result = to === undefined && isCut ? "stops, because no reachable node can run it" : goes;
  return release("makes-room", `${node} ${against}, so the group ${result}`, to);
}

/** A failed group without a place stays, unless it is in the way of another group. */
function asLastResort(
  state: ReadonlyState,
  group: ReadonlyGroup,
  input: OwnershipInput,
  own: Decision,
): Decision {
  const { node } = state.self;
  if (own.action === "release" && own.why.rule !== "retry-elsewhere") {
    return release(own.why.rule, own.why.text, undefined);
  }
  const tied = withConstraints(state, group, input);
  const { tie } = factsOf(tied, node)!;
  return tie === undefined
    ? decideAsLastResort(tied, undefined)
    : release("makes-room", `${node} ${tie}, so the failed group stops`, undefined);
}

/**
 * Only the first of several partners begins a move, and the others follow it. A failback or a better
 * score displaces no rival, but the loss of a client network does.
 */
function mayLead(state: ReadonlyState, group: ReadonlyGroup, { to, why }: Decision): boolean {
  const { config: { name }, constraints: ties } = group;
  if (why.rule === "network-lost") {
    const nodes = claimedNodes(group, gatherFacts(state, group));
    const place = computePlacement(state, group, { leaves: true, nodes }).get(name);
    return place !== undefined && place !== state.self.node;
  }
  // An administrator's move of a partner yields to a better score, as that of the group itself does.
  const isPinned = why.rule !== "check-score" && why.rule !== "connectivity" &&
    groupsNamed(state, ties.partners).some((each) =>
      each !== group && knownGroup(state, each)?.wanted === state.self.node
    );
  return !isPinned && computePlacement(state, group, { leaves: true }).get(name) === to;
}
