/** Stops a group on this node, either cleanly with a release or by force. */
import type { Rule } from "../../../explanations/rules.ts";
import type { GroupRecord } from "../../../protocol/messages.ts";
import { activeNodeText, UNCLEAN_STOP } from "../../../protocol/wording.ts";
import { type ClusterState, emit, logEvent, requestHeartbeat } from "../../state/cluster_state.ts";
import type { Group } from "../../state/group_state.ts";
import { transition } from "../../state/lifecycle.ts";
import { requestSweep } from "../failures/adoption.ts";
import { markFailed } from "../failures/failures.ts";
import { conflictAt } from "../lease/conflicts.ts";
import { dropLease, withdrawLease } from "../lease/lease.ts";
import { awaitsHandover } from "./handover.ts";

/** Begins a clean stop of the group. The release follows if the stop succeeds. */
export function beginStop(state: ClusterState, group: Group, reason: string): void {
  requestSweep(state, group, reason);
  // A group that never started can be released immediately, unless leftover resources must be
  // stopped first, or an earlier run may still have writes queued for a shared disk.
  if (group.phase === "taken" && group.leftoverEpoch === null && !group.config.requiresFence) {
    transition(group, { type: "release" });
    return dropLease(state, group);
  }
  transition(group, { type: "stop", reason });
  stopResources(state, group);
}

/** Stops the resources of a stopping group, as soon as its switchover is prepared. */
export function stopResources(state: ClusterState, group: Group): void {
  const { config: { name }, heldStopReason: reason } = group;
  if (reason === null || awaitsHandover(state, group)) return;
  transition(group, { type: "stopResources" });
  requestHeartbeat(state);
  logEvent(state, "info", "stop", `Stopping group ${name} on ${state.self.node}: ${reason}`, {
    epoch: group.epoch,
  }, {
    group: name,
  });
  emit(state, { type: "stop", group: name, epoch: group.epoch, forced: false });
}

/** Stops the group by force, because the chosen record shows that this node's epoch has ended. */
export function depose(state: ClusterState, group: Group, record: GroupRecord): void {
  if (group.isStoppingByForce) return;
  const { name } = group.config;
  const text =
    `Group ${name} now has ${activeNodeText(record.owner)}, so ${state.self.node} is stopping ` +
    "its resources by force";
  const known = { epoch: record.epoch, own: group.epoch, version: record.version };
  logEvent(state, "warning", "deposed", text, known, { group: name });
  withdrawLease(state, group);
  endByForce(state, group);
}

/**
 * Gives up a group that a resource conflict blocks, so that a node with a different configuration
 * can run it.
 */
export function yieldToConflict(state: ClusterState, group: Group): void {
  const { name } = group.config;
  const { node } = state.self;
  const conflict = conflictAt(state, node, name) ??
    "would resume a removed resource that another node is now running";
  const text = `${node} cannot keep group ${name}: it ${conflict}`;
  logEvent(state, "error", "config-differs", text, { epoch: group.epoch }, { group: name });
  if (group.phase === "taken" && group.leftoverEpoch === null) beginStop(state, group, text);
  else endByForce(state, group);
}

/** Ends this node's ownership without a release, and stops any started resources by force. */
export function endByForce(state: ClusterState, group: Group): void {
  if (group.isStoppingByForce || group.phase === "idle") return;
  const { name } = group.config;
  const { node } = state.self;
  const started = group.phase !== "taken" && group.phase !== "releasing";
  // Remove the addresses first, because the stop takes time and another node may already have them.
  if (started && group.lease.frozenSince === null) emit(state, { type: "suspend", group: name });
  dropLease(state, group);
  if (!started) {
    return endTenure(state, group, "deposed-idle", `Group ${name} was not running on ${node}`);
  }
  transition(group, { type: "forceStop" });
  emit(state, { type: "stop", group: name, epoch: group.epoch, forced: true });
}

/** Marks the group as idle on this node, drops its lease and logs the reason. */
export function endTenure(state: ClusterState, group: Group, rule: Rule, text: string): void {
  transition(group, { type: "end" });
  requestHeartbeat(state);
  dropLease(state, group);
  logEvent(state, "info", rule, text, { epoch: group.epoch }, { group: group.config.name });
}

/**
 * Handles the runner's report that the group has stopped, and releases it if the stop was clean.
 */
export function handleStopped(state: ClusterState, group: Group, clean: boolean): void {
  if (group.phase !== "stopping" || group.heldStopReason !== null) return;
  const { name } = group.config;
  const { node } = state.self;
  if (group.isStoppingByForce) {
    return endTenure(state, group, "ended", `Group ${name} was stopped by force on ${node}`);
  }
  if (!clean) {
    // Do not release the group; other nodes take it when the lease expires. Ban this node only if
    // it had a lease, because a volume cannot be drained without one.
    if (group.lease.frozenSince === null) markFailed(state, group, UNCLEAN_STOP, Infinity);
    return endTenure(
      state,
      group,
      "ended",
      `Group ${name} did not stop cleanly on ${node}. Another node can take over when the ` +
        "lease has expired",
    );
  }
  // The epoch of a mark belongs to an earlier run, so this run cannot release it.
  if (group.servesAsSoleReplica) {
    return endTenure(state, group, "ended", `Group ${name} has stopped on ${node}`);
  }
  transition(group, { type: "release" });
  dropLease(state, group);
}
