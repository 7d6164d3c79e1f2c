/** Stores this node's latest decision about a group. */
import type { Decision } from "../../../protocol/decision.ts";
import type { ClusterState } from "../../state/cluster_state.ts";
import type { Group } from "../../state/group_state.ts";

export function setDecision(group: Group, decision: Decision): void {
  group.placement.decision = decision;
}

/** Measures how long this node has been waiting for a better candidate to take the group. */
export function trackPrecedence(
  state: ClusterState,
  group: Group,
  { action, waitsFor }: Decision,
): void {
  if (waitsFor === undefined) {
    // A take that follows an expired wait must not restart that wait.
    if (action !== "take") group.placement.waiting = null;
  } else if (group.placement.waiting?.on !== waitsFor) {
    group.placement.waiting = { on: waitsFor, since: state.now };
  }
}
