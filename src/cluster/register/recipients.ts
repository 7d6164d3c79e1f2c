/** Selects the recipients of an operation's messages, and their order. */
import type { ClusterRecord, Proposal } from "../../protocol/messages.ts";
import { isClusterRecord, type ReadonlyState } from "../state/cluster_state.ts";
import type { DeepReadonly } from "../state/deep_readonly.ts";
import { fencesForQuorum } from "../state/quorum_policy.ts";
import type { Attempt } from "../state/register_state.ts";
import { formerVoters } from "./voter_swap.ts";

/**
 * Returns the nodes that receive the ACCEPT now. These are the operation's voters, plus the voters
 * that the value lists if it changes the list or its proposer is `solo`.
 */
export function recipients(
  state: ReadonlyState,
  attempt: DeepReadonly<Attempt>,
  { value }: Proposal,
): Set<string> {
  const former = formerVoters(attempt);
  if (former !== null) return new Set(former.map(({ node }) => node));
  if (waitsForOwnVote(state, attempt, value)) return new Set([state.self.node]);
  const nodes = new Set(attempt.electorate.voters.map((voter) => voter.node));
  // Add them only in these cases. A node that decides alone must not overwrite the record of a peer
  // that also decides alone.
  if (changesVoters(attempt, value) || isSoleCopy(state, attempt, value)) {
    for (const { node } of value.voters) nodes.add(node);
  }
  return nodes;
}

/**
 * Whether the local vote must be durable before the peer is asked. A peer that the record names as
 * `solo` decides alone as soon as it accepts the record, and by then this voter must be unable to
 * forget it.
 */
function waitsForOwnVote(
  { self: { node } }: ReadonlyState,
  { accepted, electorate: { voters } }: DeepReadonly<Attempt>,
  value: Proposal["value"],
): boolean {
  return isClusterRecord(value) && value.solo !== undefined && value.solo !== node &&
    !accepted.has(node) && voters.some((voter) => voter.node === node);
}

/**
 * Whether this node is writing back a record that names it as `solo`. The peer decides nothing, so
 * it is safe to send it the record. A peer that missed its own admission needs the record in order
 * to read or promise.
 */
function isSoleCopy(
  state: ReadonlyState,
  { change, electorate }: DeepReadonly<Attempt>,
  value: Proposal["value"],
): value is ClusterRecord {
  return fencesForQuorum(state.config) && electorate.ownVoteOnly === true &&
    change === null && isClusterRecord(value) && value.solo === state.self.node;
}

/** Whether the value has a different voter list than the one under which it is proposed. */
export function changesVoters(
  attempt: DeepReadonly<Attempt>,
  value: Proposal["value"],
): value is ClusterRecord {
  return isClusterRecord(value) && value.votersVersion !== attempt.electorate.votersVersion;
}
