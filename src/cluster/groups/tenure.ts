/**
 * Begins and ends this node's ownership of a group, and starts its resources. Only a record that is
 * known to be chosen changes the ownership. Heartbeats merely prompt the node to read that record.
 */
import type { Failure } from "../../protocol/failure.ts";
import { ratingOf } from "../../config/constraints/check_results.ts";
import { sameIncarnation } from "../../protocol/ballot.ts";
import type { ClusterEvent } from "../../protocol/events.ts";
import type { GroupRecord } from "../../protocol/messages.ts";
import {
  type ClusterState,
  emit,
  knownCluster,
  knownGroup,
  logEvent,
  type ReadonlyState,
  requestHeartbeat,
} from "../state/cluster_state.ts";
import { type Group, isAdoptable, type ReadonlyGroup } from "../state/group_state.ts";
import { isUnderWay } from "../state/migration_state.ts";
import { type TakenService, transition } from "../state/lifecycle.ts";
import { adoptLeftovers, requestSweep } from "./failures/adoption.ts";
import { recordFailure, recordStart } from "./failures/failures.ts";
import { endRetries, orderRetry } from "./retries.ts";
import { deferFailure, takeDeferredFailure } from "./failures/maintenance.ts";
import { clearVotes } from "./lease/lease.ts";
import { admitStart } from "./migration/migration_target.ts";
import { hasRivalHere, isPlaced } from "./placement/colocation.ts";
import { decideWithConstraints } from "./placement/constrained_decision.ts";
import { logOutOfOrderStart } from "./placement/start_order.ts";
import { noteRunning, watchArrival } from "./start_announcement.ts";
import { abandonHandover, endHandover } from "./stopping/handover.ts";
import { beginStop, depose, endTenure, handleStopped } from "./stopping/stop_group.ts";
import { handleUsers } from "./turns.ts";

/** Begins, continues or ends this node's ownership as the known-chosen record requires. */
export function followRecord(state: ClusterState, group: Group): void {
  const record = knownGroup(state, group);
  if (record === null) return;
  const mine = sameIncarnation(record.owner, state.self);
  const ownEpoch = record.epoch === group.epoch;
  // The volumes are serving in a previous agent process's epoch, and would mistake its record for
  // another owner's.
  if (ownEpoch && group.servesAsSoleReplica && record.owner?.node === state.self.node) return;
  const fresh = record.version > (group.followedRecord?.version ?? 0);
  if (fresh) {
    watchArrival(state, group, record);
    group.followedRecord = record;
  }
  if (mine && record.epoch > group.epoch) {
    if (fresh) emitRecord(state, group, record);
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
  if (fresh) emitRecord(state, group, record);
}

/** Passes the last record to the volumes and resources that a new configuration has added. */
export function repeatRecord(state: ClusterState, group: Group): void {
  if (group.followedRecord !== null) emitRecord(state, group, group.followedRecord);
}

/** A volume that has moved to another group must not see its former group's records. */
function emitRecord(state: ClusterState, group: Group, record: GroupRecord): void {
  const own = Object.entries(record.volumes)
    .filter(([volume]) => group.volumes.some(({ name }) => name === volume));
  const told = { ...record, volumes: Object.fromEntries(own) };
  emit(state, { type: "record", group: group.config.name, record: told });
}

function beginTenure(state: ClusterState, group: Group, record: GroupRecord): void {
  const service = serviceFor(state, group, record);
  transition(group, { type: "take", epoch: record.epoch, at: state.now, service });
  requestHeartbeat(state);
  if (state.shutdown) beginStop(state, group, "the agent is shutting down");
}

export function isPromoted(state: ReadonlyState, { config: { name } }: ReadonlyGroup): boolean {
  return state.commands.some(({ command }) => command.type === "promote" && command.group === name);
}

/**
 * Determines whether a take covers the whole group or only a resync. It excludes each volume whose
 * local replica is not in the record's in-sync set. A replica that has not reported is included,
 * and its start then fails.
 */
function serviceFor(state: ReadonlyState, group: ReadonlyGroup, record: GroupRecord): TakenService {
  const part = group.volumes.map(({ name }) => name).filter((name) => {
    const own = state.replicas.get(name)?.replicaId ?? "";
    return own === "" || record.volumes[name]?.upToDate.includes(own);
  });
  // An ineligible node took the group only to resync its data to another node, unless it adopts the
  // group or an administrator promoted it.
  const { ban } = group.failures;
  const isIneligible = ban?.retryAt === Infinity || ratingOf(group.config, state.reach).failed ||
    knownCluster(state)?.standby.includes(state.self.node) ||
    ban !== null && group.phase === "idle" && state.now < ban.retryAt ||
    (ban !== null || isPlaced(state, group)) && group.placement.decision.leaves !== undefined;
  const onlyResyncs = isIneligible && !isAdoptable(group) && !isPromoted(state, group);
  const isPartial = part.length > 0 && (onlyResyncs || part.length < group.volumes.length);
  return isPartial ? { kind: "resync", volumes: part } : { kind: "all" };
}

/** Moves a started group into the epoch of this node's new take, without stopping it. */
function continueInNewEpoch(state: ClusterState, group: Group, record: GroupRecord): void {
  clearVotes(group);
  const service = serviceFor(state, group, record);
  transition(group, { type: "retake", epoch: record.epoch, at: state.now, service });
  requestHeartbeat(state);
  // Do not wait for a lease. The group is already running, and is suspended if it has none.
  emitStart(state, group);
}

/**
 * Starts a taken group once it has a lease. It does not start, and is later released, if it was
 * stopped after the take or a `never_with` group remains on this node. Leftover resources are still
 * adopted, because only adopted resources can be stopped cleanly. A take for a resync sweeps them.
 */
export function startTaken(state: ClusterState, group: Group): void {
  if (group.pendingStopReason !== null) return;
  // A take that had failed under the previous configuration may still have been chosen.
  if (!group.config.candidates.includes(state.self.node)) {
    return beginStop(state, group, `${state.self.node} may no longer run it`);
  }
  const { stopped, bare } = knownGroup(state, group) ?? {};
  if (group.volumeSubset === null && bare) {
    transition(group, { type: "startVolumes", volumes: group.volumes.map(({ name }) => name) });
    return emitStart(state, group);
  }
  if (group.volumeSubset === null && !isAdoptable(group)) {
    if (stopped || hasRivalHere(state, group)) return;
    if (!admitStart(state, group)) return;
    logOutOfOrderStart(state, group);
  }
  transition(group, { type: "start" });
  emitStart(state, group);
}

function emitStart(state: ClusterState, group: Group): void {
  const record = knownGroup(state, group)!;
  const { volumeSubset: part } = group;
  const purpose = group.isStoppedWithVolumes ? ", because the group is stopped" : " for a resync";
  const what = part === null
    ? `group ${group.config.name}`
    : `only the volumes of group ${group.config.name} (${part.join(", ")})`;
  const text = `Starting ${what} on ${state.self.node}${part === null ? "" : purpose}`;
  logEvent(state, "info", "start", text, { epoch: group.epoch, version: record.version }, {
    group: group.config.name,
  });
  if (part !== null && !record.bare) requestSweep(state, group, "only a resync is running");
  adoptLeftovers(group);
  const start = { type: "start", group: group.config.name, record } as const;
  emit(state, part === null ? start : { ...start, part });
}

/**
 * Handles a failure that restarts could not fix: bans and stops the group, so that another node can
 * take it. If no other node can, the group stays and is retried.
 */
function handleGroupFailure(state: ClusterState, group: Group, failure: Failure): void {
  if (state.restart === "parked") return;
  if (state.maintenance) return deferFailure(state, group, failure);
  recordFailure(state, group, failure);
  if (!staysAfter(state, group, failure)) return beginStop(state, group, failure.reason);
  transition(group, { type: "retry" });
  orderRetry(state, group);
}

function staysAfter(state: ClusterState, group: Group, { retry }: Failure): boolean {
  if (retry === undefined || group.failures.ban!.retryAt === Infinity) return false;
  if (group.pendingStopReason !== null || isUnderWay(group.migration.departure)) return false;
  return decideWithConstraints(state, group).action !== "release";
}

/** Handles a failure that occurred in maintenance mode, once that mode has ended. */
export function applyDeferredFailure(state: ClusterState, group: Group): void {
  const failure = takeDeferredFailure(state, group);
  if (failure === null) return;
  if (group.phase === "starting" || group.phase === "running") {
    handleGroupFailure(state, group, failure);
  }
}

/**
 * Handles a report from the group runner. Reports from another epoch are outdated and are ignored.
 */
export function handleRunnerReport(
  state: ClusterState,
  event: Extract<
    ClusterEvent,
    { type: "started" | "startFailed" | "flushed" | "stopped" | "failed" | "usersFound" }
  >,
): void {
  const group = state.groups.get(event.group);
  if (!group || ("epoch" in event && event.epoch !== group.epoch)) return;
  switch (event.type) {
    case "started":
      if (group.phase !== "starting") return;
      transition(group, { type: "started" });
      if (group.constraints.isTied) requestHeartbeat(state);
      if (group.volumeSubset !== null) return;
      recordStart(state, group);
      endRetries(group);
      return noteRunning(state, group);
    case "startFailed":
    case "failed":
      abandonHandover(group);
      if (group.phase !== "starting" && group.phase !== "running") return;
      return handleGroupFailure(state, group, { ...event.facts, reason: event.reason });
    case "usersFound":
      return handleUsers(state, group, event.isUsed);
    case "flushed":
      return endHandover(group);
    case "stopped":
      return handleStopped(state, group, event.clean);
  }
}
