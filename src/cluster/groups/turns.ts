/**
 * Banned nodes take turns at retrying a group that no other node can run, because only an attempt shows
 * on which node the cause has ended.
 *
 * The owner alone ends its turn. It then releases the group, and rests by reporting a long `retryIn`, so
 * that another node takes it. A node of 0.6.0 obeys that too, but ends its own turn only for a node on
 * which the group has served longer.
 */
import { TURN } from "../../protocol/failure.ts";
import { factsOf, lostNetworks } from "../ownership/candidates.ts";
import { decideFromGroupFacts } from "../ownership/decide.ts";
import { eligibleApart, lastResorts } from "../ownership/last_resort.ts";
import {
  type ClusterState,
  emit,
  knownGroup,
  type ReadonlyState,
  requestHeartbeat,
} from "../state/cluster_state.ts";
import { type Group, isLeaving, isRetrying, type ReadonlyGroup } from "../state/group_state.ts";
import type { Trial } from "../state/lifecycle.ts";
import { FIRST_PAUSE, setRest } from "./failures/failures.ts";
import { holdsLease } from "./lease/lease.ts";
import { isPlaced, withConstraints } from "./placement/colocation.ts";
import { gatherFacts, gatherGroupFacts } from "./placement/facts.ts";
import { groupsNamed, holderOf } from "./placement/group_location.ts";

/** The milliseconds for which the finding that no other process uses a group's mounts is trusted. */
const UNUSED_FOR = 3_000;
/** The deadtimes for which a node rests for one that is out of contact, and may be unable to act. */
const REST_FOR_APART = 2;

/** Begins or ends this node's turn, or the rest that follows it. */
export function driveTurn(state: ClusterState, group: Group): void {
  driveRest(state, group);
  const { tenure } = group;
  if (tenure === null || isLeaving(group)) return;
  tenure.turn = isRetrying(group) ? tenure.turn ?? { since: state.now, mounts: "unknown" } : null;
  if (tenure.turn === null || tenure.turn.endedFor !== undefined) return;
  // A group that is held only for a resync is in nobody's way.
  const team = teamOf(state, group).filter(({ volumeSubset }) => volumeSubset === null);
  const held = team.filter(({ phase }) => phase !== "idle");
  if (!held.every((each) => mayEndTurn(state, each))) return;
  const next = nextTrial(state, group, held);
  if (next === undefined) return;
  // A group that has just failed would have been stopped for a failover too.
  const settled = held.filter((each) => !hasJustFailed(state, each));
  if (!settled.every((each) => state.now < each.failures.ban!.retryAt)) return;
  const unchecked = settled.filter((each) => !isUnused(state, each));
  if (unchecked.length > 0) return unchecked.forEach((each) => askForUsers(state, each));
  for (const each of held) each.tenure!.turn!.endedFor = next;
  for (const each of team) beginRest(state, each, next);
}

/** Handles the answer to `findUsers`. A process in the mounts may be a repair, which gets a new turn. */
export function handleUsers(state: ClusterState, { tenure }: Group, isUsed: boolean): void {
  const turn = tenure?.turn;
  if (turn?.mounts !== "asked") return;
  turn.mounts = isUsed ? "used" : { unusedAt: state.now };
  if (isUsed) turn.since = state.now;
}

/** The group and its colocated groups, which take each turn together. */
function teamOf(state: ClusterState, group: Group): Group[] {
  if (!isPlaced(state, group)) return [group];
  return groupsNamed(state, group.constraints.partners).filter((each) => isPlaced(state, each));
}

function mayEndTurn(state: ReadonlyState, group: ReadonlyGroup): boolean {
  return isRetrying(group) && group.tenure!.turn !== null && !isLeaving(group) &&
    holdsLease(state, group) && decideFromGroupFacts(gatherGroupFacts(state, group)) === null;
}

/** The trial for which the turn of these groups should end now, if there is one. */
function nextTrial(state: ClusterState, group: Group, held: readonly Group[]): Trial | undefined {
  if (held.every(({ tenure }) => state.now - tenure!.turn!.since >= TURN)) {
    return waitingTrials(state, group)[0];
  }
  if (held.some(({ tenure }) => tenure!.turn!.mounts === "used")) return;
  // A node that is out of contact may have no ban, so it need not wait for its first chance.
  const apart = held.filter(({ failures }) =>
    state.now - (failures.ban!.apartAt ?? -Infinity) >= TURN
  )
    .map((each) => apartTrial(state, each)).find((trial) => trial !== undefined);
  // The node on which a group has served longest goes first.
  const failed = held.filter((each) => hasJustFailed(state, each));
  if (apart !== undefined || failed.length === 0) return apart;
  return waitingTrials(state, group).find((trial) =>
    failed.some((each) =>
      each.config.name === trial.group &&
      (factsOf(gatherFacts(state, each), trial.node)!.failed?.servedFor ?? 0) >
        each.failures.servedFor
    )
  );
}

/** It allows for the first pause of a node on which the group has failed a moment earlier. */
function hasJustFailed({ now, timing }: ReadonlyState, group: ReadonlyGroup): boolean {
  const { at } = group.failures.ban!;
  return at >= group.epochBeganAt && now - at < FIRST_PAUSE + timing.deadtime;
}

/** The trials that are due, and that the retries of a group on this node may be preventing. */
function waitingTrials(state: ClusterState, group: Group): Trial[] {
  const { node: self } = state.self;
  const rivals = groupsNamed(state, group.constraints.rivals)
    .filter((each) => isPlaced(state, each) && each.phase === "idle");
  return [
    ...teamOf(state, group).flatMap((each) => trialsOf(state, each))
      .filter(({ node }) => node !== self),
    ...rivals.flatMap((each) => trialsOf(state, each)).filter(({ node }) => node === self),
  ];
}

/** Where a group could be retried if no other failed group were in its way. */
function trialsOf(state: ReadonlyState, group: ReadonlyGroup): Trial[] {
  const input = gatherFacts(state, group);
  const now = lastResorts(withConstraints(state, group, input));
  // A node of 0.6.0 does not move several groups together, and could take and release one in a loop.
  const takesTurns = (node: string) => factsOf(input, node)!.failed!.lastTurn !== undefined;
  const free = withConstraints(state, group, input, "running");
  const due = lastResorts(free).filter((node) => takesTurns(node) || now.includes(node))
    .filter((node) => lostNetworks(input, node) <= lostNetworks(input, state.self.node))
    .map((node) => ({ group: group.config.name, node }));
  const apart = apartTrial(state, group);
  return apart === undefined ? due : [...due, apart];
}

function apartTrial(state: ReadonlyState, group: ReadonlyGroup): Trial | undefined {
  const input = gatherFacts(state, group);
  if (!input.nodes.some(({ isHeardElsewhere }) => isHeardElsewhere)) return;
  const node = eligibleApart(withConstraints(state, group, input, "running"));
  return node === undefined ? undefined : { group: group.config.name, node, isApart: true };
}

function isUnused({ now }: ReadonlyState, { tenure }: ReadonlyGroup): boolean {
  const { mounts } = tenure!.turn!;
  return typeof mounts === "object" && now - mounts.unusedAt < UNUSED_FOR;
}

function askForUsers(state: ClusterState, { tenure, config }: Group): void {
  if (tenure!.turn!.mounts === "asked") return;
  tenure!.turn!.mounts = "asked";
  emit(state, { type: "findUsers", group: config.name });
}

function beginRest(state: ClusterState, group: Group, { isApart }: Trial): void {
  const lastTurn = knownGroup(state, group)?.epoch ?? 0;
  setRest(group, { restsUntil: state.now + TURN, lastTurn, ...isApart && { apartAt: state.now } });
  requestHeartbeat(state);
}

/** A rest counts from the release, and ends early if no other node or group uses the turn. */
function driveRest(state: ClusterState, group: Group): void {
  const { ban } = group.failures;
  if (ban?.restsUntil === undefined) return;
  const team = teamOf(state, group);
  if (team.some(({ tenure }) => tenure?.turn?.endedFor !== undefined)) {
    return setRest(group, { restsUntil: state.now + TURN });
  }
  const isTaken = team.some((each) => each.phase === "idle" && holderOf(state, each) !== null);
  const isEarly = state.now - (ban.restsUntil - TURN) < REST_FOR_APART * state.timing.deadtime;
  const isAwaited = () => waitingTrials(state, group).some(({ isApart }) => isEarly || !isApart);
  if (state.now < ban.restsUntil && (isTaken || isAwaited())) return;
  setRest(group, { restsUntil: undefined });
  requestHeartbeat(state);
}
