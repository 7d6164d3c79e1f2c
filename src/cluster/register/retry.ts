/** Handles an attempt that makes no progress: whether to wait, why it failed, and when to retry. */
import type { Refused } from "../../protocol/messages.ts";
import { nextBetween } from "../../protocol/random.ts";
import { type ClusterState, groupOfRegister, knownCluster } from "../state/cluster_state.ts";
import { answers, isAlive } from "../state/peer_state.ts";
import type { Attempt, Found, Register } from "../state/register_state.ts";

/** Precedence ends after so many failures in a row, in case two nodes both believe that they have it. */
const PRECEDENCE_FAILURES = 3;

/** Voters that have answered or may still answer: a dead or deaf one is not worth the time-out. */
export function canStillCount(state: ClusterState, attempt: Attempt): number {
  const answered = attempt.phase === "accept" ? attempt.accepted : attempt.promises;
  let count = 0;
  for (const { node } of attempt.electorate.voters) {
    if (attempt.refused.has(node)) continue;
    const peer = state.membership.peers.get(node);
    // One that the configuration here does not name is not heard.
    const mayAnswer = node === state.self.node || peer !== undefined && answers(peer, state.timing);
    if (answered.has(node) || attempt.blank.has(node) || mayAnswer) count++;
  }
  return count;
}

/**
 * How long the slowest voter that is heard may take to answer, milliseconds: a vote may wait for those that it
 * writes already.
 */
export function slowestVote({ voteTime, membership }: ClusterState): number {
  let slowest = voteTime;
  for (const peer of membership.peers.values()) {
    if (isAlive(peer)) slowest = Math.max(slowest, peer.heartbeat?.voteTime ?? 0);
  }
  return 2 * slowest;
}

/** The refusal that says most about what to do next. */
export function commonReason(attempt: Attempt): Refused["why"] {
  const reasons = [...attempt.refused.values()];
  return reasons.find((why) => why === "granted" || why === "restarted") ??
    reasons.find((why) => why === "votersVersion") ?? "ballot";
}

/** How long to wait after a failure: random between rivals, and longer for who only wants to know. */
export function backOff(
  state: ClusterState,
  register: Register,
  attempt: Attempt,
  granted: boolean,
): number {
  const { keepalive, deadtime } = state.timing;
  const { change, refusedFor } = attempt;
  // A voter that names its wait may be asked at its end; by the own clock it may come a little early.
  if (granted && refusedFor !== null) return Math.min(deadtime, refusedFor * 1.02 + 1);
  if (granted) return keepalive / 2;
  const most = Math.min(deadtime, keepalive * register.failures);
  // An agent that stops waits for what it reads, and an owner may write once a keepalive meanwhile.
  // A solo peer raises its ballots unseen, and the pair has no failover until this node has read.
  const catchesUp = attempt.rival === knownCluster(state)?.solo || isBecomingJoint(state);
  const pause = change !== null || state.phase === "stopping" || catchesUp
    ? nextBetween(state.random, keepalive / 16, Math.max(most, keepalive) / 4)
    : nextBetween(state.random, keepalive / 2, Math.max(most, 2 * keepalive));
  return hasPrecedence(state, register, attempt) ? pause : pause + timeForRival(state, attempt);
}

/** Whether this node cannot fence its peer before its reads of the groups' registers have succeeded. */
function isBecomingJoint({ config, pair }: ClusterState): boolean {
  return config.cluster.quorum === "fencing" && !pair.joint && pair.togetherSince !== null;
}

/**
 * Whether the rival expects this node to start the group. The rival then usually only reads, and waiting
 * for it would leave the group down until the next candidate loses its patience.
 */
function hasPrecedence(state: ClusterState, register: Register, { rival }: Attempt): boolean {
  const group = groupOfRegister(state, register.name);
  const peer = state.membership.peers.get(rival ?? "");
  if (!group || !peer || !answers(peer, state.timing)) return false;
  if (register.failures > PRECEDENCE_FAILURES) return false;
  if (register.known === null) return readRank(state, register) === 0;
  return group.decision.action === "take" && group.waiting?.on !== rival;
}

/** This node's place when several nodes read a register. The likely owners of its group go first. */
export function readRank(state: ClusterState, { name }: Register): number {
  const { prefer = [], candidates = [] } = groupOfRegister(state, name)?.config ?? {};
  const order = [...new Set([...prefer, ...candidates])];
  const place = order.indexOf(state.self.node);
  return place < 0 ? order.length : place;
}

/**
 * What a rival with a higher ballot needs to finish, milliseconds: two answers of the slowest voter. Each new
 * ballot would make it begin again. An attempt that ended quickly shows that no slow voter is needed.
 */
function timeForRival(state: ClusterState, { refused, startedAt }: Attempt): number {
  if (![...refused.values()].includes("ballot")) return 0;
  return Math.min(2 * slowestVote(state), 4 * (state.now - startedAt), 6 * state.timing.deadtime);
}

/**
 * Whether the value can never be chosen at this ballot: too many promised a higher one. Who was asked
 * again may have accepted before it promised: its first answer was lost then.
 */
export function isImpossible(attempt: Attempt): boolean {
  if (attempt.sentAt > attempt.acceptSentAt) return false;
  const lost = [...attempt.refused.values()].filter((why) => why === "ballot").length;
  return attempt.electorate.voters.length - lost < attempt.electorate.needed;
}

/**
 * Whether a refused attempt is not worth waiting for: those who may still answer are too few, or they
 * have been silent for a keepalive. Only a PREPARE is given up so early, as it leaves no doubt behind.
 */
export function isHopeless(state: ClusterState, attempt: Attempt, keepalive: number): boolean {
  if (canStillCount(state, attempt) < attempt.electorate.needed) return true;
  const { phase, promises, blank, electorate, startedAt } = attempt;
  return phase === "prepare" && promises.size + blank.size < electorate.needed &&
    state.now - startedAt >= keepalive;
}

/**
 * The promises to go by: without those whose value was refused, where the others suffice. null: those
 * do not suffice yet, and more may come.
 */
export function countedPromises(
  state: ClusterState,
  register: Register,
  attempt: Attempt,
): Found[] | null {
  const { promises, refused, blank, electorate: { voters, needed } } = attempt;
  const spared = (node: string) => !register.leaveOut.has(node);
  const others = [...promises].filter(([node]) => spared(node));
  if (others.length >= needed) return others.map(([, found]) => found);
  const awaited = voters.filter(({ node }) => {
    const peer = state.membership.peers.get(node);
    return spared(node) && peer !== undefined && answers(peer, state.timing) &&
      !promises.has(node) &&
      !refused.has(node) && !blank.has(node);
  });
  if (others.length + awaited.length >= needed) return null;
  return [...promises.values()];
}
