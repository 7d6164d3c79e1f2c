/**
 * Maintenance mode, in which the cluster does not react to an administrator's work. Nothing is
 * started, stopped or moved, but monitoring continues. The safety rules still apply: a lost lease
 * freezes the group, and a newer epoch stops it.
 */
import type { Failure } from "../../../protocol/failure.ts";
import {
  type ClusterState,
  emit,
  knownCluster,
  logEvent,
  requestHeartbeat,
} from "../../state/cluster_state.ts";
import type { Group } from "../../state/group_state.ts";
import { deferStarts } from "./search.ts";

/**
 * Enters or leaves maintenance mode as the cluster record specifies, and informs the group runners.
 */
export function followMaintenance(state: ClusterState): void {
  const record = knownCluster(state);
  if (record === null || record.maintenance === state.maintenance) return;
  state.maintenance = record.maintenance;
  requestHeartbeat(state);
  const text = record.maintenance
    ? "Maintenance mode is on: the cluster does not start, stop, move or fail over any group"
    : "Maintenance mode is off: the cluster manages its groups again";
  logEvent(state, "info", record.maintenance ? "maintenance" : "maintenance-over", text, {
    version: record.version,
  });
  // Starts are deferred first: the runners restart what has failed as soon as maintenance ends.
  const groups = record.maintenance ? [] : [...state.groups.values()];
  const searched = groups.filter((group) => deferStarts(state, group));
  emit(state, { type: "maintenance", on: record.maintenance });
  for (const { config } of searched) emit(state, { type: "search", group: config.name });
}

/** Stores a failure of the group, to be handled when maintenance mode ends. */
export function deferFailure(state: ClusterState, group: Group, failure: Failure): void {
  group.tenure!.deferredFailure ??= failure;
  const { reason } = failure;
  const { name } = group.config;
  const text = `Group ${name} failed on ${state.self.node}: ${reason}. No action is taken until ` +
    "maintenance mode ends";
  logEvent(state, "error", "failed-held", text, { epoch: group.epoch, reason }, { group: name });
}

/** Removes and returns the deferred failure, if there is one and maintenance mode has ended. */
export function takeDeferredFailure(state: ClusterState, { tenure }: Group): Failure | null {
  if (state.maintenance || tenure === null) return null;
  const failure = tenure.deferredFailure;
  tenure.deferredFailure = null;
  return failure;
}
