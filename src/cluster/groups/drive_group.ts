/**
 * The order in which the rules of one group are applied. Each stage relies on the earlier ones:
 *
 * 1. The chosen record comes first, so that a deposed owner does nothing else.
 * 2. Local faults may stop the group by force, which must happen before its lease is extended.
 * 3. The lease is updated next, because the guard and the volumes need it before a start.
 * 4. Starts, stops and migrations that were decided earlier continue.
 * 5. The placement is decided from the resulting state, and proposed to the voters.
 */
import type { Decision } from "../../protocol/decision.ts";
import { needsRead } from "../register/proposer.ts";
import { type ClusterState, knownGroup, logEvent } from "../state/cluster_state.ts";
import { type Group, isLeaving, isRetrying } from "../state/group_state.ts";
import { watchNodes } from "./conditions/node_stability.ts";
import { reviewLeftovers } from "./failures/adoption.ts";
import { clearFailure } from "./failures/failures.ts";
import { driveRetry } from "./retries.ts";
import { mustGiveWay } from "./lease/conflicts.ts";
import { holdsLease, updateLease } from "./lease/lease.ts";
import { rememberEndedOwner } from "./lease/owner_loss.ts";
import { afterFence } from "./lease/required_fence.ts";
import { readWhileSuspended } from "./lease/suspension.ts";
import { driveDeparture, withMigration } from "./migration/migration_source.ts";
import { driveArrival } from "./migration/migration_target.ts";
import { decideWithConstraints } from "./placement/constrained_decision.ts";
import { setDecision, trackPrecedence } from "./placement/current_decision.ts";
import { unlessOutdated } from "./placement/outdated_view.ts";
import { retryWithEarlier } from "./placement/start_order.ts";
import { driveProposals } from "./proposals.ts";
import { orderReplicas } from "./record/replica_orders.ts";
import { startAsSoleReplica } from "./sole_start.ts";
import { forgetLastOwner } from "./start_announcement.ts";
import { leave } from "./stop_order.ts";
import { yieldToConflict } from "./stopping/stop_group.ts";
import { endWithoutDisk } from "./stopping/failed_disk.ts";
import { endWithoutReplication } from "./stopping/lost_replication.ts";
import { isShutDown } from "./stopping/shutdown_plan.ts";
import { applyDeferredFailure, followRecord, startTaken } from "./tenure.ts";
import { warmUpAhead } from "./warm_up.ts";
import { afterPush } from "./transition/volume_changes.ts";
import { driveHandover, successorAtShutdown, successorFor } from "./stopping/handover.ts";
import { afterTargetTest } from "./target_tests.ts";
import { driveTurn } from "./turns.ts";

/** Applies all rules to one group. */
export function driveGroup(state: ClusterState, group: Group): void {
  followClusterState(state, group);
  handleLocalFaults(state, group);
  watchNodes(state, group);
  reviewLease(state, group);
  advanceStartOrStop(state, group);
  readWhileSuspended(state, group);
  if (startAsSoleReplica(state, group)) return driveRetry(state, group);
  // The decision does not wait for a running proposal, because `status` and other groups use it.
  const isCurrent = !needsRead(state.registers.get(group.register)!);
  driveProposals(state, group, isCurrent ? decideAndLeave(state, group) : null);
}

function followClusterState(state: ClusterState, group: Group): void {
  rememberEndedOwner(state, group);
  // Leftovers must be judged by the record on which a take is built, before that take is followed.
  reviewLeftovers(state, group);
  followRecord(state, group);
  orderReplicas(state, group);
  retryWithEarlier(state, group);
  clearFailure(state, group);
  warmUpAhead(state, group);
}

function handleLocalFaults(state: ClusterState, group: Group): void {
  endWithoutDisk(state, group);
  endWithoutReplication(state, group);
  applyDeferredFailure(state, group);
}

function reviewLease(state: ClusterState, group: Group): void {
  updateLease(state, group);
  if (group.phase === "running" && group.lease.frozenSince === null) group.servedIn = group.epoch;
  if (mustGiveWay(state, group)) yieldToConflict(state, group);
}

function advanceStartOrStop(state: ClusterState, group: Group): void {
  driveDeparture(state, group);
  // The paused copy of a guest must be validated before a start can resume it.
  driveArrival(state, group);
  if (group.phase === "taken" && holdsLease(state, group)) startTaken(state, group);
  driveRetry(state, group);
  driveTurn(state, group);
  if (isShutDown(state, group)) {
    leave(state, group, "the agent is shutting down", successorAtShutdown(state, group));
  }
  driveHandover(state, group);
}

/** Updates the decision, and begins to stop the group if the decision is to release it. */
function decideAndLeave(state: ClusterState, group: Group): Decision {
  // A stop that has begun is never reconsidered.
  if (isLeaving(group) || state.restart === "parked") return group.placement.decision;
  const decision = updateDecision(state, group);
  const { action, why } = decision;
  // Only an administrator's `stop` interrupts a start, unless that start is a retry, which may hang.
  const mayLeave = group.phase !== "starting" || isRetrying(group) || why.rule === "operator-stop";
  if (action === "release" && mayLeave && holdsLease(state, group)) {
    leave(state, group, why.text, successorFor(decision));
  }
  return decision;
}

/** Decides where the group belongs and logs a change. The decision may begin a live migration. */
function updateDecision(state: ClusterState, group: Group): Decision {
  const found = unlessOutdated(state, group, decideWithConstraints(state, group));
  const tested = afterTargetTest(state, group, found);
  const placed = withMigration(state, group, tested);
  const decision = afterFence(state, group, afterPush(state, group, placed));
  const before = group.placement.decision;
  setDecision(group, decision);
  trackPrecedence(state, group, decision);
  const { action, why } = decision;
  if (action !== before.action || why.rule !== before.why.rule || decision.to !== before.to) {
    const level = why.rule === "first-take-conflict"
      ? "error"
      : action === "take" || action === "release"
      ? "info"
      : ["no-candidate", "retrying", "config-differs"].includes(why.rule)
      ? "warning"
      : "debug";
    const about = { group: group.config.name, ...(why.public && { public: true }) };
    logEvent(state, level, why.rule, why.text, why.known, about);
    if (action === "take") warnOfLoss(state, group);
    // The next start on this node ends an outage, so it is not announced as a switchover.
    const isDown = why.rule === "no-candidate" || why.rule === "retrying";
    if (isDown && group.failures.ban !== null) forgetLastOwner(group);
  }
  return decision;
}

/**
 * Logs a warning if this node takes the group with a replica that may have lost writes in a power
 * or disk failure.
 */
function warnOfLoss(state: ClusterState, group: Group): void {
  const members = knownGroup(state, group)?.volumes ?? {};
  for (const { name } of group.volumes) {
    if (!state.replicas.get(name)?.unclean || (members[name]?.upToDate.length ?? 1) < 2) continue;
    const text =
      `${state.self.node} had a power or disk failure, so the most recent unflushed writes to ` +
      `volume ${name} may be missing`;
    logEvent(state, "warning", "unflushed", text, { volume: name }, { group: group.config.name });
  }
}
