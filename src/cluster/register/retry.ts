/** Handles an attempt that makes no progress: whether to wait, why it failed, and when to retry. */
import type { Refused } from "../../protocol/messages.ts";
import { nextBetween } from "../../protocol/random.ts";
import { groupOfRegister, knownCluster, type ReadonlyState } from "../state/cluster_state.ts";
import { isAdoptable } from "../state/group_state.ts";
import type { DeepReadonly } from "../state/deep_readonly.ts";
import { isAlive, isMutuallyReachable } from "../state/peer_state.ts";
import { fencesForQuorum } from "../state/quorum_policy.ts";
import type { AcceptedValue, Attempt, ReadonlyRegister } from "../state/register_state.ts";

/** Precedence ends after so many failures in a row, in case two nodes both believe that they have it. */
const PRECEDENCE_FAILURES = 3;

/**
 * Counts the voters that have agreed or may still agree. Dead and unresponsive voters are excluded,
 * to avoid waiting for the timeout.
 */
export function possibleVotes(state: ReadonlyState, attempt: DeepReadonly<Attempt>): number {
  const answered = attempt.phase === "accept" ? attempt.accepted : attempt.promises;
  let count = 0;
  for (const { node } of attempt.electorate.voters) {
    if (attempt.refused.has(node)) continue;
    const peer = state.membership.peers.get(node);
    // A voter that is missing from the local configuration has no peer entry and cannot answer.
    const mayAnswer = node === state.self.node ||
      peer !== undefined && isMutuallyReachable(peer, state.timing);
    if (answered.has(node) || attempt.blank.has(node) || mayAnswer) count++;
  }
  return count;
}

/**
 * Returns how many milliseconds the slowest reachable voter may need to answer. This is twice its
 * write time, because a vote may have to wait for a write in progress.
 */
export function slowestVote({ voteTime, membership }: ReadonlyState): number {
  let slowest = voteTime;
  for (const peer of membership.peers.values()) {
    if (isAlive(peer)) slowest = Math.max(slowest, peer.heartbeat?.voteTime ?? 0);
  }
  return 2 * slowest;
}

/** Returns the refusal reason that matters most for the retry. */
export function commonReason(attempt: DeepReadonly<Attempt>): Refused["why"] {
  const reasons = [...attempt.refused.values()];
  return reasons.find((why) => why === "granted" || why === "restarted") ??
    reasons.find((why) => why === "votersVersion") ?? "ballot";
}

/**
 * Returns the delay before a retry. It is random, to separate competing proposers, and longer for
 * reads than for changes.
 */
export function backOff(
  state: ReadonlyState,
  register: ReadonlyRegister,
  attempt: DeepReadonly<Attempt>,
  granted: boolean,
): number {
  const { keepalive, deadtime } = state.timing;
  const { change, refusedFor } = attempt;
  // Retry when the voter's refusal expires. Add 2% because the local clock may run faster.
  if (granted && refusedFor !== null) return Math.min(deadtime, refusedFor * 1.02 + 1);
  if (granted) return keepalive / 2;
  const most = Math.min(deadtime, keepalive * register.failures);
  // Some reads also use the short delay. A stopping agent waits for its read, while the owner may
  // write once per `keepalive`. A solo peer raises its ballots unseen, and the cluster cannot fail
  // over until this node has read. An adoption must be complete before the lease expires.
  const catchesUp = attempt.rival === knownCluster(state)?.solo || isBecomingJoint(state) ||
    delaysAdoption(state, register);
  const pause = change !== null || state.phase === "stopping" || catchesUp
    ? nextBetween(state.random, keepalive / 16, Math.max(most, keepalive) / 4)
    : nextBetween(state.random, keepalive / 2, Math.max(most, 2 * keepalive));
  return hasPrecedence(state, register, attempt) ? pause : pause + timeForRival(state, attempt);
}

/** Whether this node cannot fence its peer before its reads of the groups' registers have succeeded. */
function isBecomingJoint({ config, pair }: ReadonlyState): boolean {
  return fencesForQuorum(config) && !pair.joint && pair.togetherSince !== null;
}

/**
 * Whether the rival expects this node to start the group. The rival then usually only reads, and waiting
 * for it would leave the group down until the next candidate loses its patience.
 */
function hasPrecedence(
  state: ReadonlyState,
  register: ReadonlyRegister,
  { rival }: DeepReadonly<Attempt>,
): boolean {
  const group = groupOfRegister(state, register.name);
  const peer = state.membership.peers.get(rival ?? "");
  if (!group || !peer || !isMutuallyReachable(peer, state.timing)) return false;
  if (register.failures > PRECEDENCE_FAILURES) return false;
  if (register.known === null) return readRank(state, register) === 0;
  return group.placement.decision.action === "take" && group.placement.waiting?.on !== rival;
}

/** This node's place when several nodes read a register. The likely owners of its group go first. */
export function readRank(state: ReadonlyState, { name }: ReadonlyRegister): number {
  const { prefer = [], candidates = [] } = groupOfRegister(state, name)?.config ?? {};
  const order = [...new Set([...prefer, ...candidates])];
  const place = order.indexOf(state.self.node);
  return place < 0 ? order.length : place;
}

/**
 * Returns the milliseconds to leave to a proposer with a higher ballot, which any new ballot would
 * force to restart. It needs two answers from the slowest voter. The time is shorter if this
 * attempt failed quickly, which shows that no slow voter is needed.
 */
function timeForRival(state: ReadonlyState, { refused, startedAt }: DeepReadonly<Attempt>): number {
  if (![...refused.values()].includes("ballot")) return 0;
  return Math.min(2 * slowestVote(state), 4 * (state.now - startedAt), 6 * state.timing.deadtime);
}

/**
 * Whether the value can never be chosen at this ballot, because too many voters promised a higher
 * one. This is unknown after a retransmission, because a voter may have accepted the first message
 * and its answer may have been lost.
 */
export function cannotBeChosen(attempt: DeepReadonly<Attempt>): boolean {
  if (attempt.sentAt > attempt.acceptSentAt) return false;
  const lost = [...attempt.refused.values()].filter((why) => why === "ballot").length;
  return attempt.electorate.voters.length - lost < attempt.electorate.needed;
}

/**
 * Whether to abandon an attempt that a voter has refused, because the remaining voters are too few
 * or have been silent for `keepalive`. Silence ends only a PREPARE, because abandoning an ACCEPT
 * would leave its outcome in doubt.
 */
export function isHopeless(
  state: ReadonlyState,
  attempt: DeepReadonly<Attempt>,
  keepalive: number,
): boolean {
  if (possibleVotes(state, attempt) < attempt.electorate.needed) return true;
  const { phase, promises, blank, electorate, startedAt } = attempt;
  return phase === "prepare" && promises.size + blank.size < electorate.needed &&
    state.now - startedAt >= keepalive;
}

/**
 * Selects the promises to use. Promises with a value whose write-back was refused are omitted if
 * the others form a quorum. Returns null if the others do not form one yet but still may.
 */
export function countedPromises(
  state: ReadonlyState,
  register: ReadonlyRegister,
  attempt: DeepReadonly<Attempt>,
): AcceptedValue[] | null {
  const { promises, refused, blank, electorate: { voters, needed } } = attempt;
  const spared = (node: string) => !register.ignoredVoters.has(node);
  const others = [...promises].filter(([node]) => spared(node));
  if (others.length >= needed) return others.map(([, found]) => found);
  const awaited = voters.filter(({ node }) => {
    const peer = state.membership.peers.get(node);
    return spared(node) && peer !== undefined && isMutuallyReachable(peer, state.timing) &&
      !promises.has(node) &&
      !refused.has(node) && !blank.has(node);
  });
  if (others.length + awaited.length >= needed) return null;
  return [...promises.values()];
}

/** An adoption needs the record of its group and that of the cluster. */
function delaysAdoption(state: ReadonlyState, { name }: ReadonlyRegister): boolean {
  if (name === "cluster") return state.groups.values().some(isAdoptable);
  const group = groupOfRegister(state, name);
  return !!group && isAdoptable(group);
}
