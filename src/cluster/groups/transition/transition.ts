/**
 * Brings the groups into a state in which a pushed configuration can replace the running one.
 *
 * 1. The new replicas are opened, and all nodes wait until no obstacle remains (`obstacles.ts`).
 * 2. The owner of a group adds the gained volumes to its record (`volume_changes.ts`).
 * 3. It stops the lost volumes and the resources after them, and removes those volumes from the
 *    record. If the group cannot continue in its epoch, the owner stops and releases it instead.
 *
 * The running configuration stays in effect throughout, so a failure at any step is an ordinary
 * failover, and the passive node replicates a volume until its last write.
 */
import {
  affectedGroups,
  type GroupTransition,
} from "../../../config/constraints/group_transition.ts";
import { usersOf } from "../../../config/constraints/shared.ts";
import type { Config } from "../../../config/types.ts";
import { needsRead } from "../../register/proposer.ts";
import { awaitedStop } from "../../register/remnants.ts";
import {
  type ClusterState,
  emit,
  forgetReports,
  knownGroup,
  type ReadonlyState,
  requestHeartbeat,
} from "../../state/cluster_state.ts";
import type { Group, ReadonlyGroup } from "../../state/group_state.ts";
import { isUnderWay } from "../../state/migration_state.ts";
import { reservationAgainst } from "../lease/conflicts.ts";
import { holdsLease } from "../lease/lease.ts";
import { leave } from "../stop_order.ts";
import {
  arrivalsOf,
  awaitsRemoval,
  obstacleToChanges,
  servedBy,
  unusableVolume,
} from "./obstacles.ts";
import { mustStop, unrecordedGains } from "./volume_changes.ts";

interface Affected {
  readonly group: Group;
  readonly step: GroupTransition;
}

/**
 * Works towards `target`, and returns whether it can be applied now. Null abandons the work.
 *
 * @param awaited an obstacle that does not concern the groups, or null
 */
export function prepareGroups(
  state: ClusterState,
  target: Config | null,
  awaited: string | null,
): boolean {
  const { transition } = state;
  if (target?.hash !== transition.target?.hash) {
    aimAt(state, target);
    emit(state, { type: "openAhead", config: target });
  }
  if (target !== null) {
    const all = [...transition.groups].map(([name, step]) => ({
      group: state.groups.get(name)!,
      step,
    }));
    const unready = all.filter(({ group, step }) => !isReady(state, group, step, target));
    const obstacle = (unready.length > 0 ? obstacleToChanges(state, target) : null) ??
      unusableVolume(state, target) ?? reservedResource(state, target) ?? awaited;
    transition.isUnderWay = obstacle === null;
    const [first] = [...unready, ...all.filter(({ group }) => isUnsettled(state, group))];
    transition.waitsFor = obstacle ??
      (first ? `the change of group ${first.group.config.name}` : null);
    if (obstacle === null) stopResources(state, unready, target);
    if (obstacle === null && unready.length > 0) {
      for (const each of all) if (!unready.includes(each)) resume(state, each, target);
    }
  }
  restoreTrimmed(state);
  const isCurrent = transition.trimmed.values().every((hash) => hash === target?.hash);
  return target !== null && transition.waitsFor === null && isCurrent;
}

/** Ends the transition after its target has become the running configuration. */
export function endTransition(state: ClusterState): void {
  state.transition.trimmed.clear();
  aimAt(state, null);
}

function aimAt(state: ClusterState, target: Config | null): void {
  const { transition, pushed } = state;
  transition.target = target;
  transition.isUnderWay = false;
  transition.waitsFor = null;
  transition.arrivals = target === null ? [] : arrivalsOf(pushed, target);
  transition.groups = target === null ? new Map() : affectedGroups(pushed, target);
  forgetReports(state);
  requestHeartbeat(state);
}

/** Whether the group is not being served, or can continue under the target as it is. */
function isReady(
  state: ReadonlyState,
  group: ReadonlyGroup,
  step: GroupTransition,
  target: Config,
): boolean {
  const node = servedBy(state, group, target);
  if (node === null) return true;
  if (step.stops || !step.next!.candidates.includes(node)) return false;
  if (step.gains.length + step.loses.length === 0) return true;
  if (node === state.self.node && !isSteady(group)) return false;
  return unrecordedGains(state, group, step).length === 0 &&
    step.loses.every((volume) => !Object.hasOwn(knownGroup(state, group)?.volumes ?? {}, volume));
}

function isSteady({ phase, service, migration }: ReadonlyGroup): boolean {
  return phase === "running" && service!.kind === "all" && !isUnderWay(migration.departure);
}

/** A proposal that was drafted under one configuration must not complete under the other. */
function isUnsettled(state: ReadonlyState, group: ReadonlyGroup): boolean {
  const register = state.registers.get(group.register)!;
  const isFollowed = knownGroup(state, group)?.version === group.followedRecord?.version;
  return register.attempt !== null || needsRead(register) || !isFollowed && group.phase !== "idle";
}

function reservedResource(state: ReadonlyState, target: Config): string | null {
  const reservation = reservationAgainst(state, target);
  if (reservation?.remnant) return awaitedStop(state, reservation);
  return reservation && `${reservation.node} to apply it, because a resource is still part of ` +
      `group ${reservation.group} on that node`;
}

function stopResources(state: ClusterState, unready: readonly Affected[], target: Config): void {
  const own = unready.filter(({ group, step }) =>
    group.phase !== "idle" && (step.stops || !awaitsRemoval(state))
  );
  const staying = own.filter(({ group, step }) => !mustStop(state, group, step));
  // A gain needs the other node, so no service is interrupted before all gains are recorded.
  const mustWait = staying.some(({ group, step }) =>
    !isSteady(group) || unrecordedGains(state, group, step).length > 0
  );
  if (mustWait || state.restart !== null) return;
  for (const each of own.filter(({ group }) => holdsLease(state, group))) {
    const { group, group: { config: { name } }, step } = each;
    if (!staying.includes(each)) {
      if (!mayStop(state, group, target)) continue;
      leave(state, group, `the pushed configuration ${step.next ? "changes" : "removes"} it`);
    } else if (!state.transition.trimmed.has(name)) {
      state.transition.trimmed.set(name, target.hash);
      state.transition.resumed.delete(name);
      emit(state, { type: "trim", group: name, next: step.next! });
    }
  }
}

/**
 * Restarts a group without its lost volumes while other groups are still stopping. A new or changed
 * resource must wait for the target, because reservations follow the running configuration.
 */
function resume(state: ClusterState, { group, step }: Affected, target: Config): void {
  const { trimmed, resumed } = state.transition;
  const { name } = group.config;
  if (trimmed.get(name) !== target.hash || resumed.has(name) || !isSteady(group)) return;
  if (isUnsettled(state, group) || !holdsLease(state, group) || state.restart !== null) return;
  resumed.add(name);
  emit(state, { type: "trim", group: name, next: step.next!, resumes: true });
}

/** The users of a removed shared volume need its Primary for their own stop. */
function mayStop(state: ReadonlyState, group: ReadonlyGroup, target: Config): boolean {
  if (isUnderWay(group.migration.departure)) return false;
  return group.volumes.flatMap(({ name }) => usersOf(state.config.groups, name)).every(({ name }) =>
    !state.transition.groups.get(name)?.stops ||
    servedBy(state, state.groups.get(name)!, target) === null
  );
}

/** If the change cannot be finished, the group needs a new epoch to start its volumes again. */
function restoreTrimmed(state: ClusterState): void {
  const { trimmed, target, isUnderWay } = state.transition;
  for (const [name, hash] of trimmed) {
    const group = state.groups.get(name)!;
    if (group.phase === "idle") {
      trimmed.delete(name);
      emit(state, { type: "trim", group: name, next: null });
    } else if ((hash !== target?.hash || !isUnderWay) && !state.maintenance) {
      leave(state, group, "a change of its volumes was interrupted");
    }
  }
}
