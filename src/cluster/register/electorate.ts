/** Determines the voters of an operation, and whether enough of them are reachable. */
import type { ClusterRecord, RegisterName, Voter } from "../../protocol/messages.ts";
import { knownCluster, type ReadonlyState } from "../state/cluster_state.ts";
import { isMutuallyReachable, isVoting, type ReadonlyPeer } from "../state/peer_state.ts";
import { fencesForQuorum } from "../state/quorum_policy.ts";
import type { Electorate } from "../state/register_state.ts";
import { hasListened } from "./startup_wait.ts";
import { acceptedCluster } from "./own_voter.ts";
import { decidesAlone, lostItsState, otherVoter } from "./pair_quorum.ts";
import { majorityIn } from "./quorum.ts";

/** Returns the voters for a new operation on a register, or null if they are not known yet. */
export function electorateFor(state: ReadonlyState, register: RegisterName): Electorate | null {
  const known = knownCluster(state);
  if (register !== "cluster") return known && votersOf(state, known);
  // The locally accepted record may not be chosen, but its voter list is safe to use. A removed
  // voter ID never returns, so any majority of that list shares a voter with intact state with any
  // majority of the previous list.
  const accepted = acceptedCluster(state.acceptor);
  if (known !== null) {
    // Usually prefer the known list to a longer one, because a voter that is being added cannot
    // answer until it has accepted the record that adds it. Alternate between the lists, however,
    // because no voter answers under the old list once that record is known to be chosen. Also use
    // the longer list if the known one has lost its majority, or if this node decides alone.
    const newer = accepted !== null && accepted.votersVersion > known.votersVersion &&
      (accepted.voters.length <= known.voters.length || state.voters.alternate ||
        decidesAlone(state) || !canReach(state, votersOf(state, known, hasLentVote(state))));
    return votersOf(state, newer ? accepted : known, hasLentVote(state));
  }
  const all = allConfiguredVoters(state);
  if (accepted === null) return all;
  // Ask all nodes to complete the first record only on alternate attempts. With a node down, or in
  // a large cluster, they may never all answer.
  const half = accepted.version === 1 && state.voters.alternate && all !== null && isMyTurn(state);
  return half ? all : votersOf(state, accepted, hasLentVote(state));
}

/**
 * Requires a majority of the record's voters, or only the local vote if this node may decide alone.
 */
function votersOf(
  state: ReadonlyState,
  record: ClusterRecord,
  lent = false,
): Electorate {
  if (!lent && !decidesAlone(state)) return majorityIn(record);
  const voters = record.voters.filter(({ node }) => node === state.self.node);
  return { ...majorityIn(record), voters, needed: 1, ownVoteOnly: true };
}

/**
 * Requires all configured nodes, under the voter IDs that they report. Returns null while any is
 * unreachable.
 */
export function allConfiguredVoters(state: ReadonlyState): Electorate | null {
  const voters: Voter[] = [];
  for (const { name } of state.config.nodes) {
    const voterId = reportedVoterId(state, name);
    if (voterId === null) return null;
    voters.push({ node: name, voterId });
  }
  return { voters, votersVersion: 0, needed: voters.length };
}

/**
 * Returns the voter ID that a node reports, or null if the node is unreachable or its votes do not
 * count.
 */
export function reportedVoterId(state: ReadonlyState, node: string): string | null {
  if (node === state.self.node) return state.acceptor.voterId;
  const peer = state.membership.peers.get(node);
  return peer && isVoting(peer) ? peer.heartbeat?.voterId ?? null : null;
}

/** Whether the heartbeats of a voter arrive, with its listed id. */
export function isHeard(state: ReadonlyState, { node, voterId }: Voter): boolean {
  return reportedVoterId(state, node) === voterId;
}

/** Whether a voter is heard, and also receives the messages of this node. */
export function canAnswer(state: ReadonlyState, voter: Voter): boolean {
  const peer = state.membership.peers.get(voter.node);
  return isHeard(state, voter) && (!peer || isMutuallyReachable(peer, state.timing));
}

/** Whether enough voters are responsive for an operation to succeed. */
export function canReach(
  state: ReadonlyState,
  { voters, needed }: Electorate,
  counts = canAnswer,
): boolean {
  if (needed === 1 && !hasListened(state)) return false;
  return voters.filter((voter) => counts(state, voter)).length >= needed;
}

/**
 * Whether this node may propose the first record now. Nodes take turns in the order of the
 * configuration file.
 */
export function isMyTurn(state: ReadonlyState): boolean {
  const rank = state.config.nodes.findIndex(({ name }) => name === state.self.node);
  const since = state.now - (state.allHeardAt ?? state.now);
  return since >= rank * state.timing.deadtime;
}

/**
 * Whether this node may use its peer's vote in the `cluster` register, in order to become `solo`.
 */
export function hasLentVote(state: ReadonlyState): boolean {
  if (!fencesForQuorum(state.config)) return false;
  const record = acceptedCluster(state.acceptor);
  const peer = record && otherVoter(state, record);
  return record !== null && peer !== null && isLent(state, record, peer);
}

/**
 * Whether the peer's vote is lent, because the peer was fenced or has lost its state. A lent vote
 * may only be used to become `solo`, and a pending fence must finish first.
 */
export function isLent(state: ReadonlyState, record: ClusterRecord, peer: ReadonlyPeer): boolean {
  const { fencing: { lent, pending }, pair } = state;
  return lent || (pending === null && pair.joint && lostItsState(state, record, peer));
}
