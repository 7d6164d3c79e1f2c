/**
 * The definition of a quorum. All vote counting goes through this file, so a new quorum mode
 * changes one place. In every mode, any two quorums must share a voter that remembers its votes.
 */
import type { ClusterRecord, GroupRecord, Voter } from "../../protocol/messages.ts";
import { isClusterRecord, knownCluster, type ReadonlyState } from "../state/cluster_state.ts";
import type { DeepReadonly } from "../state/deep_readonly.ts";
import { isAlive, isMutuallyReachable } from "../state/peer_state.ts";
import type { Attempt, Electorate } from "../state/register_state.ts";
import { isEraSuperseded, ownEra } from "./era.ts";
import { decidesAlone } from "./pair_quorum.ts";
import { foreignVoterState } from "./foreign_voter_state.ts";

/** Returns the number of votes that form a majority. */
export function majorityOf(voters: number): number {
  return Math.floor(voters / 2) + 1;
}

/** Returns the electorate that requires a majority of the record's voters. */
export function majorityIn({ voters, votersVersion, era }: ClusterRecord): Electorate {
  const needed = majorityOf(voters.length);
  return { voters, votersVersion, needed, ...(era === undefined ? {} : { era }) };
}

/** Finds the listed voter with this node name and voter ID. */
export function voteOf(
  voters: readonly Voter[],
  node: string,
  voterId: string,
): Voter | undefined {
  return voters.find((voter) => voter.node === node && voter.voterId === voterId);
}

/** Whether a majority of these voters has accepted what the attempt proposes. */
export function isAcceptedBy(
  { acceptors }: DeepReadonly<Attempt>,
  voters: readonly Voter[],
): boolean {
  const votes = voters.filter(({ node, voterId }) => voteOf(acceptors, node, voterId));
  return votes.length >= majorityOf(voters.length);
}

/**
 * Whether a record found while forming a new cluster came from another cluster, because most of its
 * voters are not among these nodes. A node that accepted it could never reach a quorum again.
 */
export function isFromOtherCluster(record: GroupRecord | ClusterRecord, here: Electorate): boolean {
  if (here.votersVersion > 0 || !isClusterRecord(record)) return false;
  const left = record.voters.filter(({ node, voterId }) => voteOf(here.voters, node, voterId));
  return left.length < majorityOf(record.voters.length);
}

/** The current count of reachable voters. */
export interface Votes {
  /** Whether the reachable voters form a quorum. */
  readonly have: boolean;
  readonly votes: number;
  readonly needed: number;
  readonly expected: number;
  /** The listed voters that are not counted, each with the reason. */
  readonly missing: readonly { readonly node: string; readonly why: string }[];
}

/**
 * Whether the responsive voters form a quorum. This must be fast, because it runs several times per
 * event.
 */
export function hasQuorum(state: ReadonlyState): boolean {
  const record = knownCluster(state);
  if (record === null || isEraSuperseded(state)) return false;
  const needed = neededOf(state, record.voters.length);
  let votes = 0;
  for (const { node, voterId } of record.voters) {
    if (absence(state, node, voterId) === null) votes++;
  }
  return votes >= needed;
}

function neededOf(state: ReadonlyState, voters: number): number {
  return decidesAlone(state) ? 1 : majorityOf(voters);
}

/**
 * Counts the responsive voters. Before the first record exists, all configured nodes count as
 * voters.
 */
export function countVotes(state: ReadonlyState): Votes {
  const record = knownCluster(state);
  const missing: { node: string; why: string }[] = [];
  let votes = 0;
  const blank = foreignVoterState(state)?.blank ?? [];
  const voters: readonly { node: string; voterId?: string }[] = record?.voters ??
    state.config.nodes.map((node) => ({ node: node.name }));
  for (const { node, voterId } of voters) {
    const why = absence(state, node, voterId) ?? (blank.includes(node) ? "has no state" : null);
    if (why === null) votes++;
    else missing.push({ node, why });
  }
  return {
    have: hasQuorum(state),
    votes,
    needed: neededOf(state, voters.length),
    expected: voters.length,
    missing,
  };
}

function absence(state: ReadonlyState, node: string, voterId: string | undefined): string | null {
  if (node === state.self.node) {
    return voterId === undefined || voterId === state.acceptor.voterId ? null : "lost its state";
  }
  const peer = state.membership.peers.get(node);
  if (peer === undefined) return "not in the configuration";
  if (!isAlive(peer)) return peer.liveness === "dead" ? "dead" : "not heard yet";
  if (peer.heartbeat === null) return "starting";
  if (!isMutuallyReachable(peer, state.timing)) return "receives no heartbeats from this node";
  if (peer.hasLostVotes) return "has forgotten its votes";
  if ((peer.heartbeat.era ?? 0) !== ownEra(state)) return "in another era";
  return voterId === undefined || voterId === peer.heartbeat.voterId ? null : "lost its state";
}
