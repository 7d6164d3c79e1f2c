/**
 * Follows the groups that `move` or `standby` has set in motion, and notices when one of them cannot
 * start. The command then takes its own change back, so that the group returns to the node on which it
 * was serving, and fails with the cause.
 *
 * Only the pending command knows where the groups came from. After its answer, an administrator may
 * already be working on that node, so a later failure is an ordinary one.
 */
import { failureText } from "../../protocol/wording.ts";
import { powerOf } from "../groups/conditions/power_risk.ts";
import { withConstraints } from "../groups/placement/colocation.ts";
import { gatherFacts, runsAt } from "../groups/placement/facts.ts";
import type { Move } from "../groups/target_tests.ts";
import { factsOf, rankCandidates, type RankedCandidate } from "../ownership/candidates.ts";
import { knownGroup, type ReadonlyState } from "../state/cluster_state.ts";
import type { Leg, PendingCommand } from "../state/command_state.ts";
import type { ReadonlyGroup } from "../state/group_state.ts";
import { isForced } from "./progress.ts";

/** The deadtimes for which a group may be without a node, for example while a check recovers. */
const PATIENCE = 3;

/** Remembers where the groups are before a command moves them. A forced command never returns them. */
export function beginSwitchover(
  state: ReadonlyState,
  pending: PendingCommand,
  moves: readonly Move[],
): void {
  if (pending.proposed || isForced(pending)) return;
  const legs = moves.flatMap(({ group, to }) => {
    const from = runsAt(state, group);
    const wanted = knownGroup(state, group)?.wanted;
    return from === null ? [] : [{ name: group.config.name, from, to, wanted }];
  });
  pending.switchover = { legs, hopeAt: state.now, failure: null };
}

/** Records a failure that has interrupted no group, so that no return is awaited. */
export function failInPlace(pending: PendingCommand, failure: string): void {
  pending.switchover = { ...pending.switchover, legs: [], failure };
}

/** The moved groups that are not running yet, and that no administrator has stopped or removed. */
export function unfinishedLegs(state: ReadonlyState, { switchover }: PendingCommand): Leg[] {
  return switchover.legs.filter(({ name }) => {
    const group = state.groups.get(name);
    return group !== undefined && servingNode(state, group) === null &&
      !knownGroup(state, group)?.stopped;
  });
}

/** A moved group that is not running on another node yet. */
export function legUnderWay(state: ReadonlyState, { switchover }: PendingCommand): Leg | undefined {
  return switchover.legs.find(({ name, from }) => {
    const group = state.groups.get(name);
    return group !== undefined && (servingNode(state, group) ?? from) === from;
  });
}

/** Returns the cause if a moved group has failed on its target. The first cause is kept. */
export function watchTargets(state: ReadonlyState, pending: PendingCommand): string | null {
  for (const leg of pending.switchover.legs) pending.switchover.failure ??= banText(state, leg);
  return pending.switchover.failure;
}

/** Returns the cause if no node is left for a moved group. The first cause is kept. */
export function watchOutage(state: ReadonlyState, pending: PendingCommand): string | null {
  const { switchover } = pending;
  const stranded = unfinishedLegs(state, pending).find(({ name }) =>
    !isExpectedToStart(state, state.groups.get(name)!)
  );
  if (stranded === undefined) {
    switchover.hopeAt = state.now;
    return switchover.failure;
  }
  switchover.failure ??= banText(state, stranded);
  if (state.now - switchover.hopeAt >= PATIENCE * state.timing.deadtime) {
    const { name, to } = stranded;
    const { against } = ranking(state, state.groups.get(name)!).find(({ node }) => node === to)!;
    switchover.failure ??= `group ${name} could not start on ${to}, which ${against}`;
  }
  return switchover.failure;
}

/** A node keeps its lease while it stops a group whose start has failed. */
function servingNode(state: ReadonlyState, group: ReadonlyGroup): string | null {
  const node = runsAt(state, group);
  return node !== null && factsOf(gatherFacts(state, group), node)?.failed ? null : node;
}

function banText(state: ReadonlyState, { name, to }: Leg): string | null {
  const group = state.groups.get(name);
  const failed = group && factsOf(gatherFacts(state, group), to)?.failed;
  return failed ? `group ${name} could not start on ${to} (${failureText(failed)})` : null;
}

/** A node that is about to go down would interrupt the group again. */
export function mayReturnTo(state: ReadonlyState, node: string): boolean {
  const peer = state.membership.peers.get(node);
  const phase = peer === undefined ? state.phase : peer.heartbeat?.phase;
  const { supply = "mains" } = powerOf(state, node) ?? {};
  return phase !== "stopping" && supply === "mains";
}

/** Whether the group is not running yet, but is expected to start because a node can run it. */
export function isExpectedToStart(state: ReadonlyState, group: ReadonlyGroup): boolean {
  return servingNode(state, group) === null && !knownGroup(state, group)?.stopped &&
    ranking(state, group).some(({ against }) => against === null);
}

/** The candidates of a group, best first, with the objections that its constraints add. */
export function ranking(state: ReadonlyState, group: ReadonlyGroup): RankedCandidate[] {
  return rankCandidates(withConstraints(state, group, gatherFacts(state, group)));
}

/** Describes where the groups of a failed command are, or returns null while one is still starting. */
export function outcomeText(state: ReadonlyState, { switchover }: PendingCommand): string | null {
  const sentences = [];
  for (const { name, from } of switchover.legs) {
    const group = state.groups.get(name);
    if (group === undefined) continue;
    if (isExpectedToStart(state, group)) return null;
    const node = servingNode(state, group);
    if (node === null) sentences.push(`Group ${name} is not running`);
    else sentences.push(`Group ${name} is running on ${node}${node === from ? " again" : ""}`);
  }
  return [...sentences, 'Run "bascule health" for the remedy'].join(". ");
}
