/**
 * The learner. A record is known to be chosen once a majority of its voters has accepted it at one
 * ballot. The proposer counts those answers. The voters also send them to every other
 * node, so that a successor can act on a release immediately, without a read.
 *
 * A learned record is equivalent to one that was read, with two exceptions. It does not resolve
 * doubt about this node's own ACCEPT. It also does not prove that the state is current, so a pause
 * of the agent or an administrator's command still requires a fresh read.
 */
import { sameBallot } from "../../protocol/ballot.ts";
import type { Accepted, Ballot } from "../../protocol/messages.ts";
import {
  type ClusterState,
  isClusterRecord,
  knownCluster,
  type ReadonlyState,
  requestHeartbeat,
} from "../state/cluster_state.ts";
import type { ReadonlyRegister, Register, Tally } from "../state/register_state.ts";
import { dropAttempt, resetRetries } from "./attempts.ts";
import { setKnown } from "./known.ts";
import { majorityOf, voteOf } from "./quorum.ts";

/**
 * Counts an acceptance, by the own voter or another one.
 *
 * @param votersVersion of the ACCEPT, which only the own voter can tell
 */
export function tallyAcceptance(
  state: ClusterState,
  from: string,
  message: Accepted,
  votersVersion?: number,
): void {
  const register = state.registers.get(message.register);
  if (!register || message.register === "cluster") return;
  const tally = tallyOf(state, register, message.ballot);
  tally.votersVersion = votersVersion ?? tally.votersVersion;
  tally.by.set(from, message.voterId);
  learn(state, register, tally);
}

/**
 * Finds or creates the tally of a ballot. Two tallies are kept, because answers to successive
 * ballots may arrive out of order.
 */
function tallyOf(state: ClusterState, register: Register, ballot: Ballot): Tally {
  const found = register.tallies.find((tally) => sameBallot(tally.ballot, ballot));
  if (found) return found;
  const tally: Tally = { ballot, at: state.now, votersVersion: null, by: new Map() };
  register.tallies.unshift(tally);
  register.tallies.length = Math.min(register.tallies.length, 2);
  return tally;
}

/**
 * Returns the time since which the local voter has held a record newer than the known one, or
 * -Infinity.
 */
export function newerSince(state: ReadonlyState, register: ReadonlyRegister): number {
  const [newest] = register.tallies;
  const accepted = state.acceptor.accepted.get(register.name);
  if (!newest || !accepted || !sameBallot(accepted.ballot, newest.ballot)) return -Infinity;
  const version = register.known?.record?.version ?? 0;
  return accepted.proposal.value.version > version ? newest.at : -Infinity;
}

function learn(state: ClusterState, register: Register, tally: Tally): void {
  const { known, attempt } = register;
  // If this node's own ACCEPT is in flight or in doubt, only its answers or a read can settle it.
  if (known === null || register.doubt || (attempt !== null && attempt.phase !== "prepare")) return;
  const accepted = state.acceptor.accepted.get(register.name);
  const cluster = knownCluster(state);
  if (!accepted || !cluster || !sameBallot(accepted.ballot, tally.ballot)) return;
  if (tally.votersVersion !== cluster.votersVersion) return;
  const { value } = accepted.proposal;
  if (isClusterRecord(value) || value.version <= (known.record?.version ?? 0)) return;
  const votes = [...tally.by].filter(([node, id]) => voteOf(cluster.voters, node, id)).length;
  if (votes < majorityOf(cluster.voters.length)) return;
  // An attempt in the PREPARE phase builds on an older record, and can be dropped without side
  // effects.
  dropAttempt(register);
  setKnown(state, register, { record: value, ballot: tally.ballot, at: state.now });
  resetRetries(register, state.now);
  // The owners announce a release and a take. Further heartbeats would only delay the start.
  const epoch = known.record && !isClusterRecord(known.record) ? known.record.epoch : null;
  if (value.owner !== null && value.epoch === epoch) requestHeartbeat(state);
}
