/**
 * The replacement of one voter by another.
 *
 * The record lists the former voters (`former`), because majorities of the old and new lists need
 * not intersect. Any node that proposes the record, including a reader that completes it, asks the
 * former voters first. It asks the new voter only after a majority of them has accepted. A new
 * voter that holds the record thus proves that the former voters cannot choose anything else.
 *
 * Both lists have the same size, and a new voter promises nothing until it holds the record that
 * lists it. Promises from a majority of the new list therefore either come from a majority of the
 * former voters, or include a voter that proves the record.
 *
 * The former voters, including one that remains a voter, may complete the record late, after the
 * new voters have moved on without that one. Their ballots do not override later decisions, because
 * a later record proves that the replacement was chosen. A proposer that finds a later record asks
 * the new voters and completes nothing else.
 */
import { compareBallots } from "../../protocol/ballot.ts";
import type { ClusterRecord, Proposal, Voter } from "../../protocol/messages.ts";
import { isClusterRecord } from "../state/cluster_state.ts";
import type { Attempt, Electorate, Found, Register } from "../state/register_state.ts";
import { isAcceptedBy, majorityIn } from "./quorum.ts";

/** The voters before whose majority still has to accept what the attempt proposes; null: none has to. */
export function formerVoters(attempt: Attempt): readonly Voter[] | null {
  const value = attempt.proposal?.value;
  if (value === undefined || !isClusterRecord(value) || value.former === undefined) return null;
  const { former, version } = value;
  if (isAcceptedBy(attempt, former)) return null;
  for (const [node, found] of attempt.promises) {
    const proves = !former.some((voter) => voter.node === node);
    if (proves && found?.proposal.value.version === version) return null;
  }
  return former;
}

/** The newest record that promises showed: the highest ballot's, but a swap's only if it is the last. */
export function newestOf(shown: readonly Found[]): Found {
  let newest: Found = null;
  for (const found of shown) {
    if (found && (!newest || compareBallots(found.ballot, newest.ballot) > 0)) newest = found;
  }
  const value = newest?.proposal.value;
  if (value === undefined || !isClusterRecord(value) || value.former === undefined) return newest;
  const later = shown.filter((found) => found && found.proposal.value.version > value.version);
  return later.length > 0 ? newestOf(later) : newest;
}

/** The voters to ask in place of these, if they showed what is later than the swap of one; or null. */
export function votersAfter(
  { voters, votersVersion }: Electorate,
  found: Found,
): Electorate | null {
  const value = found?.proposal.value;
  if (value === undefined || !isClusterRecord(value) || value.former !== undefined) return null;
  // The first record is made by everybody, and lists them as one of the files does.
  const isSwap = votersVersion > 0 && formerOf({ voters }, value.voters) !== undefined;
  return isSwap && value.votersVersion > votersVersion ? majorityIn(value) : null;
}

/** The voters before, to be named by a change of the list to `next`; undefined: majorities meet anyway. */
export function formerOf(
  { voters }: Pick<ClusterRecord, "voters">,
  next: readonly Voter[],
): readonly Voter[] | undefined {
  const comes = next.some(({ node }) => !voters.some((voter) => voter.node === node));
  const goes = voters.some(({ node }) => !next.some((voter) => voter.node === node));
  return comes && goes ? voters : undefined;
}

/** A change of a record that is known to be chosen needs the voters before that one no more. */
export function withoutFormer(register: Register, proposal: Proposal): Proposal {
  const { value } = proposal;
  const before = register.known?.record ?? null;
  if (!isClusterRecord(value) || before === null || !isClusterRecord(before)) return proposal;
  if (value.former === undefined || value.former !== before.former) return proposal;
  const { former: _settled, ...rest } = value;
  return { ...proposal, value: rest };
}
