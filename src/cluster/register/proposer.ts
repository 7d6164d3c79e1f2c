/**
 * Runs operations on a register, one at a time. `register.ts` evaluates the voters' answers, and
 * `strategy.ts` adds the quorum rules.
 *
 * A change is a compare-and-set on a version that is **known to be chosen**. Its PREPARE finds that
 * version at a majority, or completes a newer value instead, so no value is ever built on one that
 * was not chosen. An ACCEPT whose outcome is unknown may take effect later. The register is then in
 * doubt, and nothing is decided before a quorum read.
 */
import { formatBallot, sameBallot } from "../../protocol/ballot.ts";
import type {
  Accepted,
  Ballot,
  PendingGeneration,
  PromiseMessage,
  Refused,
  RegisterName,
} from "../../protocol/messages.ts";
import {
  type ClusterState,
  emit,
  logEvent,
  type ReadonlyState,
  sendTo,
} from "../state/cluster_state.ts";
import type { DeepReadonly } from "../state/deep_readonly.ts";
import type {
  AcceptedValue,
  Attempt,
  Change,
  Electorate,
  Outcome,
  ReadonlyRegister,
  Register,
} from "../state/register_state.ts";
import {
  beginAttempt,
  countAllVoters,
  dropAttempt,
  leaveOutHolders,
  raiseBallot,
  recordFailure,
  requestRead,
  scheduleAttempt,
} from "./attempts.ts";
import { emptyVersion } from "./era.ts";
import { indexVolume, settle } from "./known.ts";
import { tallyAcceptance } from "./learner.ts";
import { decidesAlone } from "./pair_quorum.ts";
import { voteOf } from "./quorum.ts";
import { changesVoters } from "./recipients.ts";
import { afterPromise } from "./register.ts";
import {
  backOff,
  cannotBeChosen,
  commonReason,
  isHopeless,
  possibleVotes,
  slowestVote,
} from "./retry.ts";
import { strategyFor } from "./strategy.ts";
import { isPremature, withoutFormer } from "./voter_swap.ts";

/** Whether the register must be read before anything can be decided from it. */
export function needsRead(register: ReadonlyRegister): boolean {
  return register.known === null || register.doubt || register.wantRead ||
    register.heardVersion > (register.known.record?.version ?? 0);
}

/** Whether a quorum has shown the register's value since that time. Asks for a read if none has. */
export function ensureReadSince(register: Register, since: number): boolean {
  if (register.confirmedAt < since) requestRead(register);
  return !needsRead(register);
}

/** Whether an operation may start: none is running, and the retry delay has passed. */
export function isFree(state: ReadonlyState, register: ReadonlyRegister): boolean {
  return register.attempt === null && state.now >= register.notBefore;
}

/** Starts a read. The register must be free. */
export function startRead(state: ClusterState, register: Register, electorate: Electorate): void {
  start(state, register, electorate, null);
}

/**
 * Starts a change. The register must be free, its value must be known, and no ACCEPT may be in
 * doubt.
 */
export function startChange(
  state: ClusterState,
  register: Register,
  electorate: Electorate,
  change: Change,
): void {
  if (register.doubt || register.known === null) {
    throw new Error(`${register.name}: the change ${change.purpose} needs a quorum read first`);
  }
  start(state, register, electorate, change);
}

function start(
  state: ClusterState,
  register: Register,
  electorate: Electorate,
  change: Change | null,
): void {
  transmit(state, register, beginAttempt(state, register, electorate, change));
}

/** Sends the message of the present phase to every voter that has not answered it. */
function transmit(state: ClusterState, register: Register, attempt: Attempt): void {
  const { name } = register;
  const { ballot, electorate: { voters, votersVersion, era }, change, proposal } = attempt;
  const under = era === undefined ? { votersVersion } : { votersVersion, era };
  attempt.sentAt = state.now;
  if (attempt.phase === "prepare") {
    for (const { node } of voters) {
      if (attempt.promises.has(node) || attempt.blank.has(node)) continue;
      if (attempt.refused.has(node)) continue;
      const takes = change?.takes;
      const body = { type: "PREPARE", register: name, ...under, ballot } as const;
      sendTo(state, node, takes ? { ...body, takes } : body);
    }
  } else if (attempt.phase === "accept" && proposal !== null) {
    for (const node of strategyFor(state, register).recipients(attempt, proposal)) {
      if (attempt.accepted.has(node) || attempt.refused.has(node)) continue;
      sendTo(state, node, { type: "ACCEPT", register: name, ...under, ballot, proposal });
    }
  }
}

/** Returns the running attempt to which an answer belongs, or null if that attempt has ended. */
function attemptOf(
  state: ClusterState,
  name: RegisterName,
  ballot: Ballot,
): { register: Register; attempt: Attempt } | null {
  const register = state.registers.get(name);
  if (!register?.attempt || !sameBallot(register.attempt.ballot, ballot)) return null;
  return { register, attempt: register.attempt };
}

/** Counts a PROMISE, and advances the attempt once it has enough. */
export function handlePromise(state: ClusterState, from: string, message: PromiseMessage): void {
  const found = attemptOf(state, message.register, message.ballot);
  if (!found || found.attempt.phase !== "prepare") return;
  const { register, attempt } = found;
  if (!voteOf(attempt.electorate.voters, from, message.voterId)) return;
  if (isPremature(state, from, message)) return;
  attempt.promises.set(from, message.accepted ?? null);
  attempt.refused.delete(from);
  evaluatePromises(state, register, attempt);
}

/**
 * Counts an ACCEPTED for the running attempt, or passes it to the learner if it is for another
 * ballot.
 */
export function handleAccepted(state: ClusterState, from: string, message: Accepted): void {
  const found = attemptOf(state, message.register, message.ballot);
  if (!found) return tallyAcceptance(state, from, message);
  const { register, attempt } = found;
  const { phase, ballot, proposal } = attempt;
  if (phase !== "accept" || !proposal) return;
  attempt.refused.delete(from);
  const { more, chosen } = strategyFor(state, register).accepted(attempt, from, message.voterId);
  if (more) transmit(state, register, attempt);
  if (chosen) finish(state, register, attempt, { ballot, proposal });
}

/** Counts a REFUSED, and fails the attempt if it can no longer reach a quorum. */
export function handleRefused(state: ClusterState, from: string, message: Refused): void {
  const found = attemptOf(state, message.register, message.ballot);
  if (!found) return;
  const { register, attempt } = found;
  if (message.promised) raiseBallot(register, message.promised.n);
  if (message.votersVersion > attempt.electorate.votersVersion) {
    requestRead(state.registers.get("cluster")!);
  }
  const wanted = attempt.phase === "accept" ? "ACCEPT" : "PREPARE";
  if (message.phase !== wanted || attempt.phase === "mint") return;
  if (attempt.phase === "prepare" ? attempt.promises.has(from) : attempt.accepted.has(from)) return;
  // A voter of the new list that knows it to be chosen answers only under that list.
  const value = attempt.proposal?.value;
  const isOfNewList = value !== undefined && changesVoters(attempt, value) &&
    value.voters.some(({ node }) => node === from);
  if (isOfNewList && message.why === "votersVersion") {
    return fail(state, register, attempt, message.why);
  }
  if (!attempt.electorate.voters.some((voter) => voter.node === from)) return;
  if (attempt.phase === "prepare" && message.why === "noState") {
    attempt.blank.add(from);
    return evaluatePromises(state, register, attempt);
  }
  attempt.refused.set(from, message.why);
  if (message.why === "ballot") attempt.rival = message.promised?.node ?? null;
  if (message.waitMs !== undefined) {
    attempt.refusedFor = Math.max(attempt.refusedFor ?? 0, message.waitMs);
  }
  if (possibleVotes(state, attempt) < attempt.electorate.needed) {
    return fail(state, register, attempt, commonReason(attempt));
  }
  // After this refusal, a promise that was being disregarded may be needed for the quorum.
  if (attempt.phase === "prepare") evaluatePromises(state, register, attempt);
}

/**
 * Handles a replica's report that the generation for a proposal is durable. If `unfit` is true, the
 * replica can no longer become Primary, and the attempt fails.
 */
export function handleMinted(state: ClusterState, mint: PendingGeneration, unfit: boolean): void {
  for (const register of state.registersOfVolume.get(mint.volume) ?? []) {
    const { attempt } = register;
    if (!attempt?.minting.delete(mintKey(mint))) continue;
    if (unfit) fail(state, register, attempt, "unfit");
    else if (attempt.minting.size === 0) beginAccept(state, register, attempt);
  }
}

/**
 * Fails an attempt that waits for a generation from a failed disk. Such a replica never answers, and
 * the register could not be read until the attempt has timed out.
 */
export function abandonFailedMint(state: ClusterState, register: Register): void {
  const { attempt } = register;
  if (attempt?.phase !== "mint") return;
  const volumes = [...attempt.minting].map((key) => key.split("\n")[0]!);
  if (volumes.some((volume) => state.replicas.get(volume)?.disk === "Diskless")) {
    fail(state, register, attempt, "unfit");
  }
}

function mintKey({ volume, generation }: PendingGeneration): string {
  return `${volume}\n${generation}`;
}

function evaluatePromises(state: ClusterState, register: Register, attempt: Attempt): void {
  const found = afterPromise(attempt, emptyVersion(state), strategyFor(state, register));
  switch (found.next) {
    case "wait":
      return;
    case "change":
      return beginDraft(state, register, attempt, found.change);
    case "complete":
      attempt.proposal = found.proposal;
      return beginAccept(state, register, attempt);
    case "known":
      return finish(state, register, attempt, found.found);
    case "restart":
      dropAttempt(register);
      return start(state, register, found.voters, attempt.change);
    case "older":
      noteOlder(state, register, attempt, found.version);
      return fail(state, register, attempt, "noState");
    case "fail":
      fail(state, register, attempt, found.why);
  }
}

function noteOlder(
  state: ClusterState,
  register: Register,
  { change }: Attempt,
  version: number,
): void {
  const text = `Most voters have an outdated cluster state (${register.name}), so it cannot be ` +
    "changed. Check whether a node was restored from a backup or snapshot";
  const known = { version, known: change!.baseVersion };
  logEvent(state, "error", "voters-rolled-back", text, known);
}

function beginDraft(
  state: ClusterState,
  register: Register,
  attempt: Attempt,
  change: Change,
): void {
  const { proposal, mints } = change.draft();
  if (proposal.value.version !== change.baseVersion + 1) {
    throw new Error(
      `${register.name}: ${change.purpose} goes from version ${change.baseVersion} to ` +
        `${proposal.value.version}`,
    );
  }
  attempt.proposal = withoutFormer(register, proposal);
  attempt.own = true;
  if (mints.length === 0) return beginAccept(state, register, attempt);
  attempt.phase = "mint";
  attempt.sentAt = state.now;
  for (const mint of mints) {
    indexVolume(state, mint.volume, register);
    attempt.minting.add(mintKey(mint));
    emit(state, { type: "mint", ...mint });
  }
}

/**
 * Whether an operation on a group's register began with the local vote as its quorum, although this
 * node no longer decides alone. This can happen if it was prepared long in advance, or if the
 * situation changed within one step.
 */
function lostOwnQuorum(
  state: ReadonlyState,
  { name }: ReadonlyRegister,
  { electorate }: DeepReadonly<Attempt>,
): boolean {
  return electorate.ownVoteOnly === true && name !== "cluster" && !decidesAlone(state);
}

function beginAccept(state: ClusterState, register: Register, attempt: Attempt): void {
  if (lostOwnQuorum(state, register, attempt)) {
    return fail(state, register, attempt, "votersVersion");
  }
  attempt.phase = "accept";
  attempt.acceptSentAt = state.now;
  attempt.refused.clear();
  transmit(state, register, attempt);
}

/** Ends an attempt that has shown what is chosen. */
function finish(
  state: ClusterState,
  register: Register,
  attempt: Attempt,
  found: AcceptedValue,
): void {
  if (lostOwnQuorum(state, register, attempt)) {
    return fail(state, register, attempt, "votersVersion");
  }
  settle(state, register, attempt, found?.proposal.value ?? null, found?.ballot ?? null);
  state.outcomes.push({ register: register.name, attempt, failure: null });
}

/** Ends an attempt that did not establish the chosen value, and schedules the retry. */
function fail(
  state: ClusterState,
  register: Register,
  attempt: Attempt,
  why: NonNullable<Outcome["failure"]>,
): void {
  const { change } = attempt;
  const granted = why === "granted" || why === "restarted";
  recordFailure(register, attempt.phase === "accept" && !cannotBeChosen(attempt));
  if (granted && attempt.phase === "accept" && !attempt.own) leaveOutHolders(register, attempt);
  else if (why !== "ballot") countAllVoters(register);
  scheduleAttempt(register, state.now + backOff(state, register, attempt, granted));
  logEvent(state, "debug", "register-retry", `An operation on ${register.name} did not succeed`, {
    purpose: change?.purpose ?? "read",
    why,
    ballot: formatBallot(attempt.ballot),
    inDoubt: register.doubt,
  });
  state.outcomes.push({ register: register.name, attempt, failure: why });
}

/** Resumes an operation that collected its promises in advance, if it may now send its ACCEPT. */
export function resumeProposal(state: ClusterState, register: Register): void {
  const { attempt } = register;
  if (attempt?.phase === "prepare" && (attempt.change?.mayAccept?.() ?? true)) {
    evaluatePromises(state, register, attempt);
  }
}

/**
 * Drops an operation that is only collecting promises in advance. This is safe because it has
 * proposed no value.
 */
export function abandonEarlyPrepare(register: Register): void {
  const { attempt } = register;
  if (attempt?.phase !== "prepare" || !attempt.change?.mayAccept) return;
  if (!attempt.change.mayAccept()) dropAttempt(register);
}

/** Fails the running attempt as timed out, because its answers may be stale. */
export function abandonAttempt(state: ClusterState, register: Register): void {
  if (register.attempt) fail(state, register, register.attempt, "timeout");
}

/**
 * Abandons an attempt that needs both votes, so that a node that now decides alone can retry
 * immediately.
 */
export function abandonJoint(state: ClusterState, register: Register): void {
  if (register.attempt === null || register.attempt.electorate.needed < 2) return;
  abandonAttempt(state, register);
  scheduleAttempt(register, state.now);
}

/**
 * Retransmits the message of the running attempt every `keepalive`, and fails the attempt on a
 * timeout.
 */
export function tickRegister(state: ClusterState, register: Register): void {
  const { attempt } = register;
  if (attempt === null) return;
  const { deadtime, keepalive } = state.timing;
  const slowest = slowestVote(state);
  const answer = Math.max(deadtime, 3 * keepalive) + slowest;
  const limit = attempt.phase === "mint" ? 4 * deadtime : answer;
  const since = attempt.phase === "prepare"
    ? attempt.startedAt
    : attempt.phase === "accept"
    ? attempt.acceptSentAt
    : attempt.sentAt;
  if (state.now - since >= limit) return fail(state, register, attempt, "timeout");
  if (attempt.refused.size > 0 && isHopeless(state, attempt, keepalive + slowest)) {
    return fail(state, register, attempt, commonReason(attempt));
  }
  if (attempt.phase !== "mint" && state.now - attempt.sentAt >= keepalive) {
    transmit(state, register, attempt);
  }
}

/** Removes and returns the oldest outcome that has not been handled. */
export function takeOutcome(state: ClusterState): Outcome | undefined {
  return state.outcomes.shift();
}
