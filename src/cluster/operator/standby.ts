/** The commands `standby` and `unstandby`. */
import type { ClusterRecord } from "../../protocol/messages.ts";
import { type OperatorCommand, OUTDATED_BASIS } from "../../protocol/operator_command.ts";
import { migrationError } from "../groups/migration/migration_hints.ts";
import { movesFrom } from "../groups/target_tests.ts";
import { type ClusterState, knownCluster, knownGroup } from "../state/cluster_state.ts";
import type { PendingCommand, Progress } from "../state/command_state.ts";
import type { Group } from "../state/group_state.ts";
import { isAlive } from "../state/peer_state.ts";
import { followedPrimaryOn } from "./followed_primary.ts";
import {
  awaitTargetTests,
  clusterChange,
  ensureCurrent,
  explainWait,
  isForced,
  markRecorded,
  refuse,
} from "./progress.ts";
import {
  beginSwitchover,
  failInPlace,
  isExpectedToStart,
  legUnderWay,
  mayReturnTo,
  outcomeText,
  unfinishedLegs,
  watchOutage,
} from "./switchover.ts";

/** Records the mode of a node, and waits until its groups run elsewhere. */
export function standby(
  state: ClusterState,
  pending: PendingCommand,
  { node, on, basis }: Extract<OperatorCommand, { type: "standby" }>,
): Progress {
  if (!state.config.nodes.some(({ name }) => name === node)) {
    const names = state.config.nodes.map(({ name }) => name).join(", ");
    return refuse(`there is no node ${node}; the configuration has ${names}`);
  }
  const record = knownCluster(state);
  if (!ensureCurrent(state, "cluster", pending) || record === null) return "waiting";
  if (pending.switchover.failure !== null) return takeBack(state, pending, record, node);
  if (record.standby.includes(node) === on) {
    markRecorded(pending);
    return on ? awaitEvacuation(state, pending, record, node) : { done: true };
  }
  if (pending.recorded) {
    return refuse(`another command has since taken ${node} out of standby mode`);
  }
  // Two nodes that are emptied at the same moment would each rely on the other.
  if (basis !== undefined && basis !== record.version) return refuse(OUTDATED_BASIS);
  if (!on) return leaveStandby(record, node);
  const error = followedPrimaryOn(state, node);
  if (error !== null) return refuse(error);
  const moves = movesFrom(state, node);
  const untested = awaitTargetTests(state, pending, moves, `standby ${node}`);
  if (untested !== null) return untested;
  beginSwitchover(state, pending, moves);
  return clusterChange("standby", record, { standby: [...record.standby, node] });
}

function leaveStandby(record: ClusterRecord, node: string): Progress {
  const standby = record.standby.filter((each) => each !== node);
  return clusterChange("unstandby", record, { standby });
}

/**
 * Waits until a node in standby mode runs no group, so that it can be powered off as soon as the
 * command returns.
 */
function awaitEvacuation(
  state: ClusterState,
  pending: PendingCommand,
  record: ClusterRecord,
  node: string,
): Progress {
  const owner = (group: Group) => knownGroup(state, group)?.owner?.node;
  const peer = state.membership.peers.get(node);
  const held = state.maintenance ? legUnderWay(state, pending) : undefined;
  if (held !== undefined) {
    return refuse(
      `maintenance mode has interrupted the switchover of group ${held.name}. ${node} stays ` +
        'in standby mode. Run "bascule maintenance off", and then "bascule health"',
    );
  }
  if (state.maintenance || peer !== undefined && !isAlive(peer)) return { done: true };
  if (watchOutage(state, pending) !== null) return takeBack(state, pending, record, node);
  pending.emptied ??= [...state.groups.values()].filter((group) => owner(group) === node);
  const left = pending.emptied.filter((group) =>
    owner(group) === node || isExpectedToStart(state, group)
  );
  const errors = left.map((group) => migrationError(state, group, pending));
  if (left.length > 0 && !errors.includes(null)) {
    if (isForced(pending)) return refuse(`${node} is in standby mode, but ${errors.join("; ")}`);
    failInPlace(pending, errors.join("; "));
    return takeBack(state, pending, record, node);
  }
  const awaited = new Set([
    ...left.map(({ config }) => config.name),
    ...unfinishedLegs(state, pending).map(({ name }) => name),
  ]);
  if (awaited.size === 0) return { done: true };
  explainWait(pending, `${[...awaited].join(", ")} to leave ${node}`);
  return "waiting";
}

/** Ends the standby mode that has failed to move a group, and waits for the group's return. */
function takeBack(
  state: ClusterState,
  pending: PendingCommand,
  record: ClusterRecord,
  node: string,
): Progress {
  const { failure, legs } = pending.switchover;
  if (record.standby.includes(node)) {
    const stays = `${node} stays in standby mode, because it is shutting down or on battery`;
    return mayReturnTo(state, node) ? leaveStandby(record, node) : refuse(`${failure}. ${stays}`);
  }
  if (legs.length === 0) return refuse(`${node} has left standby mode, because ${failure}`);
  const outcome = outcomeText(state, pending);
  explainWait(pending, `the groups to return to ${node}, because ${failure}`);
  if (outcome === null) return "waiting";
  return refuse(`${failure}. ${node} has therefore left standby mode. ${outcome}`);
}
