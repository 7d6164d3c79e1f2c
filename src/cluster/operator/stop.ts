/**
 * The `stop` and `start` commands. The flag is stored in the group's own record, so no take can
 * miss it.
 */
import type { GroupRecord } from "../../protocol/messages.ts";
import { protocolOf, STOPPED_GROUPS_SINCE } from "../../protocol/versions.ts";
import { gatherFacts, runsAt } from "../groups/placement/facts.ts";
import { holderOf, nodeReports } from "../groups/placement/group_location.ts";
import { isUp, mayStillStart } from "../groups/placement/start_order.ts";
import { plainChange } from "../groups/record/record_changes.ts";
import { factsOf } from "../ownership/candidates.ts";
import { retrying } from "../ownership/last_resort.ts";
import { type ClusterState, knownCluster, knownGroup } from "../state/cluster_state.ts";
import type { PendingCommand, Progress } from "../state/command_state.ts";
import { type Group, isPinned } from "../state/group_state.ts";
import { raiseProtocol } from "../voters/protocol_upgrade.ts";
import { ensureCurrent, explainWait, markRecorded, refuse } from "./progress.ts";

/**
 * Sets or clears `stopped` in the group's record, and waits until the group has stopped or started.
 */
export function stopOrStart(state: ClusterState, pending: PendingCommand, group: Group): Progress {
  const { name } = group.config;
  const stops = pending.command.type === "stop";
  const cluster = knownCluster(state);
  const record = knownGroup(state, group);
  if (!ensureCurrent(state, "cluster", pending) || cluster === null) return "waiting";
  if (!ensureCurrent(state, group.register, pending)) return "waiting";
  if (record === null) {
    return refuse(`group ${name} has never been started. ${group.placement.decision.why.text}`);
  }
  const { stopped = false, ...rest } = record;
  if (stopped === stops) {
    markRecorded(pending);
    return stops ? awaitStop(state, pending, group, record) : awaitStart(state, pending, group);
  }
  if (pending.recorded) {
    return refuse(`another command has since ${stopped ? "stopped" : "started"} group ${name}`);
  }
  if (cluster.maintenance) {
    return refuse(
      'groups cannot be started or stopped in maintenance mode. Run "bascule maintenance off" ' +
        "first",
    );
  }
  if (protocolOf(cluster) < STOPPED_GROUPS_SINCE) {
    // The leader would raise the version too, but may not have done so yet.
    const change = raiseProtocol(state, cluster);
    if (change !== null) return { register: "cluster", change };
    return refuse(
      `stopping a group requires version ${STOPPED_GROUPS_SINCE} of the cluster protocol, which the ` +
        'cluster adopts once all nodes are online and support it. Run "bascule health", and start ' +
        "or upgrade the agents that it reports",
    );
  }
  const change = plainChange(pending.command.type, rest, stops ? { stopped: true } : {});
  return { register: group.register, change };
}

function awaitStop(
  state: ClusterState,
  pending: PendingCommand,
  group: Group,
  { owner }: GroupRecord,
): Progress {
  const { name } = group.config;
  const stuck = gatherFacts(state, group).nodes.find(({ failed }) =>
    failed?.code === "unclean-stop"
  );
  if (stuck !== undefined) {
    return refuse(
      `the stop is recorded, but group ${name} did not stop cleanly on ${stuck.node}. Stop its ` +
        `remaining resources on ${stuck.node} manually, then run "bascule cleanup ${name}"`,
    );
  }
  explainWait(
    pending,
    owner === null ? `a node to serve the volumes` : `${name} to stop on ${owner.node}`,
  );
  // Only the owner could release it. Its lease has expired, and it reads the record when it returns.
  if (isPinned(group) && owner?.node === group.config.candidates[0] && !holderOf(state, group)) {
    return { done: true };
  }
  const isDone = owner === null
    ? group.volumes.length === 0 || trackLackOfCandidates(state, pending, group)
    : runsAt(state, group) !== null && nodeReports(state, owner.node, "volumesOnly", group);
  return isDone ? { done: true } : "waiting";
}

function awaitStart(state: ClusterState, pending: PendingCommand, group: Group): Progress {
  const { config: { name }, placement: { decision: { why } } } = group;
  // An owner whose start has failed keeps its lease while it stops, so it appears to run the group.
  const owner = factsOf(gatherFacts(state, group), runsAt(state, group) ?? "");
  if (isUp(state, group) && !owner?.failed) return { done: true };
  explainWait(pending, `${name} to run`);
  if (!trackLackOfCandidates(state, pending, group)) return "waiting";
  const holder = factsOf(gatherFacts(state, group), holderOf(state, group) ?? "");
  const { text } = holder?.failed ? retrying(holder.node, holder.failed).why : why;
  return refuse(`group ${name} is allowed to start, but is not running. ${text}`);
}

/**
 * Whether no node has been able to take the group for `deadtime`. A shorter period is normal while
 * it changes owners.
 */
function trackLackOfCandidates(
  state: ClusterState,
  pending: PendingCommand,
  group: Group,
): boolean {
  if (mayStillStart(state, group)) pending.hopeAt = state.now;
  return state.now - pending.hopeAt >= state.timing.deadtime;
}
