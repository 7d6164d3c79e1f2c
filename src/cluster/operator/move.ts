/** The commands `move` and `unmove`. */
import type { GroupRecord } from "../../protocol/messages.ts";
import { migrationOf } from "../../protocol/migration.ts";
import { failureText } from "../../protocol/wording.ts";
import { powerRisk } from "../groups/conditions/power_risk.ts";
import { departureOf, migrationError } from "../groups/migration/migration_hints.ts";
import { gatherFacts, isJoining, runsAt } from "../groups/placement/facts.ts";
import {
  computePlacement,
  failingLeader,
  isPlaced,
  violatedConstraint,
} from "../groups/placement/colocation.ts";
import { nodeReports } from "../groups/placement/group_location.ts";
import { plainChange } from "../groups/record/record_changes.ts";
import { factsOf, JOINING, type RankedCandidate, rankReceivers } from "../ownership/candidates.ts";
import { whyLessConnected } from "../ownership/lost_network.ts";
import {
  type ClusterState,
  knownGroup,
  type ReadonlyState,
  requestHeartbeat,
} from "../state/cluster_state.ts";
import type { PendingCommand, Progress } from "../state/command_state.ts";
import type { Group, ReadonlyGroup } from "../state/group_state.ts";
import { isUnderWay } from "../state/migration_state.ts";
import { awaitTargetTests, ensureCurrent, explainWait, markRecorded } from "./progress.ts";
import {
  beginSwitchover,
  isExpectedToStart,
  mayReturnTo,
  outcomeText,
  ranking,
  unfinishedLegs,
  watchTargets,
} from "./switchover.ts";
import { knownFailure, movesWith } from "../groups/target_tests.ts";

/**
 * Refuses a command, but only after a fresh read, because another node may have just ended standby
 * or maintenance mode.
 */
function refuse(state: ClusterState, pending: PendingCommand, error: string): Progress {
  return ensureCurrent(state, "cluster", pending) ? { done: true, error } : "waiting";
}

/** Records the target, and waits until the group runs on it. */
export function move(
  state: ClusterState,
  pending: PendingCommand,
  group: Group,
  to: string | undefined,
): Progress {
  const { name } = group.config;
  const record = knownGroup(state, group);
  if (state.maintenance) {
    const error = record?.wanted === pending.target
      ? `maintenance mode has interrupted the switchover of group ${name} to ${pending.target}. ` +
        `It continues when that mode ends, unless you run "bascule unmove ${name}"`
      : 'groups cannot be moved in maintenance mode. Run "bascule maintenance off" first';
    return refuse(state, pending, error);
  }
  if (record === null || record.stopped && group.volumes.length === 0) {
    const is = record === null ? "has never been started" : "is stopped";
    return { done: true, error: `group ${name} ${is}; only a running group can be moved` };
  }
  if (pending.target === null) {
    const ranked = rankTargets(state, group);
    const owner = record.owner?.node;
    const able = ranked.filter(({ node, against }) => node !== owner && against === null);
    const chosen = to === undefined
      ? able.find(({ node }) => !knownFailure(state, { group, to: node })) ?? able[0]
      : ranked.find(({ node }) => node === to);
    if (chosen === undefined) {
      const reasons = ranked.map(({ node, against }) =>
        `${node} ${against ?? "is already the active node"}`
      );
      const error = to === undefined
        ? `no other node can run ${name}: ${reasons.join("; ")}`
        : `${to} cannot run ${name}; its candidates are ${group.config.candidates.join(", ")}`;
      return refuse(state, pending, error);
    }
    const now = ranked.find(({ node }) => node === owner);
    const worse = now === undefined ? null : whyWorse(state, group, chosen, now);
    if (worse !== null) return { done: true, error: worse };
    // A node's own facts never show it as joining, but the owner sees that and would never release
    // the group to it.
    const against = chosen.against ?? (isJoining(state, chosen.node) ? JOINING : null);
    if (chosen.node !== owner && against !== null) {
      const hint = chosen.objection?.code === "banned"
        ? `. To lift the ban, run "bascule cleanup ${name}"`
        : "";
      return refuse(state, pending, `${chosen.node} cannot run ${name} now: it ${against}${hint}`);
    }
    const moves = record.wanted === chosen.node
      ? []
      : movesWith(state, { group, to: chosen.node }, { wanted: chosen.node });
    const untested = awaitTargetTests(state, pending, moves, `move ${name} ${chosen.node}`);
    if (untested !== null) return untested;
    pending.target = chosen.node;
    beginSwitchover(state, pending, moves);
    // The owner learns from a heartbeat whether the move is cold.
    if (migrationOf(group.config)) requestHeartbeat(state);
  }
  const { target } = pending;
  if (!pending.recorded && record.wanted !== target) {
    return { register: group.register, change: plainChange("move", record, { wanted: target }) };
  }
  markRecorded(pending);
  if (watchTargets(state, pending) !== null) return bringBack(state, pending, group, record);
  return awaitTarget(state, pending, group, record);
}

/** Returns the group to the node that it came from, and restores the target of an earlier move. */
function bringBack(
  state: ReadonlyState,
  pending: PendingCommand,
  group: ReadonlyGroup,
  record: GroupRecord,
): Progress {
  const { legs, failure } = pending.switchover;
  const { from, to, wanted: earlier } = legs.find(({ name }) => name === group.config.name) ?? {};
  const { wanted, ...rest } = record;
  const want = (node: string | undefined): Progress => ({
    register: group.register,
    change: plainChange("move", rest, node === undefined ? {} : { wanted: node }),
  });
  const able = ranking(state, group).filter(({ against }) => against === null);
  const mayReturn = able.some(({ node }) => node === from && mayReturnTo(state, node));
  const isTaken = record.owner !== null && record.owner.node !== to;
  // Any other target has been set by a later command.
  const isOwnWish = [undefined, from, to].includes(wanted);
  if (isOwnWish && mayReturn && !isTaken && able[0]!.node !== from && wanted !== from) {
    return want(from);
  }
  const outcome = outcomeText(state, pending);
  explainWait(pending, `the groups to return, because ${failure}`);
  if (outcome === null) return "waiting";
  const restored = earlier === record.owner?.node ? earlier : undefined;
  if (isOwnWish && wanted !== restored) return want(restored);
  return { done: true, error: `${failure}. ${outcome}` };
}

function awaitTarget(
  state: ReadonlyState,
  pending: PendingCommand,
  group: ReadonlyGroup,
  record: GroupRecord,
): Progress {
  const [{ name }, target] = [group.config, pending.target!];
  const { alive, failed = null, phase = null } = factsOf(gatherFacts(state, group), target) ?? {};
  if (phase === "stopping") {
    return { done: true, error: `${target} is shutting down, so group ${name} cannot stay on it` };
  }
  if (failed !== null) {
    const error = `group ${name} was moved to ${target} and failed on that node: ` +
      `${failureText(failed)}. Another node will take over if possible; run "bascule ` +
      `explain ${name}" for details`;
    return { done: true, error };
  }
  // A migration that fails withdraws the move. Its reason may arrive before or after that record.
  const departure = departureOf(state, group);
  const isMigrating = departure?.to === target && isUnderWay(departure);
  const failure = departure?.to === target ? migrationError(state, group, pending) : null;
  if (record.wanted !== target) {
    if (isMigrating) return "waiting";
    if (failure !== null) return { done: true, error: failure };
    const since = record.wanted === undefined
      ? whyWithdrawn(state, group, record, target)
      : `another command has since moved group ${name} to ${record.wanted}`;
    return { done: true, error: `the switchover to ${target} was abandoned: ${since}` };
  }
  const node = runsAt(state, group);
  if (node === null) return "waiting";
  if (node === target) return awaitsCompanion(state, pending) ? "waiting" : { done: true };
  if (isMigrating || failure !== null) return "waiting";
  // The owner may still reach a target that this node does not.
  const hears = state.membership.peers.get(node)?.heartbeat?.network?.hears ?? {};
  if (alive || Object.hasOwn(hears, target) || nodeReports(state, node, "stopping", group)) {
    return "waiting";
  }
  const error = `${target} has become unreachable, so group ${name} stays on ${node}. The ` +
    `switchover continues when ${target} returns, unless you run "bascule unmove ${name}"`;
  return { done: true, error };
}

/** A colocated group that cannot start on the target would take the moved group back with it. */
function awaitsCompanion(state: ReadonlyState, pending: PendingCommand): boolean {
  return unfinishedLegs(state, pending).some(({ name }) =>
    isExpectedToStart(state, state.groups.get(name)!)
  );
}

/** A take by another node removes the target from the record, and so does `unmove`. */
function whyWithdrawn(
  state: ReadonlyState,
  group: ReadonlyGroup,
  { owner }: GroupRecord,
  target: string,
): string {
  const { against } = rankTargets(state, group).find(({ node }) => node === target) ?? {};
  const why = against ?? "did not take over in time, or the move was cancelled";
  const place = owner === null ? "has no active node" : `is on ${owner.node}`;
  return `${target} ${why}. Group ${group.config.name} ${place}`;
}

/**
 * Ranks the targets of a move. Colocated groups follow and `never_with` groups make room, but a
 * target is ruled out if one of them would be left without a node.
 */
function rankTargets(state: ReadonlyState, group: ReadonlyGroup): RankedCandidate[] {
  return rankReceivers(gatherFacts(state, group)).map((ranked) => {
    if (ranked.against !== null || !isPlaced(state, group)) return ranked;
    const places = computePlacement(state, group, { wanted: ranked.node });
    const tie = violatedConstraint(group, ranked.node, (name) => places.get(name));
    return { ...ranked, against: tie && `${tie}, and the other group cannot move now` };
  });
}

/** Removes the target of the last move from the record. */
export function unmove(state: ClusterState, pending: PendingCommand, group: Group): Progress {
  const record = knownGroup(state, group);
  const { wanted, ...rest }: Partial<GroupRecord> = record ?? {};
  // Do not remove a different target that a later move has set.
  if (record === null || wanted === undefined || wanted !== (pending.target ??= wanted)) {
    return { done: true };
  }
  const change = plainChange("unmove", rest as GroupRecord, {});
  return { register: group.register, change };
}

/** Why the ranking would not leave a group on `to`, or null if it would. */
function whyWorse(
  state: ReadonlyState,
  moved: ReadonlyGroup,
  to: RankedCandidate,
  from: RankedCandidate,
): string | null {
  const group = moved.config.name;
  const facts = gatherFacts(state, moved);
  const lost = whyLessConnected(facts, to.node, from.node);
  if (lost !== null) {
    return `${lost}, so clients could not reach group ${group}. Fix the network of ${to.node} first`;
  }
  if (whyLessConnected(facts, from.node, to.node) !== null) return null;
  const leader = to !== from && isPlaced(state, moved)
    ? failingLeader(state, moved, to.node)
    : null;
  const loss = (to.penalty ?? 0) - (from.penalty ?? 0);
  const lead = (to.reaches ?? 0) - (from.reaches ?? 0) - loss;
  if (lead < 0 && loss <= 0) {
    return `${to.node} reaches ${to.reaches ?? 0} ping targets of group ${group} and ` +
      `${from.node} reaches ${from.reaches}, so the group would move back. Fix the network of ` +
      `${to.node} first`;
  }
  const failing = lead < 0 ? group : leader;
  if (failing !== null) {
    const { rating } = factsOf(gatherFacts(state, state.groups.get(failing)!), to.node)!;
    const what = rating.penalty > 0 ? "a check" : "a ping target";
    return `${what} of group ${failing} fails on ${to.node}, so the group would move back. Run ` +
      `"bascule explain ${failing}" for details`;
  }
  return lead === 0 && powerRisk(state, to.node) > powerRisk(state, from.node)
    ? `${to.node} is on battery or has only just regained mains power, so the group stays on ` +
      `${from.node}. Repeat the command when ${to.node} has steady mains power`
    : null;
}
