/**
 * Ordering constraints (`after`) at a start. A group waits for earlier groups that are starting,
 * but not for groups that cannot start.
 */
import { isForeignInstance } from "../../../config/constraints/instances.ts";
import { startTimeOf, stopTimeOf } from "../../../config/constraints/resource_times.ts";
import {
  attachedVolumes,
  isPrimaryGroup,
  primaryGroupName,
} from "../../../config/constraints/shared.ts";
import type { Decision } from "../../../protocol/decision.ts";
import { factsOf } from "../../ownership/candidates.ts";
import { wait } from "../../ownership/decision.ts";
import { lastResorts } from "../../ownership/last_resort.ts";
import { resyncPlans } from "../../ownership/resync_first.ts";
import {
  type ClusterState,
  knownGroup,
  logEvent,
  type ReadonlyState,
} from "../../state/cluster_state.ts";
import type { Group, ReadonlyGroup } from "../../state/group_state.ts";
import { isAlive } from "../../state/peer_state.ts";
import { handlePrerequisiteRestored } from "../failures/failures.ts";
import { gatherFacts, runsAt } from "./facts.ts";
import {
  eligibleNodes,
  groupsNamed,
  holderOf,
  isHeardByOthers,
  isRetriedOn,
  nodeReports,
} from "./group_location.ts";
import { isUnread, occupiedBy, withConstraints } from "./colocation.ts";

/**
 * Whether a group is fully running and not about to stop. An owner that only other nodes can reach
 * is assumed to be running it.
 */
export function isUp(state: ReadonlyState, group: ReadonlyGroup): boolean {
  const node = occupiedBy(state, group);
  if (node === undefined) return isPrimaryGroup(group.config.name) && isReportedUp(state, group);
  const peer = state.membership.peers.get(node);
  if (peer !== undefined && !isAlive(peer)) return isHeardByOthers(state, group, node);
  return runsAt(state, group) === node && !nodeReports(state, node, "leaving", group);
}

/**
 * Whether the Primary of a shared volume is running. A node may see too few of the grants to its owner,
 * so the report of an owner that has a quorum is enough.
 */
function isReportedUp(state: ReadonlyState, primary: ReadonlyGroup): boolean {
  const peer = state.membership.peers.get(runsAt(state, primary) ?? "");
  return peer !== undefined && isAlive(peer) && !peer.heartbeat?.cutOff &&
    !nodeReports(state, peer.node, "leaving", primary) &&
    !nodeReports(state, peer.node, "volumesOnly", primary);
}

/**
 * Whether a group is running or may still start, because a node can take it or has not yet reported
 * its state.
 */
export function mayStillStart(state: ReadonlyState, group: ReadonlyGroup): boolean {
  if (isUnread(state, group)) return true;
  const holder = holderOf(state, group);
  const facts = gatherFacts(state, group);
  // Nothing waits for a failed group during the pauses between its retries.
  const isPausing = holder !== null && isRetriedOn(state, group, holder) &&
    factsOf(facts, holder)?.failed?.retryIn !== 0;
  // A node that holds the group only for a resync starts nothing. The target of that resync may
  // start the group later, but only if both nodes have a quorum.
  const isResyncing = holder !== null && nodeReports(state, holder, "volumesOnly", group);
  if (holder !== null && !isPausing && !isResyncing) return true;
  const input = withConstraints(state, group, facts);
  if (eligibleNodes(input).length > 0) return true;
  if (isPausing && !isResyncing) return false;
  const { record } = input;
  const plans = record === null ? [] : resyncPlans(input, record, group.config.candidates);
  const hasQuorum = (node: string) => !factsOf(input, node)?.cutOff;
  const hasPlan = plans.some(({ source, target }) => hasQuorum(source) && hasQuorum(target));
  if (isResyncing) return hasPlan;
  return hasPlan || lastResorts(input).length > 0 ||
    input.nodes.some(({ node, alive, replicas, rating }) =>
      alive && group.config.candidates.includes(node) &&
      (rating.pending !== undefined ||
        group.volumes.some(({ name }) => replicas[name] === undefined))
    );
}

/**
 * Returns the maximum milliseconds needed to stop and start each of these groups on each of its
 * candidates.
 */
export function maxRestartTime(groups: readonly ReadonlyGroup[]): number {
  return groups.flatMap(({ config: { resources, candidates }, usedVolumes }) =>
    resources.map((each) => (startTimeOf(each) + stopTimeOf(each, usedVolumes)) * candidates.length)
  ).reduce((sum, time) => sum + time, 0);
}

/** The groups that start before this one does on `node`. Instances on other nodes do not count. */
function earlierOn(
  state: ReadonlyState,
  { constraints: ties }: ReadonlyGroup,
  node = state.self.node,
): ReadonlyGroup[] {
  return groupsNamed(state, ties.earlier.filter((name) => !isForeignInstance(name, node)));
}

/**
 * Returns a decision to wait if groups that must start earlier are not running yet, and otherwise
 * null.
 */
export function awaitEarlier(state: ClusterState, group: Group, node: string): Decision | null {
  const { now, timing: { deadtime } } = state;
  const unserved = attachedVolumes(group.config).find((volume) =>
    !isUp(state, state.groups.get(primaryGroupName(volume))!)
  );
  if (unserved !== undefined) {
    const text = `The group is waiting for the Primary of shared volume ${unserved} (group ${
      primaryGroupName(unserved)
    })`;
    return wait("awaits-primary", text, { volume: unserved });
  }
  // A migrated guest has already started, and would stay paused during the wait.
  if (group.migration.arrival?.step === "complete") return null;
  const earlier = earlierOn(state, group, node);
  const missing = earlier.filter((each) =>
    !knownGroup(state, each)?.stopped &&
    (!isUp(state, each) || isReportOutdated(state, each, group))
  );
  if (missing.length === 0) return null;
  const turn = group.placement.turn ??= { since: now, hopeAt: now };
  if (missing.some((each) => mayStillStart(state, each))) turn.hopeAt = now;
  // Give up only after `deadtime`, because a group can briefly appear to have no eligible node
  // while it changes owners.
  if (now - turn.hopeAt >= deadtime) return null;
  if (now - turn.since >= 10 * deadtime + maxRestartTime(earlier)) return null;
  const names = missing.map(({ config }) => config.name).join(", ");
  return wait("after", `The group is waiting for ${names} to start (ordering constraint "after")`, {
    after: names,
  });
}

/**
 * Whether the last heartbeat from the node of `earlier` predates the stop of `later` on that node.
 * The cause of that stop may be stopping `earlier` too.
 */
function isReportOutdated(
  state: ReadonlyState,
  earlier: ReadonlyGroup,
  later: ReadonlyGroup,
): boolean {
  const peer = state.membership.peers.get(holderOf(state, earlier) ?? "");
  return peer !== undefined && isAlive(peer) &&
    peer.heartbeat?.asks[later.config.name] !== undefined;
}

/** Logs a warning if a group starts while a group that is ordered before it is not running. */
export function logOutOfOrderStart(state: ClusterState, group: Group): void {
  const names = earlierOn(state, group).filter((each) => !isUp(state, each))
    .map(({ config }) => config.name).join(", ");
  if (names === "" || group.migration.arrival !== null) return;
  const { name } = group.config;
  const text =
    `Group ${name} is starting on ${state.self.node} without ${names}, which should start ` +
    'first (ordering constraint "after")';
  logEvent(state, "warning", "out-of-order", text, { after: names }, { group: name });
}

/**
 * Shortens a group's ban when the groups ordered before it are running again, because their absence
 * may have caused the failure.
 */
export function retryWithEarlier(state: ClusterState, group: Group): void {
  const lacked = group.placement.lacksEarlierGroup;
  group.placement.lacksEarlierGroup = group.failures.ban !== null &&
    earlierOn(state, group).some((each) => !isUp(state, each));
  if (lacked && !group.placement.lacksEarlierGroup) {
    handlePrerequisiteRestored(state, group.config.name);
  }
}

/** Resets the time limit of the wait for earlier groups. */
export function endWaitForEarlier(group: Group): void {
  group.placement.turn = null;
}
