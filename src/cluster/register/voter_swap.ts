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
import type { ClusterRecord, PromiseMessage, Proposal, Voter } from "../../protocol/messages.ts";
import { isClusterRecord, knownCluster, type ReadonlyState } from "../state/cluster_state.ts";
import type { DeepReadonly } from "../state/deep_readonly.ts";
import type {
  AcceptedValue,
  Attempt,
  Electorate,
  ReadonlyRegister,
} from "../state/register_state.ts";
import { acceptedCluster } from "./own_voter.ts";
import { isAcceptedBy, majorityIn } from "./quorum.ts";

/**
 * Returns the voter list from before a swap if a majority of it must still accept the proposal, and
 * otherwise null.
 */
export function formerVoters(attempt: DeepReadonly<Attempt>): readonly Voter[] | null {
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

/**
 * Whether a new voter has promised before it holds the record that lists it, as a voter of a past era
 * does. With that promise, the record could be completed although the former voters chose another.
 */
export function isPremature(state: ReadonlyState, from: string, promise: PromiseMessage): boolean {
  if (promise.register !== "cluster" || promise.accepted !== undefined) return false;
  const { former, votersVersion } = acceptedCluster(state.acceptor) ?? {};
  return former !== undefined && former.every(({ node }) => node !== from) &&
    knownCluster(state)?.votersVersion !== votersVersion;
}

/**
 * Returns the record with the highest ballot. If that record is a swap, a record with a later
 * version overrides it.
 */
export function newestOf(shown: readonly AcceptedValue[]): AcceptedValue {
  let newest: AcceptedValue = null;
  for (const found of shown) {
    if (found && (!newest || compareBallots(found.ballot, newest.ballot) > 0)) newest = found;
  }
  const value = newest?.proposal.value;
  if (value === undefined || !isClusterRecord(value) || value.former === undefined) return newest;
  const later = shown.filter((found) => found && found.proposal.value.version > value.version);
  return later.length > 0 ? newestOf(later) : newest;
}

/**
 * Returns the voters to ask instead, if the found record is later than a swap of one of the asked
 * voters. Returns null otherwise.
 */
export function votersAfter(
  { voters, votersVersion }: Electorate,
  found: AcceptedValue,
): Electorate | null {
  const value = found?.proposal.value;
  if (value === undefined || !isClusterRecord(value) || value.former !== undefined) return null;
  // The first record is never a swap. All nodes vote on it, and its list comes from one node's
  // configuration.
  const isSwap = votersVersion > 0 && formerOf({ voters }, value.voters) !== undefined;
  return isSwap && value.votersVersion > votersVersion ? majorityIn(value) : null;
}

/**
 * Returns the `former` field for a change of the voter list to `next`. It is undefined unless the
 * change is a swap, because the majorities otherwise intersect anyway.
 */
export function formerOf(
  { voters }: Pick<ClusterRecord, "voters">,
  next: readonly Voter[],
): readonly Voter[] | undefined {
  const comes = next.some(({ node }) => !voters.some((voter) => voter.node === node));
  const goes = voters.some(({ node }) => !next.some((voter) => voter.node === node));
  return comes && goes ? voters : undefined;
}

/**
 * Removes an inherited `former` from a new record. The swap is known to be chosen, so its former
 * voters are no longer needed.
 */
export function withoutFormer(register: ReadonlyRegister, proposal: Proposal): Proposal {
  const { value } = proposal;
  const before = register.known?.record ?? null;
  if (!isClusterRecord(value) || before === null || !isClusterRecord(before)) return proposal;
  if (value.former === undefined || value.former !== before.former) return proposal;
  const { former: _settled, ...rest } = value;
  return { ...proposal, value: rest };
}

/** Whether the record adds a third voter to a pair. See `voters/pair_growth.ts`. */
export function isGrownPair({ former, voters }: ClusterRecord): boolean {
  return former?.length === 2 && voters.length === 3;
}
