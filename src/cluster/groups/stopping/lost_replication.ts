/**
 * Handles a fault that cuts the active node off from both its clients and its peer's replica, while
 * heartbeats still arrive on another link. A SHRINK would then disqualify the only node that clients
 * can reach. The writes therefore stay unacknowledged, and the group fails over as after a crash.
 */
import { rankReceivers } from "../../ownership/candidates.ts";
import { whyLessConnected } from "../../ownership/lost_network.ts";
import { type ClusterState, logEvent, type ReadonlyState } from "../../state/cluster_state.ts";
import { type Group, isLeaving, isServing, type ReadonlyGroup } from "../../state/group_state.ts";
import type { MemberRequest } from "../../state/lifecycle.ts";
import { recoveryTime } from "../conditions/interface_faults.ts";
import { mayBeCutOff } from "../conditions/network_facts.ts";
import { gatherFacts } from "../placement/facts.ts";
import { endByForce } from "./stop_group.ts";

/** Whether a SHRINK must wait, because the group may be about to move to the replica's node. */
export function delaysShrink(
  state: ReadonlyState,
  group: ReadonlyGroup,
  request: MemberRequest,
): boolean {
  if (state.now - request.at >= recoveryTime(state) + state.config.cluster.pingSettle) return false;
  const target = targetAtStake(state, group, request);
  return target !== null && (target.advantage !== null || mayBeCutOff(state, group));
}

/** Stops a group by force if it is leaving, and a clean stop would need such a SHRINK. */
export function endWithoutReplication(state: ClusterState, group: Group): void {
  if (!isServing(group) || !(isLeaving(group) || group.placement.decision.action === "release")) {
    return;
  }
  for (const request of group.memberRequests) {
    const target = targetAtStake(state, group, request);
    if (!target?.advantage) continue;
    const { config: { name }, epoch } = group;
    const { volume } = request;
    const text = `Stopping group ${name} by force: ${target.advantage}, and volume ${volume} ` +
      `cannot be replicated to ${target.node}, which has every acknowledged write`;
    logEvent(state, "warning", "network-lost", text, { epoch, volume }, { group: name });
    return endByForce(state, group);
  }
}

/** Returns the node that can take over only until the request is granted, or null if none can. */
function targetAtStake(
  state: ReadonlyState,
  group: ReadonlyGroup,
  { kind, volume, replicaId }: MemberRequest,
): { readonly node: string; readonly advantage: string | null } | null {
  if (kind !== "shrink" || state.network.outages.size === 0) return null;
  if (state.maintenance || state.restart !== null) return null;
  // An asynchronous replica may lack acknowledged writes, which matter more than the outage.
  if (group.volumes.some(({ protocol }) => protocol === "A")) return null;
  const facts = gatherFacts(state, group);
  const node = facts.nodes.find(({ replicas }) => replicas[volume]?.replicaId === replicaId)?.node;
  if (node === undefined || node === state.self.node) return null;
  const isAble = rankReceivers(facts).some((each) => each.node === node && each.against === null);
  return isAble ? { node, advantage: whyLessConnected(facts, state.self.node, node) } : null;
}
