/**
 * The lifecycle of one group on this node. It is driven only by the record that is known to be
 * chosen. Heartbeats and requests merely prompt the node to check that record.
 */
import { sameIncarnation } from "../../protocol/ballot.ts";
import type { Decision } from "../../protocol/decision.ts";
import type { ClusterEvent } from "../../protocol/events.ts";
import type { GroupRecord } from "../../protocol/messages.ts";
import { refusalEnds } from "../register/windows.ts";
import { filesDiffer } from "../register/reservations.ts";
import { electorateFor } from "../register/electorate.ts";
import {
  abandonGathering,
  isFree,
  needsRead,
  resumeProposal,
  startChange,
} from "../register/proposer.ts";
import { type ClusterState, emit, knownCluster, knownGroup, note } from "../state/cluster_state.ts";
import { type Group, isAdoptable, isLeaving, isServing } from "../state/group_state.ts";
import {
  type Change,
  chosenPurpose,
  type Outcome,
  type Register,
} from "../state/register_state.ts";
import { canMoveOn, needsLaterEpoch } from "./after_reunion.ts";
import { noteRunning, watchArrival } from "./start_announcement.ts";
import { watchNodes } from "./conditions/node_stability.ts";
import { mustGiveWay } from "./lease/conflicts.ts";
import { endWithoutDisk } from "./stopping/failed_disk.ts";
import { clearFailure, markFailed } from "./failures/failures.ts";
import { abandonedMove, driveDeparture, withMigration } from "./migration/migration_source.ts";
import { admitStart, driveArrival } from "./migration/migration_target.ts";
import { warmUp, warmUpAhead } from "./warm_up.ts";
import { nextMemberChange } from "./in_sync_set.ts";
import { addVote, clearVotes, holdsLease, isSole, updateLease } from "./lease/lease.ts";
import { deferFailure } from "./failures/maintenance.ts";
import { orderReplicas } from "./record/replica_orders.ts";
import { releaseChange, takeChange } from "./record/record_changes.ts";
import { reviewLeft, sweepLeft } from "./failures/adoption.ts";
import {
  beginStop,
  depose,
  endByForce,
  endTenure,
  handleStopped,
  yieldToConflict,
} from "./stopping/ending.ts";
import { hasRivalHere, isPlaced } from "./placement/places.ts";
import { noteStartWithout, retryWithEarlier } from "./placement/start_order.ts";
import { afterFence } from "./lease/required_fence.ts";
import { isShutDown } from "./stopping/shutdown_plan.ts";
import { leave } from "./stop_order.ts";
import { decideWithTies } from "./placement/constrained_decision.ts";
import { startAsSoleReplica } from "./sole_start.ts";
import { ratingOf } from "../../config/constraints/check_results.ts";
import { endWithoutReplication } from "./stopping/lost_replication.ts";

/** Brings a group forward as far as what is known allows. */
export function driveGroup(state: ClusterState, group: Group): void {
  reviewLeft(state, group);
  followRecord(state, group);
  orderReplicas(state, group);
  retryWithEarlier(state, group);
  clearFailure(state, group);
  warmUpAhead(state, group);
  endWithoutDisk(state, group);
  endWithoutReplication(state, group);
  applyDeferredFailure(state, group);
  watchNodes(state, group);
  updateLease(state, group);
  if (group.phase === "running" && group.frozenSince === null) group.servedIn = group.epoch;
  if (mustGiveWay(state, group)) yieldToConflict(state, group);
  driveDeparture(state, group);
  driveArrival(state, group);
  if (group.phase === "taken" && holdsLease(state, group)) startTaken(state, group);
  if (isShutDown(state, group)) leave(state, group, "the agent is shutting down");
  const register = state.registers.get(group.register)!;
  if (group.frozenSince !== null && readAgain(state, group)) register.wantRead = true;
  if (startAsSoleReplica(state, group)) return;
  // What others must see of the decision does not wait for the register to be free.
  const decision = needsRead(register) ? null : decideNow(state, group);
  if (group.phase === "stopping") gatherForRelease(state, group, register);
  if (group.phase === "releasing") resumeProposal(state, register);
  // A reunion waits for claims, which change with heartbeats and with reports of the own replicas.
  if (state.config.cluster.quorum === "survivor") resumeProposal(state, register);
  if (decision === null || !isFree(state, register)) return;
  const change = nextChange(state, group, decision);
  const electorate = change && electorateFor(state, group.register);
  if (!change || !electorate) return;
  startChange(state, register, electorate, change);
  if (change.purpose === "take") warmUp(state, group);
}

function decideNow(state: ClusterState, group: Group): Decision {
  // Until the stop has come to its end the group's way is settled.
  if (isLeaving(group) || state.restart === "parked") return group.decision;
  const placed = withMigration(state, group, decideWithTies(state, group));
  const decision = afterFence(state, group, placed);
  const before = group.decision;
  group.decision = decision;
  const first = decision.waitsFor;
  if (first === undefined) {
    // Once the wait is over the take must not begin it anew.
    if (decision.action !== "take") group.waiting = null;
  } else if (group.waiting?.on !== first) group.waiting = { on: first, since: state.now };
  const { action, why } = decision;
  if (action !== before.action || why.rule !== before.why.rule || decision.to !== before.to) {
    const level = why.rule === "first-take-conflict"
      ? "error"
      : action === "take" || action === "release"
      ? "info"
      : why.rule === "no-candidate" || why.rule === "config-differs"
      ? "warning"
      : "debug";
    note(state, level, why.rule, why.text, why.known, { group: group.config.name });
    if (action === "take") warnOfLoss(state, group);
    // The next start on this node ends an outage, so it is not announced as a switchover.
    if (why.rule === "no-candidate" && group.failed !== null) group.lastOwner = null;
  }
  // A start comes to its end first, unless it is a stop that was asked for.
  const mayLeave = group.phase !== "starting" || why.rule === "operator-stop";
  if (action === "release" && mayLeave && holdsLease(state, group)) {
    leave(state, group, why.text);
  }
  return decision;
}

/** A take on data that a loss of power may have cut short is allowed here, and said. */
function warnOfLoss(state: ClusterState, group: Group): void {
  const members = knownGroup(state, group)?.volumes ?? {};
  for (const { name } of group.volumes) {
    if (!state.replicas.get(name)?.unclean || (members[name]?.upToDate.length ?? 1) < 2) continue;
    const text =
      `${state.self.node} lost power, so the most recent unflushed writes to volume ${name} ` +
      "may be missing";
    note(state, "warning", "unflushed", text, { volume: name }, { group: group.config.name });
  }
}

/**
 * While the group stops, promises for its release are gathered once; the ACCEPT leaves when it has
 * stopped. A stop that takes long, or needs a change of members, is not held up by that.
 */
function gatherForRelease(state: ClusterState, group: Group, register: Register): void {
  const record = knownGroup(state, group);
  if (group.isStoppingByForce || group.servesAsSoleReplica || record === null) return;
  const { attempt } = register;
  // The command that made it stop waits for the successor, not for the register.
  const wanted = group.memberRequests.length > 0 ||
    state.commands.some(({ wants }) => wants === group.register);
  const late = attempt !== null && state.now - attempt.startedAt >= state.timing.keepalive;
  if (wanted || late) return abandonGathering(register);
  if (group.gathered || needsRead(register) || !isFree(state, register)) return;
  const electorate = electorateFor(state, group.register);
  if (electorate === null) return;
  group.gathered = true;
  const change = releaseChange(group, record);
  const { epoch } = group;
  const mayAccept = () => group.phase === "releasing" && group.epoch === epoch;
  startChange(state, register, electorate, { ...change, mayAccept });
}

/** What to propose next in the group's register, if anything. */
function nextChange(state: ClusterState, group: Group, decision: Decision): Change | null {
  const record = knownGroup(state, group);
  const { phase } = group;
  const isSuperseded = phase !== "idle" && group.supersededIn === group.epoch;
  if (isSuperseded && record === null && decision.action === "take") {
    // A life of a past era, which nobody else may end: the first one of this era begins after it.
    endByForce(state, group);
    return null;
  }
  if (phase === "releasing") {
    return record === null ? null : releaseChange(group, record);
  }
  if (isServing(group) && !group.servesAsSoleReplica) {
    if (record === null) return null;
    if (!needsLaterEpoch(state, group)) {
      return nextMemberChange(state, group, record) ?? abandonedMove(state, group, record);
    }
    if (state.shutdown || state.restart !== null) return null;
    if (canMoveOn(group, record)) return takeChange(state, group, record);
    if (holdsLease(state, group)) {
      leave(state, group, "the other node has seen a later epoch of the group");
    }
    return null;
  }
  const retake = group.servesAsSoleReplica && (phase === "running" || phase === "starting");
  if ((phase !== "idle" && !retake) || decision.action !== "take" || state.shutdown) return null;
  if (state.restart !== null) return null;
  // A person who promotes by force wants something else.
  if (decision.leaves && isPromoted(state, group)) return null;
  const change = takeChange(state, group, record, { leaves: decision.leaves });
  // The own voter would refuse: asking the others now would only be noise.
  if (change.takes && refusalEnds(state, group.config.name, change.takes) > 0) return null;
  return change;
}

/** Compares the life of the group here with its known-chosen record. */
function followRecord(state: ClusterState, group: Group): void {
  const record = knownGroup(state, group);
  if (record === null) return;
  const mine = sameIncarnation(record.owner, state.self);
  const ownEpoch = record.epoch === group.epoch;
  // The volumes serve in the epoch of an earlier run, and would take its record for a stranger's.
  if (ownEpoch && group.servesAsSoleReplica && record.owner?.node === state.self.node) return;
  const fresh = record.version > (group.followedRecord?.version ?? 0);
  if (fresh) {
    watchArrival(state, group, record);
    group.followedRecord = record;
  }
  if (mine && record.epoch > group.epoch) {
    if (fresh) tellRecord(state, group, record);
    if (group.phase === "idle") beginTenure(state, group, record);
    else if ((group.phase === "starting" || group.phase === "running") && !state.shutdown) {
      continueInNewEpoch(state, group, record);
    }
    return;
  }
  if (group.phase === "releasing" && ownEpoch && record.owner === null) {
    endTenure(
      state,
      group,
      "released",
      `${state.self.node} has released group ${group.config.name}`,
    );
  } else if (group.phase !== "idle" && !(ownEpoch && mine)) {
    depose(state, group, record);
  }
  if (fresh) tellRecord(state, group, record);
}

/** A volume that has moved to another group must not see its former group's records. */
function tellRecord(state: ClusterState, group: Group, record: GroupRecord): void {
  const own = Object.entries(record.volumes)
    .filter(([volume]) => group.volumes.some(({ name }) => name === volume));
  const told = { ...record, volumes: Object.fromEntries(own) };
  emit(state, { type: "record", group: group.config.name, record: told });
}

function beginTenure(state: ClusterState, group: Group, record: GroupRecord): void {
  group.epoch = record.epoch;
  group.epochBeganAt = state.now;
  group.servesAsSoleReplica = false;
  group.volumeSubset = partOf(state, group, record);
  group.isStoppingByForce = false;
  group.memberRequests.length = 0;
  group.phase = "taken";
  state.heartbeatRequested = true;
  if (state.shutdown) beginStop(state, group, "the agent is shutting down");
}

function isPromoted(state: ClusterState, { config: { name } }: Group): boolean {
  return state.commands.some(({ command }) => command.type === "promote" && command.group === name);
}

/**
 * A take for all volumes names own replicas of all: what its record leaves to another's is not this
 * life's. Of a replica that tells nothing now that cannot be said, and its start fails by itself.
 */
function partOf(state: ClusterState, group: Group, record: GroupRecord): readonly string[] | null {
  const part = group.volumes.map(({ name }) => name).filter((name) => {
    const own = state.replicas.get(name)?.replicaId ?? "";
    return own === "" || record.volumes[name]?.upToDate.includes(own);
  });
  // Who may not run the group took it to bring its data to another node, unless a person wanted it here.
  const isBarred = group.failed !== null || ratingOf(group.config, state.reach).failed ||
    knownCluster(state)?.standby.includes(state.self.node) ||
    isPlaced(state, group) && group.decision.leaves !== undefined;
  if (isBarred && !isAdoptable(group) && !isPromoted(state, group) && part.length > 0) return part;
  return part.length === 0 || part.length === group.volumes.length ? null : part;
}

/** The take under a standing mark is chosen: the group goes on, in the new epoch. */
function continueInNewEpoch(state: ClusterState, group: Group, record: GroupRecord): void {
  clearVotes(group);
  beginTenure(state, group, record);
  // It runs already: without a lease it is suspended, not held back.
  beginStart(state, group);
}

/**
 * The lease is there. A stopped group that was not taken for its volumes, or one whose rival stays, is released
 * again.
 */
function startTaken(state: ClusterState, group: Group): void {
  if (group.pendingStopReason !== null) return;
  const { stopped, bare } = knownGroup(state, group) ?? {};
  if (group.volumeSubset === null && (stopped || bare)) {
    if (!bare) return;
    group.isStoppedWithVolumes = true;
    group.volumeSubset = group.volumes.map(({ name }) => name);
  }
  if (group.volumeSubset === null && !isAdoptable(group)) {
    if (hasRivalHere(state, group)) return;
    if (!admitStart(state, group)) return;
    noteStartWithout(state, group);
  }
  beginStart(state, group);
}

function beginStart(state: ClusterState, group: Group): void {
  const record = knownGroup(state, group)!;
  group.phase = "starting";
  const { volumeSubset: part } = group;
  const purpose = group.isStoppedWithVolumes ? ", because the group is stopped" : " for a resync";
  const what = part === null
    ? `group ${group.config.name}`
    : `only the volumes of group ${group.config.name} (${part.join(", ")})`;
  const text = `Starting ${what} on ${state.self.node}${part === null ? "" : purpose}`;
  note(state, "info", "start", text, { epoch: group.epoch, version: record.version }, {
    group: group.config.name,
  });
  if (part !== null) {
    sweepLeft(
      state,
      group,
      group.isStoppedWithVolumes ? "the group is stopped" : "only a resync is running",
    );
  }
  if (isAdoptable(group)) group.leftoverEpoch = null;
  const start = { type: "start", group: group.config.name, record } as const;
  emit(state, part === null ? start : { ...start, part });
}

/** A frozen owner reads now and then: the newer epoch it waits for may never be told to it. */
function readAgain(state: ClusterState, group: Group): boolean {
  if (group.awaitingRead) return true;
  const { now, timing } = state;
  if (now - Math.max(group.frozenSince!, group.readAt) < timing.deadtime) return false;
  group.readAt = now;
  return true;
}

/** The group failed here beyond mending: it is stopped, and others may take it. */
function failHere(state: ClusterState, group: Group, reason: string): void {
  if (state.restart === "parked") return;
  if (state.maintenance) return deferFailure(state, group, reason);
  markFailed(state, group, reason);
  beginStop(state, group, reason);
}

/** What was held back in maintenance is acted upon when that is over. */
function applyDeferredFailure(state: ClusterState, group: Group): void {
  const reason = group.deferredFailure;
  if (state.maintenance || reason === null) return;
  group.deferredFailure = null;
  if (group.phase === "starting" || group.phase === "running") failHere(state, group, reason);
}

/** The runner's answers. Those of another epoch are of an earlier life and say nothing. */
export function runnerAnswered(
  state: ClusterState,
  event: Extract<ClusterEvent, { type: "started" | "startFailed" | "stopped" | "failed" }>,
): void {
  const group = state.groups.get(event.group);
  if (!group || ("epoch" in event && event.epoch !== group.epoch)) return;
  switch (event.type) {
    case "started":
      if (group.phase !== "starting") return;
      group.phase = "running";
      if (group.ties.isTied) state.heartbeatRequested = true;
      if (group.volumeSubset !== null) return;
      return noteRunning(state, group);
    case "startFailed":
    case "failed":
      if (group.phase !== "starting" && group.phase !== "running") return;
      return failHere(state, group, event.reason);
    case "stopped":
      return handleStopped(state, group, event.clean);
  }
}

/** An operation in the group's register has ended. */
export function groupOutcome(state: ClusterState, group: Group, outcome: Outcome): void {
  const { attempt: { phase, proposal, accepted, acceptSentAt }, failure } = outcome;
  if (failure !== null) {
    const isRefused = phase === "accept" && (failure === "granted" || failure === "restarted");
    const from = isRefused && proposal?.takes;
    if (
      from && sameIncarnation(from, state.self) &&
      (group.frozenSince !== null || isSole(state, group))
    ) {
      // A take from this run is half made and cannot be completed while the own voter holds it off;
      // without it no voter grants. Giving way ends the deadlock: the lease is lost anyway, or needs
      // no votes, and then a person has forced that take.
      group.yieldUntil = state.now + 1.5 * state.timing.deadtime;
      const text =
        `${state.self.node} is allowing an interrupted failover of group ${group.config.name} ` +
        "to complete";
      note(state, "warning", "yield", text, { epoch: group.epoch }, { group: group.config.name });
    }
    return;
  }
  group.awaitingRead = false;
  const record = knownGroup(state, group);
  if (chosenPurpose(outcome) !== "take" || record === null) return;
  // An ACCEPTED take is a grant, dated at the sending of the ACCEPT.
  followRecord(state, group);
  if (group.epoch !== record.epoch || !isServing(group)) return;
  // Only a grant in a heartbeat comes with the reservations that stand against it.
  if (filesDiffer(state)) return;
  // After slow votes, the group would start under a lease that is nearly over.
  if (state.now - acceptSentAt > state.timing.lease / 4) return;
  for (const node of accepted) addVote(state, group, node, acceptSentAt, 0);
}
