/**
 * Voters that hold no value in a register. Such a voter may have joined after the value was chosen,
 * so its answer (`noState`) is weaker than a promise. This file defines when that answer counts.
 *
 * The rules rely on `voters/voter_change.ts`: a list of voters differs from the previous list by at
 * most one new voter, and a majority of the previous list holds every chosen value.
 */
import type { ClusterRecord, Voter } from "../../protocol/messages.ts";
import { knownCluster, type ReadonlyState } from "../state/cluster_state.ts";
import type { DeepReadonly } from "../state/deep_readonly.ts";
import { isAlive } from "../state/peer_state.ts";
import type { Attempt } from "../state/register_state.ts";
import { reportedVoterId } from "./electorate.ts";
import { ownEra } from "./era.ts";
import { acceptedCluster, ownVotersVersion } from "./own_voter.ts";
import { majorityOf } from "./quorum.ts";
import { isGrownPair } from "./voter_swap.ts";

/**
 * How many of so many voters must answer if blank ones are counted. Without the one that may be new,
 * the others still meet every majority of the previous list. For an even number it is a majority.
 */
export function answersNeeded(voters: number): number {
  return Math.min(voters, majorityOf(voters + 1));
}

/** Whether promises and blank answers together show every value that may have been chosen. */
export function hasEnoughAnswers(state: ReadonlyState, attempt: DeepReadonly<Attempt>): boolean {
  const { promises, blank, electorate: { voters, votersVersion, needed } } = attempt;
  const answers = promises.size + blank.size;
  if (answers < needed) return false;
  if (answers >= answersNeeded(voters.length)) return true;
  // A majority of a pair is the whole pair, so either former voter holds every chosen value.
  const record = knownCluster(state);
  if (record?.votersVersion === votersVersion && isGrownPair(record)) return true;
  // A voter is replaced only after every register was read, so a register that all other voters
  // find empty must not wait for that voter.
  return [...promises.values()].every((found) => found === null) &&
    voters.every((voter) =>
      promises.has(voter.node) || blank.has(voter.node) || isGone(state, voter)
    );
}

/** Whether a voter will never answer: its node has a new id, or is silent and was removed by a push. */
function isGone(state: ReadonlyState, { node, voterId }: Voter): boolean {
  const said = reportedVoterId(state, node);
  if (said !== null) return said !== voterId;
  const { hash, nodes } = state.pushed;
  return knownCluster(state)?.config === hash && !nodes.some(({ name }) => name === node);
}

/** Counts the voters that are reachable and hold a value in every register that has a record. */
export function holders(state: ReadonlyState, voters: readonly Voter[]): number {
  return voters.filter((voter) => isHolder(state, voter)).length;
}

/** Whether a voter is heard and holds every register that has a record. */
export function isHolder(state: ReadonlyState, { node, voterId }: Voter): boolean {
  if (node !== state.self.node) {
    const peer = state.membership.peers.get(node);
    return peer !== undefined && isAlive(peer) && peer.heartbeat?.voterId === voterId &&
      peer.heartbeat.lacks === 0;
  }
  const { acceptor, groups, registers } = state;
  return voterId === acceptor.voterId && acceptedCluster(acceptor) !== null &&
    [...groups.values()].every(({ register }) =>
      acceptor.accepted.has(register) || registers.get(register)?.known?.record === null
    );
}

/**
 * Whether the own voter holds everything that was chosen before the present list, so that it answers an
 * empty register with an ordinary promise. The note is written independently of the voter's log, and
 * counts only for a log that is at least as complete as it was then.
 */
export function isFilled(state: ReadonlyState): boolean {
  const { acceptor, seenVotes, self } = state;
  const { voterId, era = 0, filled } = seenVotes.get(self.node) ?? {};
  return filled !== undefined && voterId === acceptor.voterId && era === ownEra(state) &&
    filled.votersVersion === ownVotersVersion(state) && acceptor.accepted.size >= filled.registers;
}

/**
 * Whether the own voter may be noted as filled. Every voter must have moved to this list, and none may
 * hold more registers: that covers groups which the own configuration does not name.
 */
export function hasCaughtUp(state: ReadonlyState, record: ClusterRecord): boolean {
  const { voters, votersVersion, era = 0 } = record;
  if (ownVotersVersion(state) !== votersVersion || ownEra(state) !== era) return false;
  const held = state.acceptor.accepted.size - 1;
  return voters.every((voter) => {
    if (!isHolder(state, voter)) return false;
    const heartbeat = state.membership.peers.get(voter.node)?.heartbeat;
    return !heartbeat || heartbeat.votersVersion === votersVersion &&
        (heartbeat.era ?? 0) === era && heartbeat.holds <= held;
  });
}
