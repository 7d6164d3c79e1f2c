/** Stops a group on this node, either cleanly with a release or by force. */
import type { Rule } from "../../../journal/rules.ts";
import type { GroupRecord } from "../../../protocol/messages.ts";
import { activeNodeText, UNCLEAN_STOP } from "../../../protocol/wording.ts";
import { type ClusterState, emit, note, requestHeartbeat } from "../../state/cluster_state.ts";
import type { Group } from "../../state/group_state.ts";
import { transition } from "../../state/lifecycle.ts";
import { sweepLeft } from "../failures/adoption.ts";
import { markFailed } from "../failures/failures.ts";
import { conflictAt } from "../lease/conflicts.ts";
import { dropLease, withdrawLease } from "../lease/lease.ts";

/** Stops the group in order; the release follows when it stopped clean. */
export function beginStop(state: ClusterState, group: Group, reason: string): void {
  const { name } = group.config;

  sweepLeft(state, group, reason);
  // What an earlier run left has to be gone before the release: a stop waits for that.
  if (group.phase === "taken" && group.leftoverEpoch === null) {
    transition(group, { type: "release" });
    return dropLease(state, group);
  }
  transition(group, { type: "stop" });
  requestHeartbeat(state);
  note(state, "info", "stop", `Stopping group ${name} on ${state.self.node}: ${reason}`, {
    epoch: group.epoch,
  }, {
    group: name,
  });
  emit(state, { type: "stop", group: name, epoch: group.epoch, forced: false });
}

/** A newer epoch is known chosen, or the own one ended: nothing of it may go on. */
export function depose(state: ClusterState, group: Group, record: GroupRecord): void {
  if (group.isStoppingByForce) return;
  const { name } = group.config;
  const text =
    `Group ${name} now has ${activeNodeText(record.owner)}, so ${state.self.node} is stopping ` +
    "its resources by force";
  const known = { epoch: record.epoch, own: group.epoch, version: record.version };
  note(state, "warning", "deposed", text, known, { group: name });
  withdrawLease(state, group);
  endByForce(state, group);
}

/** Ends a life that is held back by a conflict, so that a node with another file can run the group. */
export function yieldToConflict(state: ClusterState, group: Group): void {
  const { name } = group.config;
  const { node } = state.self;
  const text = `${node} cannot keep group ${name}: it ${conflictAt(state, node, name)}`;
  note(state, "error", "config-differs", text, { epoch: group.epoch }, { group: name });
  if (group.phase === "taken" && group.leftoverEpoch === null) beginStop(state, group, text);
  else endByForce(state, group);
}

/** Nothing of this life of the group may go on: what it started is stopped without asking anybody. */
export function endByForce(state: ClusterState, group: Group): void {
  if (group.isStoppingByForce || group.phase === "idle") return;
  const { name } = group.config;
  const { node } = state.self;
  const started = group.phase !== "taken" && group.phase !== "releasing";
  // Stopping takes its time; the addresses are another node's already.
  if (started && group.lease.frozenSince === null) emit(state, { type: "suspend", group: name });
  dropLease(state, group);
  if (!started) {
    return endTenure(state, group, "deposed-idle", `Group ${name} was not running on ${node}`);
  }
  transition(group, { type: "forceStop" });
  emit(state, { type: "stop", group: name, epoch: group.epoch, forced: true });
}

/** Nothing of the group runs here any more. */
export function endTenure(state: ClusterState, group: Group, rule: Rule, text: string): void {
  transition(group, { type: "end" });
  requestHeartbeat(state);
  dropLease(state, group);
  note(state, "info", rule, text, { epoch: group.epoch }, { group: group.config.name });
}

/** The runner has stopped the group. */
export function handleStopped(state: ClusterState, group: Group, clean: boolean): void {
  if (group.phase !== "stopping") return;
  const { name } = group.config;
  const { node } = state.self;
  if (group.isStoppingByForce) {
    return endTenure(state, group, "ended", `Group ${name} was stopped by force on ${node}`);
  }
  if (!clean) {
    // Not released: the others take it when the lease has run out, as from a dead owner. Without a
    // lease a volume cannot be drained; that says nothing against this node.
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
