/**
 * The message that announces a running group: a failover, a switchover or a plain start. It is the
 * summary of the alert. Only text is produced here, and no decision depends on it.
 */
import { sameIncarnation } from "../../protocol/ballot.ts";
import type { GroupRecord } from "../../protocol/messages.ts";
import { failureText } from "../../protocol/wording.ts";
import { factsOf } from "../ownership/candidates.ts";
import { whyLessConnected, whyLessReachable } from "../ownership/lost_network.ts";
import { type ClusterState, logEvent, type ReadonlyState } from "../state/cluster_state.ts";
import type { Group, ReadonlyGroup } from "../state/group_state.ts";
import { gatherFacts } from "./placement/facts.ts";

/** Takes the record after `followed`, and composes the message if this node has become the owner. */
export function watchArrival(state: ClusterState, group: Group, record: GroupRecord): void {
  const isNewEpoch = group.followedRecord?.epoch !== record.epoch;
  if (isNewEpoch && sameIncarnation(record.owner, state.self)) {
    group.announcement = describe(state, group);
  }
  // A released record does not name its last owner. After a missed epoch, that owner is unknown.
  group.lastOwner = record.owner?.node ?? (isNewEpoch ? null : group.lastOwner);
}

/** Logs that the group is now running on this node. */
export function noteRunning(state: ClusterState, group: Group): void {
  const { config: { name }, epoch } = group;
  const text = group.announcement ?? `Group ${name} is running on ${state.self.node}`;
  group.announcement = null;
  logEvent(state, "info", "running", text, { epoch }, { group: name });
}

/** Null if the group did not come from another node. */
function describe(state: ReadonlyState, group: ReadonlyGroup): string | null {
  const { followedRecord: record, lastOwner: from, config: { name } } = group;
  const { node } = state.self;
  if (state.commands.some(({ command }) => command.type === "promote" && command.group === name)) {
    return `Group ${name} is running on ${node} after a forced promotion`;
  }
  if (record === null || from === null || from === node) return null;
  if (record.stopped || record.bare || record.last !== undefined) return null;
  const moved = `group ${name} moved from ${from} to ${node}`;
  const facts = gatherFacts(state, group);
  const [before, own] = [factsOf(facts, from), factsOf(facts, node)];
  const peer = state.membership.peers.get(from);
  const failover = (why: string) => `Failover: ${moved} because ${why}`;
  if (record.owner !== null && peer?.liveness !== "alive") {
    return failover(`${from} stopped responding`);
  }
  if (before?.failed) return failover(`it failed on ${from}: ${failureText(before.failed)}`);
  const lost = whyLessConnected(facts, from, node);
  if (record.owner !== null) {
    if (peer!.incarnation > record.owner.incarnation) {
      return failover(`the agent on ${from} restarted`);
    }
    const failed = group.volumes.find(({ name }) => before?.replicas[name]?.disk === "Diskless");
    return failover(
      failed
        ? `the disk of volume ${failed.name} on ${from} failed`
        : whyLessReachable(facts, from, node) ?? `${from} lost its lease`,
    );
  }
  if (before?.standby) return `Switchover: ${moved} because ${from} is in standby mode`;
  if (peer?.heartbeat?.phase === "stopping") {
    return `Switchover: ${moved} because the agent on ${from} was stopped`;
  }
  if (record.wanted === node) return `Switchover: ${moved} at an administrator's request`;
  if (lost !== null) return failover(lost);
  if (before?.rating.failed) return failover(`check ${before.rating.failed} failed on ${from}`);
  if (own && before && own.rating.penalty < before.rating.penalty) {
    return failover(`a check failed on ${from}`);
  }
  if ((own?.reaches ?? 0) > (before?.reaches ?? Infinity)) {
    return failover(`${node} reaches more ping targets`);
  }
  if ((before?.powerRisk ?? 0) > (own?.powerRisk ?? 0)) {
    return `Switchover: ${moved} because ${from} is on battery`;
  }
  // Only the previous owner knows whether the reason was a failback, a constraint or a resync.
  return group.config.prefer[0] === node
    ? `Switchover: ${moved}, which is its preferred node`
    : `Switchover: ${moved} after ${from} released it`;
}

/** Makes the next start a plain one, and not a failover or a switchover. */
export function forgetLastOwner(group: Group): void {
  group.lastOwner = null;
}
