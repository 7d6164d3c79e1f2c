/** Detects, without a quorum read, that a forced promotion has ended the owner's epoch. */
import type { Heartbeat } from "../../../protocol/messages.ts";
import { isEraSuperseded } from "../../register/era.ts";
import { type ClusterState, knownGroup, type ReadonlyState } from "../../state/cluster_state.ts";
import { type Group, isServing, type ReadonlyGroup } from "../../state/group_state.ts";
import { decidesApart } from "../../state/quorum_policy.ts";

/**
 * Ends the local epoch if a peer in the same era requests or grants a later epoch under a newer
 * record. This stops even a sole owner after a forced promotion, without waiting for a possibly
 * slow read. A later epoch alone proves nothing, because a newly admitted node may still request
 * the epoch of its former era.
 */
export function detectLaterEpochs(state: ClusterState, { asks, grants, known }: Heartbeat): void {
  if (decidesApart(state.config)) return;
  for (const group of state.groups.values()) {
    const { name } = group.config;
    const epoch = Math.max(asks[name] ?? 0, grants[name]?.epoch ?? 0);
    if (!isServing(group) || epoch <= group.epoch) continue;
    const own = knownGroup(state, group)?.version ?? 0;
    if ((known[group.register]?.version ?? 0) > own) group.lease.supersededIn = group.epoch;
  }
}

/**
 * Whether a later epoch or era has ended this node's ownership, regardless of its grants and `sole`
 * marks.
 */
export function isSuperseded(state: ReadonlyState, group: ReadonlyGroup): boolean {
  return group.lease.supersededIn === group.epoch || isEraSuperseded(state);
}

/** Records whether a later epoch or era has ended the current epoch. */
export function setSuperseded(group: Group, hasEnded: boolean): void {
  group.lease.supersededIn = hasEnded ? group.epoch : 0;
}
