/**
 * Ordering constraints (`after`) at a stop. When several groups leave a node together, they stop in
 * reverse order.
 */
import type { Decision } from "../../protocol/decision.ts";
import { type ClusterState, logEvent, requestHeartbeat } from "../state/cluster_state.ts";
import { type Group, isLeaving, isStarting, type ReadonlyGroup } from "../state/group_state.ts";
import { transition } from "../state/lifecycle.ts";
import { withMigration } from "./migration/migration_source.ts";
import { decideWithConstraints } from "./placement/constrained_decision.ts";
import { setDecision } from "./placement/current_decision.ts";
import { beginStop, stopResources } from "./stopping/stop_group.ts";
import { beginHandover, successorFor } from "./stopping/handover.ts";
import { afterTargetTest } from "./target_tests.ts";

/**
 * Begins or queues a planned stop. Other groups and nodes react to it, so it is final, except in
 * the cases of `stopping/handover.ts`.
 */
export function leave(state: ClusterState, group: Group, reason: string, successor?: string): void {
  if (!isStaying(group)) return;
  if (successor !== undefined) beginHandover(state, group, successor);
  if (!group.constraints.isTied) return beginStop(state, group, reason);
  transition(group, { type: "planStop", reason });
  requestHeartbeat(state);
}

function isStaying(group: ReadonlyGroup): boolean {
  return group.pendingStopReason === null && (isStarting(group) || group.phase === "running");
}

/** Begins each queued stop that no longer has to wait for a handover or a dependent group. */
export function driveLeaving(state: ClusterState, groups: readonly Group[]): void {
  for (const group of groups) {
    // A later group may have begun to leave while this one was preparing its switchover.
    if (group.handover === null || !awaitsLater(groups, group)) stopResources(state, group);
  }
  if (groups.every(({ pendingStopReason }) => pendingStopReason === null)) return;
  // First queue the other groups that must leave for the same reason. They may not have been
  // reviewed yet, or may still be starting.
  for (const group of groups) {
    if (!group.constraints.isTied || !isStaying(group)) continue;
    const tested = afterTargetTest(state, group, decideWithConstraints(state, group));
    join(state, group, withMigration(state, group, tested));
  }
  const due = groups.filter((each) =>
    each.pendingStopReason !== null && !awaitsLater(groups, each)
  );
  for (const group of due) beginStop(state, group, group.pendingStopReason!);
}

function awaitsLater(groups: readonly ReadonlyGroup[], { config }: ReadonlyGroup): boolean {
  return groups.some((later) =>
    later.constraints.earlier.includes(config.name) && isLeaving(later) &&
    later.phase !== "releasing"
  );
}

function join(state: ClusterState, group: Group, decision: Decision): void {
  if (decision.action !== "release") return;
  const { rule, text, known } = decision.why;
  setDecision(group, decision);
  logEvent(state, "info", rule, text, known, { group: group.config.name });
  leave(state, group, text, successorFor(decision));
}
