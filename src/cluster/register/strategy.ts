/**
 * This cluster's extensions to textbook quorums: lent votes, the reunion of two nodes, the
 * replacement of voters, and eras.
 */
import type { Proposal } from "../../protocol/messages.ts";
import {
  type ClusterState,
  groupOfRegister,
  isClusterRecord,
  type ReadonlyState,
} from "../state/cluster_state.ts";
import { needsMajority } from "../state/quorum_policy.ts";
import type {
  AcceptedValue,
  Attempt,
  ReadonlyRegister,
  Register,
} from "../state/register_state.ts";
import { hasEnoughAnswers } from "./blank_voters.ts";
import { isAcceptedBy, isFromOtherCluster, voteOf } from "./quorum.ts";
import { changesVoters, recipients } from "./recipients.ts";
import type { PromiseResult, Strategy } from "./register.ts";
import { countedPromises } from "./retry.ts";
import { awaitsClaims, mergeRecords } from "./partition_merge.ts";
import { formerVoters, newestOf, votersAfter } from "./voter_swap.ts";

/** Returns the quorum rules for the running operation on a register. */
export function strategyFor(state: ClusterState, register: Register): Strategy {
  return {
    counted: (attempt) => {
      const counted = countedPromises(state, register, attempt);
      return counted !== null && awaitsClaims(state, register.name, counted) ? null : counted;
    },
    hasEnoughAnswers: (attempt) => hasEnoughAnswers(state, attempt),
    shown: (attempt, counted) => show(state, register, attempt, counted),
    // A record that changes the voters also needs a majority of the new list, so agreement in the
    // old list proves nothing.
    isProven: (attempt, { proposal }) =>
      attempt.blank.size === 0 && !register.forceWriteBack &&
      !changesVoters(attempt, proposal.value),
    mayComplete: ({ electorate }, { proposal }) => !isFromOtherCluster(proposal.value, electorate),
    recipients: (attempt, proposal) => recipients(state, attempt, proposal),
    accepted: (attempt, from, voterId) => count(state, attempt, from, voterId),
  };
}

function show(
  state: ClusterState,
  register: Register,
  { electorate }: Attempt,
  counted: readonly AcceptedValue[],
): PromiseResult {
  const newest = newestOf(counted);
  const instead = mergeRecords(state, register.name, counted);
  if (instead !== null) return { instead };
  const voters = votersAfter(electorate, newest);
  return voters === null ? { newest: asCopy(state, register, newest) } : { voters };
}

/**
 * A take that is known to be chosen has had its effect, so it is written back without `takes`. A
 * voter that has just joined or started would otherwise refuse it for a whole window.
 */
function asCopy(
  state: ReadonlyState,
  register: ReadonlyRegister,
  found: AcceptedValue,
): AcceptedValue {
  if (!found?.proposal.takes || !needsMajority(state.config)) return found;
  const { ballot, proposal: { value } } = found;
  return isChosen(state, register, value) ? { ballot, proposal: { value } } : found;
}

/**
 * A restarted agent has not read any record yet, but it knows that the previous process started
 * resources only after their take was chosen.
 */
function isChosen(
  state: ReadonlyState,
  { name, known }: ReadonlyRegister,
  value: Proposal["value"],
): boolean {
  if (value.version === known?.record?.version) return true;
  return !isClusterRecord(value) && value.owner?.node === state.self.node &&
    value.epoch === groupOfRegister(state, name)?.leftoverEpoch;
}

/**
 * Counts an ACCEPTED towards each required majority: of the operation's voters, of the value's new
 * list, and of the list before a swap.
 */
function count(
  state: ClusterState,
  attempt: Attempt,
  from: string,
  voterId: string,
): ReturnType<Strategy["accepted"]> {
  const proposal = attempt.proposal!;
  const { voters, needed } = attempt.electorate;
  const asked = () => [...recipients(state, attempt, proposal)].join();
  const askedBefore = asked();
  attempt.acceptors.push({ node: from, voterId });
  if (voteOf(voters, from, voterId)) attempt.accepted.add(from);
  const { value } = proposal;
  const chosen = attempt.accepted.size >= needed && formerVoters(attempt) === null &&
    (!changesVoters(attempt, value) || isAcceptedBy(attempt, value.voters));
  return { more: asked() !== askedBefore, chosen };
}
