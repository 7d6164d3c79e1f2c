/** Prepares the start of a group that this node is likely to take. */
import { type ClusterState, emit, knownGroup } from "../state/cluster_state.ts";
import type { Group } from "../state/group_state.ts";

/** Preparations for a start begin this many milliseconds before a silent owner is declared dead. */
export const WARM_UP_AHEAD = 50;

/** Asks the agent to prepare the group's start, at most once per half `deadtime`. */
export function warmUp(state: ClusterState, group: Group): void {
  if (state.now - group.warmedUpAt < state.timing.deadtime / 2) return;
  group.warmedUpAt = state.now;
  emit(state, { type: "warmUp", group: group.config.name });
}

/**
 * Prepares a start shortly before a silent owner is declared dead. This does not affect any
 * decision.
 */
export function warmUpAhead(state: ClusterState, group: Group): void {
  const owner = knownGroup(state, group)?.owner ?? null;
  if (owner === null || group.phase !== "idle") return;
  if (!group.config.candidates.includes(state.self.node)) return;
  const peer = state.membership.peers.get(owner.node);
  if (peer?.liveness !== "late" || peer.lastHeard === null) return;
  const silence = state.now - peer.lastHeard;
  if (silence >= state.timing.deadtime - WARM_UP_AHEAD) warmUp(state, group);
}
