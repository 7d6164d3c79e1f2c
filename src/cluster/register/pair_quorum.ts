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
import { type ClusterState, knownCluster } from "../state/cluster_state.ts";
import type { Group } from "../state/group_state.ts";
import { answers, isAlive, type Peer } from "../state/peer_state.ts";
import { isContested } from "./claims.ts";
import { hasListened } from "./listening.ts";
import { acceptedCluster, isListed } from "./own_voter.ts";

/** So many times deadtime a peer that is back may take to copy the records and to grant. */
const RETURN_PATIENCE = 5;

/** The other voter of a pair; null where the record does not name exactly two, this node one of them. */
export function otherVoter(state: ClusterState, record: ClusterRecord): Peer | null {
  if (record.voters.length !== 2) return null;
  const other = record.voters.find(({ node }) => node !== state.self.node);
  return record.voters.some(({ node }) => node === state.self.node) && other !== undefined
    ? state.membership.peers.get(other.node) ?? null
    : null;
}

/** Whether the peer is heard with another voter id than the record's: its old run and votes are gone. */
export function lostItsState(state: ClusterState, record: ClusterRecord, peer: Peer): boolean {
  const listed = record.voters.find(({ node }) => node === peer.node)?.voterId;
  return isAlive(peer) && peer.heartbeat !== null && peer.heartbeat.voterId !== listed &&
    state.now - peer.aliveSince >= state.timing.deadtime;
}

/**
 * Whether the peer is known to have decided something alone that this node never saw: its silence is no
 * reason to go on with what was before.
 */
export function isBehind(state: ClusterState): boolean {
  for (const [name, version] of state.pair.reported) {
    if (version > (state.acceptor.accepted.get(name)?.proposal.value.version ?? 0)) return true;
  }
  return false;
}

/** Whether a survivor hears that its peer serves or contests the group: then not even a `sole` mark is enough. */
export function peerServes(state: ClusterState, group: Group): boolean {
  if (state.config.cluster.quorum !== "survivor") return false;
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
function staysDeaf({ now, timing }: ClusterState, peer: Peer): boolean {
  return !answers(peer, timing) && now - peer.answeredAt >= RETURN_PATIENCE * timing.deadtime;
}

/** Whether the own vote is a quorum now. */
export function decidesAlone(state: ClusterState): boolean {
  const { config: { cluster: { quorum, bootAlone } }, acceptor, pair, timing } = state;
  if (quorum === "majority") return false;
  const record = acceptedCluster(acceptor);
  const peer = record && isListed(state) ? otherVoter(state, record) : null;
  if (record === null || peer === null) return false;
  if (quorum === "fencing") return record.solo === state.self.node && hasListened(state);
  if (isAlive(peer) && !lostItsState(state, record, peer) && !staysDeaf(state, peer)) return false;
  // After an own pause the peer gets the time to be heard that it gets after a start.
  if (state.now < acceptor.restartedUntil) return false;
  if (pair.joint && !isBehind(state)) return true;
  if (pair.confirmedOff > 0 && pair.confirmedOff >= peer.incarnation) return true;
  return bootAlone && state.now - state.startedAt >= timing.initdead;
}

/**
 * Whether the lease of a group rests on the own vote. A survivor's does as soon as its peer is late: the
 * peer's grants would run out shortly before it counts as dead, and nothing is gained by a pause in
 * between; and on, after the peer is heard again, until that grants, unless it serves the group itself.
 */
export function leasesAlone(state: ClusterState, group: Group): boolean {
  if (decidesAlone(state)) return true;
  if (state.config.cluster.quorum !== "survivor" || !state.pair.joint) return false;
  const record = knownCluster(state);
  const peer = record && otherVoter(state, record);
  if (peer === null) return false;
  if (peer.liveness === "late" || peer.liveness === "dead") return !isBehind(state);
  if (!isAlive(peer) || peerServes(state, group)) return false;
  const grant = group.votes.get(peer.node) ?? -Infinity;
  return grant < peer.aliveSince &&
    state.now - peer.aliveSince < RETURN_PATIENCE * state.timing.deadtime && !isBehind(state);
}
