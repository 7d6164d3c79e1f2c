/** The metrics of groups, of their failovers and of their resources. */
import type { ResourceStatus } from "../../resource/runner/runner_types.ts";
import type { Move, MoveKind, MoveTotal } from "../failovers/types.ts";
import type { GroupStatus } from "../types.ts";
import { counter, gauge, type Metrics, type Scope, seconds, stateSet } from "./metric.ts";

const GROUPS: Scope<GroupStatus> = {
  labels: ["group"],
  items: ({ groups }) => groups.map((group) => [[group.name], group]),
};

const OWNED_GROUPS: Scope<GroupStatus> = {
  labels: ["group", "owner"],
  items: ({ groups }) => groups.map((group) => [[group.name, group.owner ?? ""], group]),
};

/**
 * One series for each group and candidate node, with whether the group is banned from that node.
 */
const CANDIDATES: Scope<boolean> = {
  labels: ["group", "node"],
  items: ({ groups }) =>
    groups.flatMap(({ name, candidates = [], failed = {} }) =>
      candidates.map(({ node }) => [[name, node], Object.hasOwn(failed, node)] as const)
    ),
};

/** A node that cannot run a group, such as a witness, reports none of its resources. */
const RESOURCES: Scope<ResourceStatus> = {
  labels: ["group", "resource"],
  items: ({ node, groups }) =>
    groups.filter(({ candidates }) => candidates?.some((each) => each.node === node) ?? true)
      .flatMap(({ name, resources }) => resources.map((each) => [[name, each.id], each] as const)),
};

const LAST_FAILOVERS: Scope<Move | undefined> = {
  labels: ["group"],
  items: ({ groups, failovers }) =>
    groups.map(({ name }) => [
      [name],
      failovers?.recent.find(({ group, kind }) => group === name && kind === "failover"),
    ]),
};

function totals(kind: MoveKind): Scope<MoveTotal> {
  return {
    labels: ["group"],
    items: ({ failovers }) =>
      failovers?.totals.filter((each) => each.kind === kind).map((each) => [[each.group], each]) ??
        [],
  };
}

const GROUP_STATES = {
  stopped: 0,
  taking: 0,
  starting: 0,
  running: 0,
  stopping: 0,
  frozen: 0,
  failed: 0,
  unknown: 0,
} as const;

const RESOURCE_STATES = {
  stopped: 0,
  starting: 0,
  running: 0,
  suspended: 0,
  stopping: 0,
  failed: 0,
  unclean: 0,
} as const;

/** The metrics of groups, failovers and resources. */
export const GROUP_METRICS: Metrics = {
  group_running: gauge(
    OWNED_GROUPS,
    "1 if the group is running, otherwise 0. The owner label names the active node.",
    ({ state }) => state === "running",
  ),
  group_state: stateSet(
    GROUPS,
    "1 for the current state of the group, 0 for the other states.",
    ["state", GROUP_STATES],
    ({ state }) => state,
  ),
  group_banned: gauge(
    CANDIDATES,
    "1 if the group is banned from the node because it failed on that node, otherwise 0.",
    (banned) => banned,
  ),
  failovers_total: counter(
    totals("failover"),
    "Number of moves of the group that followed a failure.",
    ({ count }) => count,
  ),
  failover_arrivals_total: counter(
    totals("failover"),
    "Number of failovers of the group to this node.",
    ({ arrivals = 0 }) => arrivals,
  ),
  failover_downtime_seconds_total: counter(
    totals("failover"),
    "Time for which the group was down during failovers.",
    ({ downMs }) => seconds(downMs),
  ),
  last_failover_downtime_seconds: gauge(
    LAST_FAILOVERS,
    "Time for which the group was down during its latest failover.",
    (move) => seconds(move?.downMs),
  ),
  last_failover_timestamp_seconds: gauge(
    LAST_FAILOVERS,
    "Unix time at which the latest failover of the group finished.",
    (move) => move && Date.parse(move.at) / 1000,
  ),
  switchovers_total: counter(
    totals("switchover"),
    "Number of planned moves of the group.",
    ({ count }) => count,
  ),
  switchover_downtime_seconds_total: counter(
    totals("switchover"),
    "Time for which the group was down during planned moves.",
    ({ downMs }) => seconds(downMs),
  ),
  resource_state: stateSet(
    RESOURCES,
    "1 for the current state of the resource on the scraped node, 0 for the other states.",
    ["state", RESOURCE_STATES],
    ({ state }) => state,
  ),
  resource_restarts_total: counter(
    RESOURCES,
    "Number of times that the resource failed on the scraped node and was restarted in place.",
    ({ restarts }) => restarts ?? 0,
  ),
};
