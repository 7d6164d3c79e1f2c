/**
 * Begins and ends this node's ownership of a group, and starts its resources. Only a record that is
 * known to be chosen changes the ownership. Heartbeats merely prompt the node to read that record.
 */
import { ratingOf } from "../../config/constraints/check_results.ts";
import { sameIncarnation } from "../../protocol/ballot.ts";
import type { ClusterEvent } from "../../protocol/events.ts";
import type { GroupRecord } from "../../protocol/messages.ts";
import {
  type ClusterState,
  emit,
  knownCluster,
  knownGroup,
  note,
  type ReadonlyState,
  requestHeartbeat,
} from "../state/cluster_state.ts";
import { type Group, isAdoptable, type ReadonlyGroup } from "../state/group_state.ts";
import { type TakenService, transition } from "../state/lifecycle.ts";
import { adoptLeftovers, sweepLeft } from "./failures/adoption.ts";
import { markFailed } from "./failures/failures.ts";
import { deferFailure, takeDeferredFailure } from "./failures/maintenance.ts";
import { clearVotes } from "./lease/lease.ts";
import { admitStart } from "./migration/migration_target.ts";
import { hasRivalHere, isPlaced } from "./placement/places.ts";
import { noteStartWithout } from "./placement/start_order.ts";
import { noteRunning, watchArrival } from "./start_announcement.ts";
import { beginStop, depose, endTenure, handleStopped } from "./stopping/ending.ts";

/** Compares the life of the group here with its known-chosen record. */
export function followRecord(state: ClusterState, group: Group): void {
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
  const service = serviceFor(state, group, record);
  transition(group, { type: "take", epoch: record.epoch, at: state.now, service });
  requestHeartbeat(state);
  if (state.shutdown) beginStop(state, group, "the agent is shutting down");
}

export function isPromoted(state: ReadonlyState, { config: { name } }: ReadonlyGroup): boolean {
  return state.commands.some(({ command }) => command.type === "promote" && command.group === name);
}

/**
 * A take for all volumes names own replicas of all: what its record leaves to another's is not this
 * life's. Of a replica that tells nothing now that cannot be said, and its start fails by itself.
 */
function serviceFor(state: ReadonlyState, group: ReadonlyGroup, record: GroupRecord): TakenService {
  const part = group.volumes.map(({ name }) => name).filter((name) => {
    const own = state.replicas.get(name)?.replicaId ?? "";
    return own === "" || record.volumes[name]?.upToDate.includes(own);
  });
  // Who may not run the group took it to bring its data to another node, unless a person wanted it here.
  const isBarred = group.failures.ban !== null || ratingOf(group.config, state.reach).failed ||
    knownCluster(state)?.standby.includes(state.self.node) ||
    isPlaced(state, group) && group.placement.decision.leaves !== undefined;
  const onlyResyncs = isBarred && !isAdoptable(group) && !isPromoted(state, group);
  const isPartial = part.length > 0 && (onlyResyncs || part.length < group.volumes.length);
  return isPartial ? { kind: "resync", volumes: part } : { kind: "all" };
}

/** The take under a standing mark is chosen: the group goes on, in the new epoch. */
function continueInNewEpoch(state: ClusterState, group: Group, record: GroupRecord): void {
  clearVotes(group);
  const service = serviceFor(state, group, record);
  transition(group, { type: "retake", epoch: record.epoch, at: state.now, service });
  requestHeartbeat(state);
  // It runs already: without a lease it is suspended, not held back.
  emitStart(state, group);
}

/**
 * The lease is there. A stopped group that was not taken for its volumes, or one whose rival stays, is released
 * again.
 */
export function startTaken(state: ClusterState, group: Group): void {
  if (group.pendingStopReason !== null) return;
  const { stopped, bare } = knownGroup(state, group) ?? {};
  if (group.volumeSubset === null && (stopped || bare)) {
    if (!bare) return;
    transition(group, { type: "startVolumes", volumes: group.volumes.map(({ name }) => name) });
    return emitStart(state, group);
  }
  if (group.volumeSubset === null && !isAdoptable(group)) {
    if (hasRivalHere(state, group)) return;
    if (!admitStart(state, group)) return;
    noteStartWithout(state, group);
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
  adoptLeftovers(group);
  const start = { type: "start", group: group.config.name, record } as const;
  emit(state, part === null ? start : { ...start, part });
}

/** The group failed here beyond mending: it is stopped, and others may take it. */
function failHere(state: ClusterState, group: Group, reason: string): void {
  if (state.restart === "parked") return;
  if (state.maintenance) return deferFailure(state, group, reason);
  markFailed(state, group, reason);
  beginStop(state, group, reason);
}

/** What was held back in maintenance is acted upon when that is over. */
export function applyDeferredFailure(state: ClusterState, group: Group): void {
  const reason = takeDeferredFailure(state, group);
  if (reason === null) return;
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
      transition(group, { type: "started" });
      if (group.ties.isTied) requestHeartbeat(state);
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
