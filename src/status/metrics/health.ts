/** The metrics that report the model of health: the verdict, the problems and the forecast. */
import { CODES } from "../../explanations/problem_codes.ts";
import { reportedHealth } from "../health/health.ts";
import type { Problem, Readiness } from "../health_types.ts";
import { AGENT, gauge, type Metrics, type Scope, stateSet } from "./metric.ts";

/** Every code has a series, so that a query needs no `absent()`. */
const PROBLEM_CODES: Scope<readonly Problem[]> = {
  labels: ["code"],
  items: (document) => {
    const found = Map.groupBy(reportedHealth(document).problems, ({ code }) => code);
    return Object.keys(CODES).map((code) => [[code], found.get(code) ?? []]);
  },
};

/** Problems with the same labels share one series, because a series must not be reported twice. */
const PROBLEMS: Scope<null> = {
  labels: ["code", "severity", "planned", "subject_kind", "subject"],
  items: (document) => {
    const all = reportedHealth(document).problems.map(({ code, severity, planned, subject }) =>
      [code, severity, `${planned === true}`, subject.kind, subject.name] as const
    );
    return [...Map.groupBy(all, String).values()].map(([labels]) => [labels!, null]);
  },
};

const FORECASTS: Scope<Readiness> = {
  labels: ["group"],
  items: (document) => reportedHealth(document).failover.map((each) => [[each.group], each]),
};

/** The metrics of the verdict, the problems and the readiness for a failover. */
export const HEALTH_METRICS: Metrics = {
  health: stateSet(
    AGENT,
    "1 for the current verdict on the health of the cluster, 0 for the other verdicts.",
    ["verdict", { OK: 0, DEGRADED: 0, DOWN: 0 }],
    (document) => reportedHealth(document).verdict,
  ),
  problems: gauge(
    PROBLEM_CODES,
    "Number of current problems with the code.",
    (problems) => problems.length,
  ),
  problem_info: gauge(PROBLEMS, "Always 1. The labels describe a current problem.", () => 1),
  acknowledged_problems: gauge(
    AGENT,
    "Number of current problems that an administrator has acknowledged.",
    (document) => reportedHealth(document).problems.filter((each) => each.acknowledged).length,
  ),
  failover_ready: gauge(
    FORECASTS,
    "1 if the group would fail over if its active node failed now, otherwise 0.",
    ({ ready }) => ready,
  ),
  failover_uncertain: gauge(
    FORECASTS,
    "1 if the group would fail over, but might not work on the other node, otherwise 0.",
    ({ doubt }) => doubt !== undefined,
  ),
  failover_untested: gauge(
    FORECASTS,
    "1 if the group could fail over to a node from which it has not served, otherwise 0.",
    ({ untested }) => untested !== undefined,
  ),
  single_points_of_failure: gauge(
    FORECASTS,
    "Number of nodes, disks and links whose failure alone would stop the group.",
    ({ stoppedBy }) => stoppedBy.length,
  ),
};
