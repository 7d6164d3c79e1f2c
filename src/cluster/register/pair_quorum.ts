/**
 * Determines when one node of a two-node cluster may decide alone. Two voters normally form a
 * quorum only together, and the two-node quorum modes add exceptions.
 *
 * `fencing`: the node that the record names as `solo` decides alone, because its peer was fenced or
 * handed over its vote at shutdown. Only a node that cannot have missed a decision may become
 * `solo`. Such a node is **joint**: its current agent process has read every register together with
 * its peer while neither node was `solo`. A node that was fenced or has just booted is therefore
 * never joint, and a joint node stops being joint only if its peer fences it.
 *
 * `survivor`: a joint node treats a silent peer as dead. Both nodes may do so at the same time.
 *
 * `voters/joint.ts` describes how a node becomes joint. A `solo` node and the only voter of an era
 * become joint without a read, because no decision can have been made without them.
 *
 * @module
 */
import type { ClusterRecord } from "../../protocol/messages.ts";
import { knownCluster, type ReadonlyState } from "../state/cluster_state.ts";
import type { ReadonlyGroup } from "../state/group_state.ts";
import { isAlive, isMutuallyReachable, type ReadonlyPeer } from "../state/peer_state.ts";
import { decidesApart, fencesForQuorum, needsMajority } from "../state/quorum_policy.ts";
import { isContested } from "./claims.ts";
import { hasListened } from "./startup_wait.ts";
import { acceptedCluster, isListed } from "./own_voter.ts";

/**
 * The time that a returning peer gets to copy the records and grant leases, as a multiple of
 * `deadtime`.
 */
const REJOIN_DEADTIMES = 5;

/**
 * Returns the other voter of a two-node cluster, or null unless the record lists this node and
 * exactly one other.
 */
export function otherVoter(state: ReadonlyState, record: ClusterRecord): ReadonlyPeer | null {
  if (record.voters.length !== 2) return null;
  const other = record.voters.find(({ node }) => node !== state.self.node);
  return record.voters.some(({ node }) => node === state.self.node) && other !== undefined
    ? state.membership.peers.get(other.node) ?? null
    : null;
}

/**
 * Whether the peer reports a different voter ID than the record lists. Its previous agent process
 * and its votes are then gone.
 */
export function lostItsState(
  state: ReadonlyState,
  record: ClusterRecord,
  peer: ReadonlyPeer,
): boolean {
  const listed = record.voters.find(({ node }) => node === peer.node)?.voterId;
  return isAlive(peer) && peer.heartbeat !== null && peer.heartbeat.voterId !== listed &&
    state.now - peer.aliveSince >= state.timing.deadtime;
}

/**
 * Whether the peer has announced a record that this node never received. If so, this node must not
 * continue from its older record when the peer falls silent.
 */
export function isBehind(state: ReadonlyState): boolean {
  for (const [name, version] of state.pair.reported) {
    if (version > (state.acceptor.accepted.get(name)?.proposal.value.version ?? 0)) return true;
  }
  return false;
}

/**
 * In `survivor` mode, whether the peer reports that it serves or contests the group. Even a `sole`
 * mark then does not allow this node to serve it.
 */
export function peerServes(state: ReadonlyState, group: ReadonlyGroup): boolean {
  if (!decidesApart(state.config)) return false;
  // With slow votes, a node that has just started hears its peer long before it has read the record.
  const record = knownCluster(state) ?? acceptedCluster(state.acceptor);
  const peer = record && otherVoter(state, record);
  return peer !== null && isAlive(peer) &&
    (peer.heartbeat?.asks[group.config.name] !== undefined || isContested(state, group, peer));
}

/**
 * Whether a survivor's peer has received nothing for so long that it would have taken over by now,
 * if it were going to. It is in standby, for example, and this node would wait for it for ever.
 */
function staysUnresponsive({ now, timing }: ReadonlyState, peer: ReadonlyPeer): boolean {
  return !isMutuallyReachable(peer, timing) &&
    now - peer.answeredAt >= REJOIN_DEADTIMES * timing.deadtime;
}

/** Whether the local vote alone currently forms a quorum. */
export function decidesAlone(state: ReadonlyState): boolean {
  const { config: { cluster: { bootAlone } }, acceptor, pair, timing } = state;
  if (needsMajority(state.config)) return false;
  const record = acceptedCluster(acceptor);
  const peer = record && isListed(state) ? otherVoter(state, record) : null;
  if (record === null || peer === null) return false;
  if (fencesForQuorum(state.config)) return record.solo === state.self.node && hasListened(state);
  if (isAlive(peer) && !lostItsState(state, record, peer) && !staysUnresponsive(state, peer)) {
    return false;
  }
  // After the local agent was paused, wait for the peer as long as after a start.
  if (state.now < acceptor.restartedUntil) return false;
  if (pair.joint && !isBehind(state)) return true;
  if (pair.confirmedOff > 0 && pair.confirmedOff >= peer.incarnation) return true;
  return bootAlone && state.now - state.startedAt >= timing.initdead;
}

/**
 * Whether the local vote alone renews the lease of a group.
 *
 * In `survivor` mode, this begins when the peer is late. The peer's grants would otherwise expire
 * shortly before it is declared dead, which would suspend the group for no benefit. It continues
 * after the peer returns until the peer grants again, unless the peer serves the group itself.
 */
export function leasesAlone(state: ReadonlyState, group: ReadonlyGroup): boolean {
  if (decidesAlone(state)) return true;
  if (!decidesApart(state.config) || !state.pair.joint) return false;
  const record = knownCluster(state);
  const peer = record && otherVoter(state, record);
  if (peer === null) return false;
  if (peer.liveness === "late" || peer.liveness === "dead") return !isBehind(state);
  if (!isAlive(peer) || peerServes(state, group)) return false;
  const grant = group.lease.votes.get(peer.node) ?? -Infinity;
  return grant < peer.aliveSince &&
    state.now - peer.aliveSince < REJOIN_DEADTIMES * state.timing.deadtime && !isBehind(state);
}
