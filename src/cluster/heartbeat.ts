/**
 * Builds the heartbeat that this node sends every `keepalive`, and processes those of its peers.
 */
import type { Ballot, Heartbeat, NodeIncarnation, RegisterName } from "../protocol/messages.ts";
import { nextBetween } from "../protocol/random.ts";
import { batchTime } from "./event_queue.ts";
import { hearNetwork, statedNetwork } from "./groups/conditions/interface_faults.ts";
import { statedPush } from "./groups/conditions/missed_push.ts";
import { powerOf } from "./groups/conditions/power_risk.ts";
import { hearPhase, statedStops } from "./groups/conditions/stopped_nodes.ts";
import { statedSearches } from "./groups/failures/search.ts";
import { recordSeenReplicas } from "./groups/in_sync_set.ts";
import { askedHold, handleGrants, leaseRequests, voteForOwn } from "./groups/lease/lease.ts";
import { statedEnforcement } from "./groups/lease/lease_enforcement.ts";
import { detectLaterEpochs } from "./groups/lease/superseded.ts";
import { statedMigrations } from "./groups/migration/migration_hints.ts";
import {
  MAX_REASON_LENGTH,
  ownReplicas,
  statedFailures,
  statedUnready,
} from "./groups/placement/facts.ts";
import { statedGroups } from "./groups/placement/group_location.ts";
import { statedVolumeUses } from "./groups/record/volume_uses.ts";
import { hearShutdown } from "./groups/stopping/shutdown_plan.ts";
import { grantRequestedLeases, statedGrants } from "./register/acceptor.ts";
import { scheduleAttempt } from "./register/attempts.ts";
import { statedClaims } from "./register/claims.ts";
import { ownEra } from "./register/era.ts";
import { recordReportedVersion } from "./register/known.ts";
import { ownVotersVersion } from "./register/own_voter.ts";
import { hearRemnants } from "./register/remnants.ts";
import { statedReservations } from "./register/reservations.ts";
import { readRank } from "./register/retry.ts";
import { logSplitBrain } from "./register/partition_merge.ts";
import {
  broadcast,
  type ClusterState,
  groupOfRegister,
  isRetired,
  logEvent,
  type ReadonlyState,
  recordHeartbeat,
} from "./state/cluster_state.ts";
import type { Peer } from "./state/peer_state.ts";
import type { ReadonlyRegister } from "./state/register_state.ts";
import { checkVoterProgress, statedVotes } from "./voters/restored_voters.ts";
import { statedTiming } from "./voters/timing.ts";
import { statedHandovers } from "./groups/warm_up.ts";
import { statedTests } from "./groups/target_tests.ts";

/**
 * The milliseconds between heartbeats that request a hold, so that the restart begins with a nearly
 * full hold.
 */
const HOLD_SPACING = 50;

/**
 * Returns the milliseconds between the last heartbeat and the next. A change is reported early,
 * after a short delay that combines simultaneous changes.
 */
export function heartbeatSpacing(state: ReadonlyState): number {
  const { timing: { keepalive }, heartbeatRequested, restart } = state;
  // A heartbeat lists every group, so one for each piece of news would overload a large cluster.
  const spacing = heartbeatRequested ? Math.max(keepalive / 40, 8 * batchTime(state)) : keepalive;
  return restart === null ? spacing : Math.min(spacing, HOLD_SPACING);
}

export function heartbeatDue(state: ReadonlyState): boolean {
  return state.now - state.lastHeartbeat >= heartbeatSpacing(state);
}

/** Sends a heartbeat to all peers, and submits its lease requests to the local voter. */
export function sendHeartbeat(state: ClusterState): void {
  const asks = leaseRequests(state);
  const { endpoints } = state.network;
  const power = powerOf(state, state.self.node);
  const heartbeat: Heartbeat = {
    type: "HEARTBEAT",
    heard: heardFrames(state),
    asks,
    ...askedHold(state),
    grants: statedGrants(state),
    known: knownVersions(state),
    configHash: state.config.hash,
    ...(state.file === null ? {} : { fileHash: state.file.config.hash }),
    ...(state.transition.target !== null && { applying: true }),
    ...statedPush(state),
    ...statedReservations(state),
    ...statedUnready(state),
    deadtime: state.config.cluster.deadtime,
    timing: statedTiming(state),
    voterId: state.acceptor.voterId,
    votersVersion: ownVotersVersion(state),
    lacks: lackedRegisters(state),
    holds: [...state.acceptor.accepted.keys()].filter((name) => name !== "cluster").length,
    speaks: state.speaks,
    ...(ownEra(state) > 0 ? { era: ownEra(state) } : {}),
    phase: state.phase,
    ...(state.shutdown?.plan && { shutdown: state.shutdown.plan }),
    ...statedStops(state),
    replicas: ownReplicas(state),
    ...statedGroups(state),
    ...statedHandovers(state),
    ...statedTests(state),
    ...statedVolumeUses(state),
    ...statedClaims(state),
    failed: statedFailures(state),
    ...statedSearches(state),
    ...statedEnforcement(state),
    ...statedMigrations(state),
    reach: state.reach,
    network: statedNetwork(state),
    ...(endpoints &&
      { endpoints: { age: Math.round(state.now - endpoints.at), groups: endpoints.groups } }),
    ...(power && { power }),
    ...statedVotes(state),
    ...(state.voteTime < state.timing.keepalive / 4 ? {} : { voteTime: Math.ceil(state.voteTime) }),
    ...(state.unfit === null ? {} : { unfit: state.unfit.slice(0, MAX_REASON_LENGTH) }),
  };
  const seq = broadcast(state, heartbeat);
  voteForOwn(state, asks, seq);
  recordHeartbeat(state);
}

function heardFrames(state: ReadonlyState): Heartbeat["heard"] {
  const heard: Record<string, { incarnation: number; seq: number }> = {};
  for (const { node, incarnation, highest } of state.membership.peers.values()) {
    if (incarnation > 0) heard[node] = { incarnation, seq: highest };
  }
  return heard;
}

function knownVersions(state: ReadonlyState): Heartbeat["known"] {
  const versions: Record<string, { version: number; ballot: Ballot }> = {};
  for (const [name, { known }] of state.registers) {
    if (known?.record && known.ballot && !isRetired(state, name)) {
      versions[name] = { version: known.record.version, ballot: known.ballot };
    }
  }
  return versions;
}

/** Counts the registers that have, or may have, a record that the local voter does not hold. */
function lackedRegisters(state: ReadonlyState): number {
  let lacked = 0;
  for (const { name, known } of state.registers.values()) {
    const isEmpty = known !== null && known.record === null;
    if (!isEmpty && !state.acceptor.accepted.has(name)) lacked++;
  }
  return lacked;
}

/**
 * Processes a heartbeat that has passed the replay checks, unless a newer one has already arrived.
 */
export function handleHeartbeat(
  state: ClusterState,
  peer: Peer,
  seq: number,
  heartbeat: Heartbeat,
): void {
  if (seq !== peer.heartbeatSeq) return;
  const run: NodeIncarnation = { node: peer.node, incarnation: peer.incarnation };
  checkVoterProgress(state, peer, heartbeat);
  recordSeenReplicas(state, heartbeat);
  hearShutdown(state, heartbeat);
  hearPhase(state, peer.node, heartbeat);
  hearNetwork(state, peer);
  hearRemnants(state, peer.node, heartbeat);
  if ((heartbeat.era ?? 0) !== ownEra(state)) return;
  logSplitBrain(state, peer, heartbeat);
  noteUnfit(state, peer, heartbeat);
  grantRequestedLeases(state, run, seq, heartbeat);
  detectLaterEpochs(state, heartbeat);
  if (!peer.hasLostVotes) handleGrants(state, peer, heartbeat);
  for (const [name, { version }] of Object.entries(heartbeat.known)) {
    hearVersion(state, name as RegisterName, version);
  }
}

/**
 * Logs when a peer becomes unable or able to run groups, because the peer's own event log may be
 * unreachable later.
 */
function noteUnfit(state: ClusterState, peer: Peer, heartbeat: Heartbeat): void {
  const { unfit = null } = heartbeat;
  if (unfit === peer.unfit) return;
  peer.unfit = unfit;
  const { node } = peer;
  if (unfit === null) {
    logEvent(state, "info", "peer-fit", `Node ${node} can run groups again`, {}, { node });
  } else {logEvent(
      state,
      "warning",
      "peer-unfit",
      `Node ${node} cannot run any group: ${unfit}`,
      {},
      {
        node,
      },
    );}
}

/** Schedules a read if a peer reports a newer version of a register than this node knows. */
function hearVersion(state: ClusterState, name: RegisterName, version: number): void {
  const register = state.registers.get(name);
  if (!register) return;
  if (!recordReportedVersion(state, register, version)) return;
  // The rival for which a failed operation has been waiting has now finished.
  const earliest = register.failures > 0 ? state.now : register.notBefore;
  scheduleAttempt(register, Math.max(earliest, state.now + readDelay(state, register)));
}

/**
 * Returns the delay that staggers the nodes' reads, because each read costs every voter a disk
 * write and concurrent reads conflict. The owner and its likely successors read first.
 */
function readDelay(state: ReadonlyState, register: ReadonlyRegister): number {
  const { keepalive } = state.timing;
  const group = groupOfRegister(state, register.name);
  if (group && (group.phase !== "idle" || group.leftoverEpoch !== null)) return 0;
  return (keepalive / 8) * (readRank(state, register) + nextBetween(state.random, 0, 1));
}
