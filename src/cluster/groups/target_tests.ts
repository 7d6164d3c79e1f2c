/**
 * Tests the target of a planned move before anything is recorded or stopped. Every node tests its
 * prerequisites periodically, and a pass is enough for an ordinary group, whose move then waits for
 * nothing. The target repeats the test on request if it has failed, or if the group depends on the
 * API of a provider. No guarantee depends on this, and a failover never waits for it.
 */
import { isProvided } from "../../config/resource_types.ts";
import type { PlacementRequest } from "../../config/constraints/placement.ts";
import type { Rule } from "../../explanations/rules.ts";
import type { Decision } from "../../protocol/decision.ts";
import type { ClusterEvent } from "../../protocol/events.ts";
import type { GroupHints, TestRequest } from "../../protocol/group_hints.ts";
import { none } from "../ownership/decision.ts";
import {
  type ClusterState,
  emit,
  knownGroup,
  type ReadonlyState,
  requestHeartbeat,
} from "../state/cluster_state.ts";
import type { ReadonlyGroup } from "../state/group_state.ts";
import { isUnderWay } from "../state/migration_state.ts";
import { isAlive } from "../state/peer_state.ts";
import { computePlacement, isPlaced } from "./placement/colocation.ts";
import { gatherFacts, runsAt, shortened } from "./placement/facts.ts";
import { eligibleNodes, groupsNamed } from "./placement/group_location.ts";

/** A test without an answer after this many milliseconds has failed. */
export const TEST_TIMEOUT_MS = 30_000;
/** The automatic moves of a group whose node serves it without a fault. */
const AUTOMATIC: readonly Rule[] = ["failback", "leaves-battery"];

/** A running group, and the node on which it is about to start. */
export interface Move {
  readonly group: ReadonlyGroup;
  readonly to: string;
}

type TestOutcome = "passed" | "testing" | { readonly failure: string };

/** The move of a group, and the moves that its colocation constraints would cause. */
export function movesWith(
  state: ReadonlyState,
  { group, to }: Move,
  supposed: Partial<PlacementRequest>,
): Move[] {
  const places = isPlaced(state, group)
    ? computePlacement(state, group, supposed)
    : new Map([[group.config.name, to]]);
  return groupsNamed(state, [...places.keys()]).flatMap((group) => {
    const [from, to] = [runsAt(state, group), places.get(group.config.name)];
    const moves = from !== null && to !== undefined && to !== from;
    return moves && !knownGroup(state, group)?.stopped ? [{ group, to }] : [];
  });
}

/** The moves that standby mode would cause. The groups of an unreachable node fail over anyway. */
export function movesFrom(state: ReadonlyState, node: string): Move[] {
  const peer = state.membership.peers.get(node);
  if (state.maintenance || peer !== undefined && !isAlive(peer)) return [];
  const groups = [...state.groups.values()].filter((group) => runsAt(state, group) === node);
  return groups.flatMap((group) => {
    const nodes = eligibleNodes(gatherFacts(state, group)).filter((each) => each !== node);
    const [to] = nodes;
    return to === undefined ? [] : movesWith(state, { group, to }, { leaves: true, nodes });
  }).filter(({ to }) => to !== node);
}

/** Why the target's last periodic test has failed, if it has. */
export function knownFailure(state: ReadonlyState, { group, to }: Move): string | undefined {
  const peer = state.membership.peers.get(to);
  const unready = peer === undefined ? state.unready : peer.heartbeat?.unready ?? {};
  return Object.hasOwn(unready, group.config.name) ? unready[group.config.name] : undefined;
}

/** Judges the targets, and requests the necessary tests unless that was done at or after `since`. */
export function testTargets(
  state: ClusterState,
  moves: readonly Move[],
  since: number,
): TestOutcome {
  return outcomeOf(moves, moves.map((move) => resultOf(state, move, since)));
}

function outcomeOf(moves: readonly Move[], results: readonly (string | null)[]): TestOutcome {
  const index = results.findIndex(Boolean);
  if (index < 0) return results.includes(null) ? "testing" : "passed";
  const { group, to } = moves[index]!;
  return { failure: `${to} would fail to start group ${group.config.name}: ${results[index]}` };
}

function resultOf(state: ClusterState, move: Move, since: number): string | null {
  const { group: { config: { name, resources } }, to } = move;
  const known = knownFailure(state, move);
  if (known === undefined && !resources.some(isProvided)) return "";
  const last = state.targetTests.requests.get(`${name} ${to}`);
  if (last !== undefined && last.at >= since) return last.result;
  const id = `${state.self.node}/${state.self.incarnation}/${++state.targetTests.count}`;
  const request = { id, group: name, node: to, at: state.now, result: null };
  state.targetTests.requests.set(`${name} ${to}`, request);
  requestHeartbeat(state);
  return null;
}

/** Returns the decision to act on. An automatic move waits until its targets have passed. */
export function afterTargetTest(
  state: ClusterState,
  group: ReadonlyGroup,
  decision: Decision,
): Decision {
  const { to, why } = decision;
  if (to === undefined || !AUTOMATIC.includes(why.rule)) return decision;
  if (isUnderWay(group.migration.departure)) return decision;
  // Another group may already have stopped, and be waiting for this one to follow or make room.
  const mustLeave = isPlaced(state, group) &&
    computePlacement(state, group).get(group.config.name) !== state.self.node;
  if (mustLeave) return decision;
  const moves = movesWith(state, { group, to }, { leaves: true });
  // A node repeats a failed test automatically.
  const known = outcomeOf(moves, moves.map((move) => knownFailure(state, move) ?? ""));
  const since = Math.max(group.epochBeganAt, state.now - TEST_TIMEOUT_MS);
  const outcome = known === "passed" ? testTargets(state, moves, since) : known;
  if (outcome === "passed") return decision;
  const text = outcome === "testing"
    ? `The group moves to ${to} when that node has tested its prerequisites`
    : `The move to ${to} is postponed, because ${outcome.failure}`;
  return none("move-postponed", text, { to });
}

/** Collects the answers to this node's requests, and begins the tests that any node has requested. */
export function driveTargetTests(state: ClusterState): void {
  const { targetTests: { requests, results }, membership: { peers } } = state;
  for (const [key, request] of requests) {
    const { id, node, at } = request;
    const isLate = state.now - at >= TEST_TIMEOUT_MS;
    request.result ??= results.get(id) ??
      peers.get(node)?.heartbeat?.tested?.find((each) => each.id === id)?.failure ??
      (isLate ? `its test did not finish within ${TEST_TIMEOUT_MS / 1000} s` : null);
    if (state.now - at >= 2 * TEST_TIMEOUT_MS) requests.delete(key);
  }
  const asked = [...peers.values()].flatMap(({ heartbeat }) => heartbeat?.tests ?? [])
    .concat(openRequests(state)).filter(({ node }) => node === state.self.node);
  for (const id of results.keys()) if (asked.every((each) => each.id !== id)) results.delete(id);
  for (const { id, group } of asked) {
    if (results.has(id)) continue;
    results.set(id, null);
    emit(state, { type: "testTarget", id, group });
  }
}

/** Handles the result of the periodic tests, or the answer to a `testTarget` effect. */
export function handleTestResult(
  state: ClusterState,
  event: Extract<ClusterEvent, { type: "unready" | "targetTested" }>,
): void {
  if (event.type === "unready") {
    state.unready = event.groups;
    state.unreadyCauses = event.causes ?? {};
    return;
  }
  state.targetTests.results.set(event.id, shortened(state, event.reason ?? ""));
  requestHeartbeat(state);
}

/** Returns the heartbeat fields for both sides of the tests. */
export function statedTests(state: ReadonlyState): Pick<GroupHints, "tests" | "tested"> {
  const tests = openRequests(state);
  const tested = [...state.targetTests.results]
    .flatMap(([id, failure]) => failure === null ? [] : [{ id, failure }]);
  return tests.length === 0 ? { tested } : { tests, tested };
}

function openRequests({ targetTests }: ReadonlyState): TestRequest[] {
  return [...targetTests.requests.values()].filter(({ result }) => result === null)
    .map(({ id, group, node }) => ({ id, group, node }));
}
