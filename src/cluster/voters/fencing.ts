/**
 * Quorum mode `fencing`: a joint node fences a peer that does not respond. Only after the fencing
 * is *confirmed* may the node use the peer's vote, until the peer has copied every register and
 * votes again. Unconfirmed fencing changes nothing; it is reported and retried.
 *
 * A confirmation means that the peer was powered off at some time after the request. Every agent
 * process of the peer that was seen earlier has therefore ended. A later process is not joint and
 * can decide nothing without this node. Two nodes that fence each other cannot both receive a
 * confirmation and be alive, because each would have been off before the other was told so.
 *
 * In mode `majority`, a fence gives no vote. It only lets this node take the groups that require
 * one, see `groups/lease/required_fence.ts`.
 *
 * @module
 */
import { devicesOf } from "../../config/types.ts";
import type { ClusterEvent } from "../../protocol/events.ts";
import {
  awaitingFence,
  epochsOf,
  markFenced,
  ownerToFence,
} from "../groups/lease/required_fence.ts";
import { endRun } from "../liveness.ts";
import { isLent } from "../register/electorate.ts";
import { isEraSuperseded } from "../register/era.ts";
import { acceptedCluster } from "../register/own_voter.ts";
import { otherVoter } from "../register/pair_quorum.ts";
import { abandonJoint } from "../register/proposer.ts";
import {
  type ClusterState,
  emit,
  knownCluster,
  logEvent,
  type ReadonlyState,
  requestHeartbeat,
} from "../state/cluster_state.ts";
import type { PendingFence } from "../state/pair_state.ts";
import { isAlive, isMutuallyReachable, type Peer, type ReadonlyPeer } from "../state/peer_state.ts";
import { decidesApart, fencesForQuorum, needsMajority } from "../state/quorum_policy.ts";
import { fenceTime } from "./fence_time.ts";
import { becomeSolo, endSolo } from "./solo.ts";

/** The maximum delay between fencing attempts, in milliseconds. */
const MAX_RETRY_DELAY_MS = 60_000;
/**
 * A result counts as lost this many milliseconds after the timeouts of all fence devices have
 * passed.
 */
const ANSWER_GRACE = 60_000;

/**
 * Fences the peer when something is waiting for its vote, uses the vote of a fenced peer, and
 * returns the vote when the peer rejoins.
 */
export function driveFencing(state: ClusterState): void {
  // Nothing is decided in a superseded era, and this node's ballots would obstruct the node that
  // admits it.
  if (decidesApart(state.config) || isEraSuperseded(state)) return;
  if (needsMajority(state.config)) return fenceForGroups(state);
  const record = knownCluster(state);
  const peer = record && otherVoter(state, record);
  if (record === null || peer === null) return;
  const { fencing } = state;
  if (acceptedCluster(state.acceptor)?.solo === state.self.node) {
    fencing.lent = false;
    return endSolo(state, record, peer);
  }
  if (fencing.pending !== null) return watchPending(state, fencing.pending);
  if (isLent(state, record, peer)) return becomeSolo(state, record, peer);
  if (isMutuallyReachable(peer, state.timing)) return forgetFailures(state);
  if (state.now >= Math.max(fenceTime(state, peer), fencing.retryAt)) {
    const why = isAlive(peer) ? "does not receive its heartbeats" : "has stopped responding";
    requestFence(state, peer, why);
  }
}

function fenceForGroups(state: ClusterState): void {
  const { fencing, now } = state;
  if (fencing.pending !== null) return watchPending(state, fencing.pending);
  const waiting = awaitingFence(state);
  if (waiting.length === 0) return forgetFailures(state);
  for (const group of now < fencing.retryAt ? [] : waiting) {
    const peer = ownerToFence(state, group);
    if (peer !== null) {
      return requestFence(state, peer, `did not release group ${group.config.name}`);
    }
  }
}

/** Whether a fence is running or will be attempted, unless one has already failed. */
export function expectsFence(state: ReadonlyState): boolean {
  if (state.fencing.pending !== null) return true;
  const record = knownCluster(state);
  const peer = record && otherVoter(state, record);
  return fencesForQuorum(state.config) && peer !== null &&
    state.fencing.failures === 0 && fenceTime(state, peer) < Infinity;
}

function requestFence(state: ClusterState, peer: ReadonlyPeer, why: string): void {
  const { fencing, now } = state;
  const attempt = ++fencing.attempt;
  const epochs = epochsOf(state, peer.node);
  fencing.target = peer.node;
  fencing.pending = { incarnation: peer.incarnation, epochs, at: now };
  const text = `${state.self.node} is fencing ${peer.node}, which ${why}`;
  const known = {
    attempt,
    silentForMs: now - (peer.lastHeard ?? now),
    incarnation: peer.incarnation,
  };
  logEvent(state, "warning", "fence", text, known, { node: peer.node });
  emit(state, { type: "fence", node: peer.node, attempt });
}

function watchPending(state: ClusterState, { at }: PendingFence): void {
  const { target: node, attempt } = state.fencing;
  const methods = state.config.nodes.find(({ name }) => name === node)?.fence ?? [];
  const most = methods.flatMap(devicesOf).reduce((sum, { timeout }) => sum + timeout, ANSWER_GRACE);
  if (state.now - at < most) return;
  handleFenced(state, {
    type: "fenced",
    node,
    attempt,
    confirmed: false,
    detail: "the fence command did not return a result",
  });
}

/** Handles the result of a `fence` effect. */
export function handleFenced(
  state: ClusterState,
  { node, attempt, confirmed, detail }: Extract<ClusterEvent, { type: "fenced" }>,
): void {
  const { fencing, now, timing } = state;
  const { pending } = fencing;
  const peer = state.membership.peers.get(node);
  const isLast = fencing.attempt === attempt && fencing.target === node;
  if (pending === null || !isLast) return;
  fencing.pending = null;
  const known = { attempt, tookMs: now - pending.at, detail };
  if (!confirmed) {
    fencing.failures++;
    fencing.detail = detail;
    const pause = Math.max(1000, timing.deadtime) * 2 ** Math.min(fencing.failures - 1, 10);
    fencing.retryAt = now + Math.min(MAX_RETRY_DELAY_MS, pause);
    const text = `Fencing of ${node} failed, so ${state.self.node} cannot take over: ${detail}`;
    return logEvent(state, "error", "fence-failed", text, known, { node });
  }
  forgetFailures(state);
  // A push may have removed the node meanwhile, and then it has no vote to lend.
  if (needsMajority(state.config) || peer === undefined) {
    markFenced(state, pending.epochs);
    return logEvent(state, "warning", "fence-confirmed", `${node} was fenced`, known, { node });
  }
  if (peer.incarnation > pending.incarnation) {
    const text = `${node} was fenced and has already rejoined the cluster`;
    return logEvent(state, "info", "fence-over", text, known, { node });
  }
  usePeerVote(
    state,
    peer,
    `${node} was fenced. ${state.self.node} uses its vote until it rejoins`,
    known,
  );
}

/** Resets the count of failed fencing attempts and the retry delay. */
function forgetFailures({ fencing }: ClusterState): void {
  fencing.failures = 0;
  fencing.detail = "";
  fencing.retryAt = 0;
}

/** Records that the peer is powered off, so its agent has ended and this node may use its vote. */
export function usePeerVote(
  state: ClusterState,
  peer: Peer,
  text: string,
  known: Readonly<Record<string, string | number | boolean>>,
): void {
  logEvent(state, "warning", "fence-confirmed", text, known, { node: peer.node });
  endRun(state, peer);
  for (const register of state.registers.values()) abandonJoint(state, register);
  forgetFailures(state);
  state.fencing.pending = null;
  state.fencing.lent = true;
  requestHeartbeat(state);
}

/** A fence that was requested in an earlier era lends no vote in the new one. */
export function forgetLentVote({ fencing }: ClusterState): void {
  fencing.pending = null;
  fencing.lent = false;
}
