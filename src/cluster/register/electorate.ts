/** Determines the voters of an operation, and whether enough of them are reachable. */
import type { ClusterRecord, RegisterName, Voter } from "../../protocol/messages.ts";
import { type ClusterState, knownCluster } from "../state/cluster_state.ts";
import { answers, isVoting, type Peer } from "../state/peer_state.ts";
import type { Electorate } from "../state/register_state.ts";
import { hasListened } from "./listening.ts";
import { acceptedCluster } from "./own_voter.ts";
import { decidesAlone, lostItsState, otherVoter } from "./pair_quorum.ts";
import { majorityIn } from "./quorum.ts";

/** The voters for an operation in a register now; null: they are not known. */
export function electorateFor(state: ClusterState, register: RegisterName): Electorate | null {
  const known = knownCluster(state);
  if (register !== "cluster") return known && votersOf(state, known);
  // What the own voter accepted may not be chosen. Its voters will do: ids only ever leave the list
  // for good, so its majorities meet those of the list before in a voter that remembers.
  const accepted = acceptedCluster(state.acceptor);
  if (known !== null) {
    // A voter that is being added may not be able to answer before it has accepted the record that
    // adds it; once that is known to be chosen, nobody answers those of the list before. The longer
    // list may also have a majority where the known one has lost it, and in a pair the own
    // vote may be its quorum.
    const newer = accepted !== null && accepted.votersVersion > known.votersVersion &&
      (accepted.voters.length <= known.voters.length || state.voters.alternate ||
        decidesAlone(state) || !canReach(state, votersOf(state, known, hasLentVote(state))));
    return votersOf(state, newer ? accepted : known, hasLentVote(state));
  }
  const all = everybody(state);
  if (accepted === null) return all;
  // Not at any price: with one node down, or in a large cluster, there may never be everybody.
  const half = accepted.version === 1 && state.voters.alternate && all !== null && isMyTurn(state);
  return half ? all : votersOf(state, accepted, hasLentVote(state));
}

/** A majority of the record's voters; the own vote, where it is a quorum. */
function votersOf(
  state: ClusterState,
  record: ClusterRecord,
  lent = false,
): Electorate {
  if (!lent && !decidesAlone(state)) return majorityIn(record);
  const voters = record.voters.filter(({ node }) => node === state.self.node);
  return { ...majorityIn(record), voters, needed: 1, ownVoteOnly: true };
}

/** All configured nodes with the ids they say; null while one of them has not been heard. */
export function everybody(state: ClusterState): Electorate | null {
  const voters: Voter[] = [];
  for (const { name } of state.config.nodes) {
    const voterId = saidVoterId(state, name);
    if (voterId === null) return null;
    voters.push({ node: name, voterId });
  }
  return { voters, votersVersion: 0, needed: voters.length };
}

/** The voter id that a node says; null: it is not heard. */
export function saidVoterId(state: ClusterState, node: string): string | null {
  if (node === state.self.node) return state.acceptor.voterId;
  const peer = state.membership.peers.get(node);
  return peer && isVoting(peer) ? peer.heartbeat?.voterId ?? null : null;
}

/** Whether the heartbeats of a voter arrive, with its listed id. */
export function isHeard(state: ClusterState, { node, voterId }: Voter): boolean {
  return saidVoterId(state, node) === voterId;
}

/** Whether a voter is heard, and also receives the messages of this node. */
export function canAnswer(state: ClusterState, voter: Voter): boolean {
  const peer = state.membership.peers.get(voter.node);
  return isHeard(state, voter) && (!peer || answers(peer, state.timing));
}

/** Whether enough of the voters answer for an operation to have a chance. */
export function canReach(
  state: ClusterState,
  { voters, needed }: Electorate,
  counts = canAnswer,
): boolean {
  if (needed === 1 && !hasListened(state)) return false;
  return voters.filter((voter) => counts(state, voter)).length >= needed;
}

/** Among nodes that all need everybody, the first in file order goes first. */
export function isMyTurn(state: ClusterState): boolean {
  const rank = state.config.nodes.findIndex(({ name }) => name === state.self.node);
  const since = state.now - (state.allHeardAt ?? state.now);
  return since >= rank * state.timing.deadtime;
}

/** Whether the peer's vote in the cluster's register is this node's, so that it can make itself `solo`. */
export function hasLentVote(state: ClusterState): boolean {
  if (state.config.cluster.quorum !== "fencing") return false;
  const record = acceptedCluster(state.acceptor);
  const peer = record && otherVoter(state, record);
  return record !== null && peer !== null && isLent(state, record, peer);
}

/** Nothing but `solo` may be decided by a lent vote, and that waits for the end of a fence. */
export function isLent(state: ClusterState, record: ClusterRecord, peer: Peer): boolean {
  const { fencing: { lent, pending }, pair } = state;
  return lent || (pending === null && pair.joint && lostItsState(state, record, peer));
}
