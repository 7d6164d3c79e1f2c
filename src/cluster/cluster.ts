/**
 * The cluster core. It tracks which nodes are alive, maintains the agreed cluster state, and
 * decides which node owns each group.
 *
 * The core is a pure state machine. The agent (or the simulator) calls {@linkcode step} for every
 * event and carries out the returned effects in order. The core reads no clock and no disk, so the
 * same events always produce the same effects and a failure can be replayed from its seed.
 *
 * `src/protocol` defines the messages, records, events and effects. Within the core, each folder
 * imports only from the folders listed before it:
 * - `ownership/`: which node should own a group, and why, computed from facts alone.
 * - `state/`: the data that is kept between steps.
 * - `register/`: one CASPaxos register per group and one for the cluster, with the acceptor, the
 *   proposer, quorums, eras and the replacement of voters.
 * - `groups/`: the lifecycle of a group on this node, with its lease, record and in-sync set.
 * - `voters/`: the set of voters, and how configuration pushes, upgrades and fencing change it.
 * - `operator/`: administrators' commands, including the forced ones.
 *
 * `liveness.ts` tracks which nodes are reachable, and `heartbeat.ts` builds and reads heartbeats.
 * `drive.ts` applies the rules, and `scope.ts` selects the groups for that.
 * `effect_queue.ts` holds effects back while a vote is being written, `wake.ts` computes the next
 * deadline, and `view.ts` presents the state as plain data. `queries.ts` is the read-only
 * interface for code outside the core.
 *
 * The core maintains four invariants:
 * - Only a record that is known to be chosen changes what a node may do.
 * - A voter makes its answer durable before sending it.
 * - A lease is counted from the time of sending. The majority that grants it refuses to reassign
 *   the group while it lasts.
 * - An agent process never continues the epoch of a previous process.
 *
 * @module
 */
import type { ClusterEffect, ClusterEvent } from "../protocol/events.ts";
import type {
  ClusterRecord,
  Frame,
  Message,
  ProtocolRange,
  RegisterName,
} from "../protocol/messages.ts";
import { createRandom, nextBetween } from "../protocol/random.ts";
import { protocolMismatch, SUPPORTED_PROTOCOLS, UnfitProgram } from "../protocol/versions.ts";
import { drive } from "./drive.ts";
import { noteEviction } from "./groups/eviction.ts";
import {
  awaitsAdoption,
  handleCrashLoop,
  handleSwept,
  recordLeftovers,
} from "./groups/failures/adoption.ts";
import { handlePrerequisiteRestored, restoreBan } from "./groups/failures/failures.ts";
import { handleSearched } from "./groups/failures/search.ts";
import { requestMember } from "./groups/in_sync_set.ts";
import { updateLease } from "./groups/lease/lease.ts";
import { handleEnforced } from "./groups/lease/lease_enforcement.ts";
import { handleMigration } from "./groups/migration/migration_target.ts";
import { handleGroupOutcome } from "./groups/proposals.ts";
import { handleAttachment } from "./groups/shared_volumes.ts";
import { handleUps } from "./groups/stopping/battery_shutdown.ts";
import { beginShutdown } from "./groups/stopping/shutdown_plan.ts";
import { handleRunnerReport } from "./groups/tenure.ts";
import { handleHeartbeat, heartbeatDue, sendHeartbeat } from "./heartbeat.ts";
import { receiveFrame, tickMembership } from "./liveness.ts";
import { handleNetwork } from "./network_events.ts";
import { confirmAnnouncement } from "./operator/announced_promotion.ts";
import { handleCommand } from "./operator/commands.ts";
import { handlePause } from "./pause.ts";
import { createAcceptor, handlePrepare } from "./register/acceptor.ts";
import { requestWriteBack, scheduleAttempt } from "./register/attempts.ts";
import { listen } from "./register/startup_wait.ts";
import { acceptedCluster } from "./register/own_voter.ts";
import {
  handleAccepted,
  handleMinted,
  handlePromise,
  handleRefused,
  takeOutcome,
  tickRegister,
} from "./register/proposer.ts";
import { handleRemnants } from "./register/remnants.ts";
import { restoreReservations } from "./register/reservations.ts";
import { readRank } from "./register/retry.ts";
import { createHold, handleHoldKept } from "./register/windows.ts";
import { including, isNodeUnchanged, planReview, type Scope, scopeOf } from "./scope.ts";
import {
  type ClusterInit,
  type ClusterState,
  configureGroups,
  createTiming,
  forgetSendingTimes,
  groupOfRegister,
  requestHeartbeat,
  storeReport,
  takeEffects,
  takeLocalMessage,
} from "./state/cluster_state.ts";
import type { Group } from "./state/group_state.ts";
import { createNetwork } from "./state/network_state.ts";
import { createFencing, createPair } from "./state/pair_state.ts";
import { createMembership } from "./state/peer_state.ts";
import { createPower } from "./state/power_state.ts";
import { fencesForQuorum } from "./state/quorum_policy.ts";
import {
  chosenPurpose,
  createRegister,
  type Outcome,
  type Register,
} from "./state/register_state.ts";
import { handleVoteTime } from "./vote_time.ts";
import { handleFile } from "./voters/config_push.ts";
import { acceptAndFollowEra } from "./voters/era_change.ts";
import { handleFenced } from "./voters/fencing.ts";
import { startingConfig } from "./voters/pair_growth.ts";
import { voterProgress } from "./voters/restored_voters.ts";
import { TransitionState } from "./state/transition_state.ts";

export type { ClusterInit, ClusterState } from "./state/cluster_state.ts";
export { EffectQueue, type PromptEffect } from "./effect_queue.ts";
export { EventQueue } from "./event_queue.ts";
export { countRun } from "./groups/failures/withdrawal.ts";
export { tickPeriod, wakeAt } from "./wake.ts";
import { handleTestResult } from "./groups/target_tests.ts";
import { TargetTestState } from "./state/target_test_state.ts";
import { handlePrepared } from "./groups/warm_up.ts";

/**
 * The maximum number of rounds of local messages in one step. Exceeding it indicates an infinite
 * loop.
 */
const MAX_ROUNDS = 1000;

/**
 * Creates the state of the core for a starting agent.
 *
 * @throws {UnfitProgram} if this program does not support the cluster's protocol version
 * @throws if the node is not in the configuration
 */
export function createCluster(init: ClusterInit): ClusterState {
  const { config, node, incarnation, now, hold = 0 } = init;
  const { keepalive, deadtime } = config.cluster;
  const random = createRandom(init.seed);
  const speaks = init.speaks ?? SUPPORTED_PROTOCOLS;
  const held = createHold(now, deadtime, Math.max(deadtime, hold));
  const acceptor = createAcceptor(init.log, init.voterId, now + held.stored, held);
  restoreReservations(acceptor, init.files?.reservations ?? []);
  const accepted = acceptedCluster(acceptor);
  checkCanJoin(init, accepted, speaks);
  // Until the record has been read, rely on the local voter's copy, so that an administrator's work
  // is not disturbed.
  const maintenance = accepted?.maintenance ?? false;
  // Delay the first read randomly, so that nodes that start together do not compete.
  const tables = createRegisters(init, nextBetween(random, 0, keepalive / 2), acceptor);
  return {
    config: startingConfig(config, accepted, init.files),
    self: { node, incarnation },
    speaks,
    timing: createTiming(config.cluster),
    timingNeededAt: now,
    timesDifferedAt: -Infinity,
    startedAt: now,
    listenedFor: 0,
    now,
    random,
    phase: "starting",
    seq: 0,
    sentAt: [],
    lastHeartbeat: -Infinity,
    heartbeatRequested: true,
    membership: createMembership(config.nodes, node, now),
    acceptor,
    voteTime: 0,
    votesBegun: voterProgress(acceptor),
    seenVotes: new Map(Object.entries(init.seenVotes ?? {})),
    pair: createPair(),
    fencing: createFencing(),
    ...tables,
    outcomes: [],
    review: null,
    replicas: new Map(),
    commands: [],
    quorumSince: null,
    allHeardAt: null,
    shutdown: null,
    restart: null,
    maintenance,
    enforcement: null,
    withdrawnUntil: -Infinity,
    pushed: config,
    file: null,
    transition: new TransitionState(),
    ...recallFiles(init),
    unready: {},
    unreadyCauses: {},
    targetTests: new TargetTestState(),
    reach: {},
    network: createNetwork(),
    unfit: null,
    power: createPower(),
    voters: createVoters(),
    sharing: new Map(),
    registersOfVolume: new Map(),
    inbox: [],
    effects: firstEffects(init, maintenance),
  };
}

function recallFiles({ files }: ClusterInit) {
  const { ran = [], remnants = [], supersededBy = {}, stoppedNodes = [] } = files ?? {};
  return { ran, remnants, supersededBy, stoppedNodes, oldFile: [], sharedNames: new Set<string>() };
}

function checkCanJoin(
  { config, node }: ClusterInit,
  record: ClusterRecord | null,
  speaks: ProtocolRange,
): void {
  const unfit = protocolMismatch(record, speaks);
  if (unfit !== null) throw new UnfitProgram(`${node}: ${unfit}`);
  if (config.nodes.some(({ name }) => name === node)) return;
  throw new Error(
    `${config.file}: there is no node named ${node}. Specify the node's name with --node`,
  );
}

/** A new voter's id must be durable before anything is sent under it. */
function firstEffects({ log, voterId }: ClusterInit, maintenance: boolean): ClusterEffect[] {
  const effects: ClusterEffect[] = maintenance ? [{ type: "maintenance", on: true }] : [];
  if (log.length === 0) effects.push({ type: "persist", record: { kind: "identity", voterId } });
  return effects;
}

/**
 * @param pause the delay of the first read in milliseconds, which is skipped if resources await
 * adoption
 */
function createRegisters(
  { config, now, left = {} }: ClusterInit,
  pause: number,
  { accepted }: ClusterState["acceptor"],
) {
  const registers = new Map<RegisterName, Register>([["cluster", createRegister("cluster")]]);
  const groups = new Map<string, Group>();
  const epochs = new Map(Object.entries(left));
  const tables = { registers, groups, groupOfVolume: new Map<string, Group>(), removed: new Map() };
  configureGroups(tables, config);
  // A removed group can return while the peer decides alone, so its record must be shared too.
  for (const name of fencesForQuorum(config) ? accepted.keys() : []) {
    if (!registers.has(name)) registers.set(name, createRegister(name));
  }
  for (const [name, group] of groups) recordLeftovers(group, epochs.get(name) ?? null);
  scheduleAttempt(registers.get("cluster")!, epochs.size > 0 ? now : now + pause);
  return tables;
}

function createVoters(): ClusterState["voters"] {
  return {
    alternate: false,
    aheadSince: null,
    repairedAt: -Infinity,
    unpushedSince: null,
  };
}

/**
 * Handles one event, or a batch from `event_queue.ts`, at the monotonic time `now` in milliseconds.
 * Returns the effects in order. An effect that follows a `persist` must wait until that is durable.
 */
export function step(state: ClusterState, now: number, ...events: ClusterEvent[]): ClusterEffect[] {
  const gap = now - state.now;
  state.now = Math.max(now, state.now);
  if (gap > state.timing.lease) handlePause(state, gap);
  let scope = scopeOf(state, events);
  for (const event of events) handleEvent(state, event);
  tickMembership(state);
  listen(state, gap);
  // Send a heartbeat before any request. Peers drop the requests of an agent that has not echoed
  // them yet, which would delay the adoption by a `keepalive`.
  if (state.heartbeatRequested && awaitsAdoption(state)) sendHeartbeat(state);
  scope = settle(state, scope);
  if (heartbeatDue(state)) {
    if (scope !== null) scope = settle(state, null);
    sendHeartbeat(state);
    for (const group of state.groups.values()) updateLease(state, group);
    settle(state, null);
  }
  planReview(state, scope);
  forgetSendingTimes(state);
  return takeEffects(state);
}

function handleEvent(state: ClusterState, event: ClusterEvent): void {
  switch (event.type) {
    case "tick":
      return;
    case "frame":
      return handleFrame(state, event.link, event.frame);
    case "replica":
      return storeReport(state, event.volume, event.report);
    case "minted":
      if (!event.unfit) confirmAnnouncement(state, event);
      return handleMinted(state, event, event.unfit === true);
    case "shrink":
    case "grow":
      return requestMember(state, event);
    case "started":
    case "startFailed":
    case "flushed":
    case "stopped":
    case "failed":
    case "usersFound":
      return handleRunnerReport(state, event);
    case "prerequisiteRestored":
      return handlePrerequisiteRestored(state, event.group);
    case "attachmentFailed":
    case "primaryReached":
      return handleAttachment(state, event);
    case "fenced":
      return handleFenced(state, event);
    case "command":
      return handleCommand(state, event.id, event.command);
    case "reach":
    case "interfaces":
    case "endpoints":
    case "carrier":
      return handleNetwork(state, event);
    case "ups":
      return handleUps(state, event.id, event.report);
    case "failedBefore":
      return restoreBan(state, event);
    case "voted":
      return handleVoteTime(state, event.took);
    case "unfit":
      state.unfit = event.reason;
      return requestHeartbeat(state);
    case "unready":
    case "targetTested":
      return handleTestResult(state, event);
    case "file":
      return handleFile(state, event.found);
    case "holdKept":
      return handleHoldKept(state, event.durable);
    case "swept":
      return handleSwept(state, event.group);
    case "leasesEnforced":
      return handleEnforced(state, event.hasStrays === true);
    case "remnants":
      return handleRemnants(state, event.config, event.groups);
    case "handoverPrepared":
      return handlePrepared(state, event.group);
    case "searched":
      return handleSearched(state, event.group);
    case "migration":
      return handleMigration(state, event);
    case "crashLoop":
      return handleCrashLoop(state, event.group, event.deaths);
    case "shutdown":
      return beginShutdown(state);
  }
}

function handleFrame(state: ClusterState, link: number, frame: Frame): void {
  if (state.now < state.withdrawnUntil) return;
  const peer = receiveFrame(state, link, frame);
  if (peer === null) return;
  const { body } = frame;
  if (body.type === "HEARTBEAT") return handleHeartbeat(state, peer, frame.seq, body);
  // Ignore a peer that has lost votes. Its own vote must not count, and it would form a quorum from
  // that vote and this node's answer.
  if (!peer.hasLostVotes) handleMessage(state, frame.node, body);
}

function handleMessage(state: ClusterState, from: string, message: Message): void {
  switch (message.type) {
    case "PREPARE":
      return handlePrepare(state, from, message);
    case "ACCEPT":
      return acceptAndFollowEra(state, from, message);
    case "PROMISE":
      return handlePromise(state, from, message);
    case "ACCEPTED":
      return handleAccepted(state, from, message);
    case "REFUSED":
      return handleRefused(state, from, message);
    case "HEARTBEAT":
      throw new Error("a heartbeat is never sent to the own node");
  }
}

/**
 * Applies the rules until no local message or outcome is left. Returns the scope, which may have
 * widened.
 */
function settle(state: ClusterState, scope: Scope): Scope {
  for (let round = 0; round < MAX_ROUNDS; round++) {
    for (let next = takeLocalMessage(state); next; next = takeLocalMessage(state)) {
      if ("register" in next) scope = including(state, scope, next.register);
      handleMessage(state, state.self.node, next);
    }
    if (scope !== null && !isNodeUnchanged(state)) scope = null;
    const registers = scope?.values().map(({ register }) => state.registers.get(register)!);
    for (const register of registers ?? state.registers.values()) tickRegister(state, register);
    for (let next = takeOutcome(state); next; next = takeOutcome(state)) {
      scope = including(state, scope, next.register);
      handleOutcome(state, next);
    }
    drive(state, scope);
    if (state.inbox.length === 0 && state.outcomes.length === 0) return scope;
  }
  throw new Error(`the core did not come to rest within ${MAX_ROUNDS} rounds of one step`);
}

function handleOutcome(state: ClusterState, outcome: Outcome): void {
  noteEviction(state, outcome);
  if (outcome.register === "cluster") {
    if (chosenPurpose(outcome) === "change-voter") fillVoters(state);
    if (outcome.failure === null) return spreadFirstReads(state);
    if (outcome.failure === "votersVersion") state.voters.alternate = !state.voters.alternate;
    return;
  }
  const group = groupOfRegister(state, outcome.register);
  if (group !== undefined) handleGroupOutcome(state, group, outcome);
}

/**
 * Writes every group's record back after this node has changed the voters. A new voter grants no
 * lease until it holds the record.
 */
function fillVoters(state: ClusterState): void {
  for (const { register } of state.groups.values()) {
    const each = state.registers.get(register)!;
    if (each.known?.record === null) continue;
    requestWriteBack(each);
  }
}

/**
 * Staggers the first reads of the groups, which all nodes begin once the voters are known. Likely
 * owners read first.
 */
function spreadFirstReads(state: ClusterState): void {
  for (const { register, leftoverEpoch } of state.groups.values()) {
    const each = state.registers.get(register)!;
    if (each.known !== null || each.failures > 0 || each.attempt || leftoverEpoch !== null) {
      continue;
    }
    const rank = readRank(state, each);
    const pause = state.timing.keepalive / 4;
    scheduleAttempt(each, state.now + rank * pause + nextBetween(state.random, 0, pause / 2));
  }
}
