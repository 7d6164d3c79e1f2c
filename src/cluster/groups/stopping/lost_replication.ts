/**
 * Handles a fault that cuts the active node off from both its clients and its peer's replica, while
 * heartbeats still arrive on another link. A SHRINK would then disqualify the only node that clients
 * can reach. The writes therefore stay unacknowledged, and the group fails over as after a crash.
 */
import { PING_MISSES } from "../../../protocol/client_network.ts";
import { factsOf, rankReceivers } from "../../ownership/candidates.ts";
import { whyLessConnected, whyLessReachable } from "../../ownership/lost_network.ts";
import {
  type ClusterState,
  type GroupIn,
  logEvent,
  type ReadonlyState,
} from "../../state/cluster_state.ts";
import { type Group, isLeaving, isServing, type ReadonlyGroup } from "../../state/group_state.ts";
import type { MemberRequest } from "../../state/lifecycle.ts";
import { followedUsers, rankingConfig } from "../conditions/followed_users.ts";
import { awaitsDiagnosis, hasWorkedSince, recoveryTime } from "../conditions/interface_faults.ts";
import { watchedInterfaces } from "../conditions/network_facts.ts";
import { leaderOf } from "../placement/colocation.ts";
import { gatherFacts } from "../placement/facts.ts";
import { cannotAttach, onlyUsefulNode } from "../placement/primary_place.ts";
import { hasFallenSilent } from "../record/silent_peer.ts";
import { endByForce } from "./stop_group.ts";

/** The node whose replica is about to be removed. */
interface Target {
  readonly node: string;
  /** Why it would serve the clients better, or null if that is not known. */
  readonly advantage: string | null;
  /** No other node can run the user of the shared volume. */
  readonly isNeeded?: boolean;
}

/** Whether a SHRINK must wait, because the group may be about to move to the replica's node. */
export function delaysShrink(
  state: ReadonlyState,
  group: ReadonlyGroup,
  request: MemberRequest,
): boolean {
  const limit = recoveryTime(state) + state.config.cluster.pingSettle + pingTime(state, group);
  const attachTime = group.volumes[0]?.shared?.attachTimeout ?? 0;
  if (state.now - request.at >= limit + attachTime) return false;
  const target = targetAtStake(state, group, request);
  return target !== null &&
    (target.advantage !== null || awaitsEvidence(state, group, request, target));
}

/** The milliseconds after which the results of the group's ping targets show a fault. */
function pingTime(state: ReadonlyState, group: ReadonlyGroup): number {
  const { ping } = rankingConfig(state, leaderOf(state, group));
  return ping.length === 0 ? 0 : (PING_MISSES + 2) * state.config.cluster.pingInterval;
}

/** Whether the fault that has ended the replication may still prove to affect the clients too. */
function awaitsEvidence(
  state: ReadonlyState,
  group: ReadonlyGroup,
  request: MemberRequest,
  target: Target,
): boolean {
  const { now, timing: { deadtime, keepalive }, network, membership } = state;
  const linked = watchedInterfaces(state, group).filter(({ links }) => links.length > 0);
  if (linked.some((each) => awaitsDiagnosis(state, each))) return true;
  const { timeout = 0, shared } = group.volumes.find(({ name }) => name === request.volume) ?? {};
  // A node that has fallen silent on all links has probably failed itself.
  const peer = membership.peers.get(target.node)!;
  if (now - peer.lastHeard! >= Math.max(timeout / 2, 1.5 * keepalive)) return false;
  const age = now - Math.max(request.at - timeout, group.epochBeganAt);
  if (shared && target.isNeeded && age < shared.attachTimeout + deadtime) return true;
  if (hasFallenSilent(state, group, peer)) return false;
  const doubtful = linked.filter((each) => !hasWorkedSince(state, each, request.at - timeout / 2));
  if (linked.length > 0 && doubtful.length === 0) return false;
  return age < pingTime(state, group) ||
    age < deadtime + 3 * keepalive && doubtful.some(({ name }) => !network.outages.has(name));
}

/** Stops a group by force if it is leaving, and a clean stop would need such a SHRINK. */
export function endWithoutReplication(state: ClusterState, group: Group): void {
  if (!isServing(group) || !(isLeaving(group) || group.placement.decision.action === "release")) {
    return;
  }
  for (const request of group.memberRequests) {
    const target = targetAtStake(state, group, request);
    if (!target?.advantage) continue;
    const { volume } = request;
    for (const each of withLocalUsers(state, group)) {
      const { config: { name }, epoch } = each;
      const text = `Stopping group ${name} by force: ${target.advantage}, and volume ${volume} ` +
        `cannot be replicated to ${target.node}, which has every acknowledged write`;
      logEvent(state, "warning", "network-lost", text, { epoch, volume }, { group: name });
      endByForce(state, each);
    }
    return;
  }
}

/** A local user could not reach the next Primary, so its clean stop would hang as well. */
function withLocalUsers<State extends ReadonlyState>(
  state: State,
  group: GroupIn<State>,
): GroupIn<State>[] {
  return [...followedUsers(state, group).filter(isServing), group];
}

/**
 * Returns the node that could serve the clients only until the request is granted, or null if there
 * is none, or it would serve them worse.
 */
function targetAtStake(
  state: ReadonlyState,
  group: ReadonlyGroup,
  { kind, volume, replicaId }: MemberRequest,
): Target | null {
  if (kind !== "shrink") return null;
  if (state.maintenance || state.restart !== null) return null;
  // An asynchronous replica may lack acknowledged writes, which matter more than the outage.
  const endangered = withLocalUsers(state, group).flatMap(({ volumes }) => volumes);
  if (endangered.some(({ protocol }) => protocol === "A")) return null;
  const facts = gatherFacts(state, group);
  const node = facts.nodes.find(({ replicas }) => replicas[volume]?.replicaId === replicaId)?.node;
  if (node === undefined || node === state.self.node) return null;
  const isAble = rankReceivers(facts).some((each) => each.node === node && each.against === null);
  const useful = onlyUsefulNode(state, group, facts);
  if (!isAble || useful?.node === state.self.node) return null;
  if (useful?.isCutOff) return { node, advantage: cannotAttach(useful) };
  const leader = gatherFacts(state, leaderOf(state, group));
  if (whyLessReachable(leader, node, state.self.node) !== null) return null;
  // If better ping results have not moved the group in their time, something else holds it in place.
  const isHeld = !isLeaving(group) &&
    factsOf(leader, node)!.betterFor > leader.pingSettle + state.timing.deadtime;
  const why = isHeld ? whyLessConnected : whyLessReachable;
  return { node, advantage: why(leader, state.self.node, node), isNeeded: useful !== null };
}
