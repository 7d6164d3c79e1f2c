/** Selects the recipients of an operation's messages, and their order. */
import type { ClusterRecord, Proposal } from "../../protocol/messages.ts";
import { type ClusterState, isClusterRecord } from "../state/cluster_state.ts";
import type { Attempt } from "../state/register_state.ts";
import { formerVoters } from "./voter_swap.ts";

/** Voters of the operation; those of the value, too, where it changes them or its proposer is `solo`. */
export function recipients(
  state: ClusterState,
  attempt: Attempt,
  { value }: Proposal,
): Set<string> {
  const former = formerVoters(attempt);
  if (former !== null) return new Set(former.map(({ node }) => node));
  if (waitsForOwnVote(state, attempt, value)) return new Set([state.self.node]);
  const nodes = new Set(attempt.electorate.voters.map((voter) => voter.node));
  // Otherwise a node that decides alone would put its record over the one of a peer that does so too.
  if (changesVoters(attempt, value) || isSoleCopy(state, attempt, value)) {
    for (const { node } of value.voters) nodes.add(node);
  }
  return nodes;
}

/**
 * Whom the record names `solo` decides alone as soon as it accepts that. By then this voter, whose vote it
 * goes without, must not be able to forget it: so the own vote comes first, and is durable.
 */
function waitsForOwnVote(
  { self: { node } }: ClusterState,
  { accepted, electorate: { voters } }: Attempt,
  value: Proposal["value"],
): boolean {
  return isClusterRecord(value) && value.solo !== undefined && value.solo !== node &&
    !accepted.has(node) && voters.some((voter) => voter.node === node);
}

/**
 * Whether the record that is written back names this node `solo`: then its peer decides nothing, and
 * one that was admitted without hearing of it can neither read nor promise before it holds the record.
 */
function isSoleCopy(
  state: ClusterState,
  { change, electorate }: Attempt,
  value: Proposal["value"],
): value is ClusterRecord {
  return state.config.cluster.quorum === "fencing" && electorate.ownVoteOnly === true &&
    change === null && isClusterRecord(value) && value.solo === state.self.node;
}

/** Whether the value lists other voters than those that decide it. */
export function changesVoters(attempt: Attempt, value: Proposal["value"]): value is ClusterRecord {
  return isClusterRecord(value) && value.votersVersion !== attempt.electorate.votersVersion;
}
