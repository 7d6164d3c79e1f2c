/** The results of rehearsals, as problems and in the forecast. They never rule out a failover. */
import { shellLine } from "../../base/quote.ts";
import type { Problem, Readiness } from "../health_types.ts";
import { rehearsalName } from "../rehearsal_status.ts";
import { manual, problem, remedy, run } from "./problem.ts";
import { REHEARSED, successKey } from "./rehearsal_findings.ts";
import type { Report, Survey } from "./survey.ts";

/** Returns the problems of all nodes. */
export function rehearsalProblems(survey: Survey): Problem[] {
  return [
    ...survey.reports("rehearsal-failed").filter((each) => !isSuperseded(survey, each))
      .map((each) => failed(survey, each)),
    ...survey.reports("rehearsal-overdue").map(overdue),
  ];
}

/** The active node cannot rehearse, so a later success of another node ends its failure on a backup. */
function isSuperseded(survey: Survey, { name, node, values: [source, failedAt] = [] }: Report) {
  if (source !== "backup" || groupOf(survey, name)?.owner !== node) return false;
  const { rehearsed = [] } = lastRehearsals(survey, successKey(name, source));
  return rehearsed.some((each) => each.node !== node && Date.parse(each.at) > Number(failedAt));
}

function groupOf({ document }: Survey, group: string) {
  return document.groups.find(({ name }) => name === group);
}

function failed(survey: Survey, report: Report): Problem {
  const { name, node, detail, output = [], values: [source] = [] } = report;
  const { owner, candidates = [] } = groupOf(survey, name) ?? {};
  const passive = [report, ...candidates].find((each) => each.node !== owner)?.node ?? node;
  return problem("rehearsal-failed", "group", name, {
    at: `${node}:${source}`,
    summary: `The ${rehearsalName(name, source, node)} has failed`,
    details: [detail, ...output],
    consequence: `${name} may not work after a ${
      source === "backup" ? "restore" : `failover to ${node}`
    }`,
    remedies: [
      repeat({ ...report, node: passive }),
      remedy(
        "If the service cannot work without the network or a device, leave it out",
        manual(node, `Add the resource to skip in [groups.${name}.rehearsal]`),
        run(node, "Apply the change", "bascule apply"),
      ),
    ],
  });
}

function overdue(report: Report): Problem {
  const { name, node, detail, values: [source] = [] } = report;
  return problem("rehearsal-overdue", "group", name, {
    at: `${node}:${source}`,
    summary: `The scheduled ${rehearsalName(name, source, node)} has produced no result`,
    details: [detail],
    consequence: `It is unknown whether ${name} would start on ${node}`,
    remedies: [repeat(report)],
  });
}

function repeat({ name, node, values: [source] = [] }: Report) {
  return remedy(
    "Remove the cause, and rehearse again",
    manual(node, "Correct the reported error"),
    run(
      node,
      "Rehearse",
      shellLine("bascule", "rehearse", name, ...source === "backup" ? ["--backup"] : []),
    ),
  );
}

/** Returns the last success of each reachable node. */
export function lastRehearsals(survey: Survey, group: string): Pick<Readiness, "rehearsed"> {
  const rehearsed = survey.reports(REHEARSED).flatMap(({ node, values = [] }) => {
    const index = values.findIndex((value, nth) => nth % 3 === 0 && value === group);
    const [at, omitted] = [new Date(Number(values[index + 1])).toJSON(), values[index + 2]];
    return index < 0 || !at ? [] : [{ node, at, ...(omitted && { omitted }) }];
  });
  return rehearsed.length === 0 ? {} : { rehearsed };
}

/** Why a group might not work after a failover, if a rehearsal has shown that. */
export function rehearsalDoubt(survey: Survey, group: string): string | undefined {
  const report = survey.reports("rehearsal-failed", group)
    .find(({ values }) => values?.[0] === "snapshot");
  return report && `its rehearsal has failed on ${report.node}`;
}
