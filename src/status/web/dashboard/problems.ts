/** The verdict, and each problem with the commands that resolve it. */
import { hasTrait } from "../../../explanations/problem_codes.ts";
import { count } from "../../../base/format.ts";
import { acknowledgementText } from "../../health/acknowledged.ts";
import { isNotice, noticeKinds } from "../../health/notices.ts";
import { untoldGroups } from "../../health/quorum_problems.ts";
import { Survey } from "../../health/survey.ts";
import type { StatusDocument } from "../../types.ts";
import type { ClusterHealth, Problem, Remedy, Step, Verdict } from "../../health_types.ts";
import { type Element, element } from "../tree.ts";
import type { Dashboard, Tone } from "./model.ts";
import { badge, clockText, quiet, section, spanText, time } from "./parts.ts";

/** The colour of each verdict. */
export const VERDICT_TONES: Readonly<Record<Verdict, Tone>> = {
  OK: "good",
  DEGRADED: "warning",
  DOWN: "error",
};
const SEVERITY_TONES = { critical: "error", warning: "warning", info: "plain" } as const;

/** The band at the top of the page, which can be read from across a room. */
export function verdictBand({ document, now }: Dashboard, health: ClusterHealth): Element {
  const { cluster, node, quorum: { have, votes, expected } } = document;
  const at = new Date(now);
  return element(
    "header",
    { id: "verdict", class: VERDICT_TONES[health.verdict] },
    element("strong", { role: "status" }, health.verdict),
    element("div", {}, element("h1", {}, cluster), element("p", {}, summaryOf(document, health))),
    element(
      "p",
      { class: "source" },
      element("span", {}, `${have ? "Quorum" : "No quorum"}, ${votes} of ${expected} votes`),
      " ",
      element("span", {}, `Reported by ${node} at `, time(at.toISOString(), clockText(at))),
    ),
  );
}

/** The problems that affect the verdict. */
export function alarmsOf({ problems }: ClusterHealth): Problem[] {
  return problems.filter((each) => !isNotice(each));
}

/** The list of the problems that affect the verdict, or null if there are none. */
export function problemList(health: ClusterHealth, now: number): Element | null {
  const cards = alarmsOf(health).map((problem) => problemCard(problem, now));
  if (cards.length === 0) return null;
  return element("section", { id: "problems", "aria-label": "Problems" }, ...cards);
}

/** One line for each kind of notice, which unfolds to show them all. Null if there are none. */
export function noticeList({ problems }: ClusterHealth, now: number): Element | null {
  const lines = noticeKinds(problems).map(({ label, code, text, notices }) =>
    element(
      "details",
      { "data-key": `${label} ${code}` },
      element("summary", {}, badge(label, "plain"), ` ${code}: ${text}`),
      ...notices.map((notice) => problemCard(notice, now)),
    )
  );
  return lines.length === 0 ? null : section("notices", "Notices", ...lines);
}

/** Whether the list of problems explains a group's state, so that no other section has to. */
export function showsDetails(health: ClusterHealth, group: string | undefined): boolean {
  return alarmsOf(health).some(({ code, subject, details }) =>
    hasTrait(code, "group-state") && subject.name === group && details !== undefined
  );
}

function summaryOf(document: StatusDocument, health: ClusterHealth): string {
  const stuck = health.failover.filter(({ ready }) => !ready).map(({ group }) => group);
  const alarms = alarmsOf(health).length;
  const problems = alarms === 0
    ? health.problems.some((each) => each.acknowledged)
      ? "All warnings are acknowledged."
      : "No problems."
    : `${count(alarms, "problem")} ${alarms === 1 ? "needs" : "need"} attention.`;
  if (health.verdict === "DOWN") return `${outageText(document)} ${problems}`;
  if (health.failover.length === 0) return problems;
  const untested = health.failover.filter((each) => each.untested).map(({ group }) => group);
  const limits = [
    stuck.length > 0 && `Failover is not possible for ${groupsText(stuck)}.`,
    health.failover.some(({ doubt }) => doubt) && "A group might not work after a failover.",
    untested.length > 0 && `Failover is untested for ${groupsText(untested)}.`,
  ].filter(Boolean);
  return `${problems} ${limits.join(" ") || "Every group can fail over."}`;
}

function outageText(document: StatusDocument): string {
  const survey = new Survey(document);
  const untold = untoldGroups(survey);
  const certain = "A group is not serving.";
  if (untold.length === 0) return certain;
  const doubt = `${document.node} has no quorum, and cannot tell whether ${groupsText(untold)} ` +
    `${untold.length === 1 ? "is" : "are"} serving.`;
  return untold.length < survey.stopped.length ? `${certain} ${doubt}` : doubt;
}

function groupsText(names: readonly string[]): string {
  return names.length > 3 ? count(names.length, "group") : names.join(", ");
}

function problemCard(problem: Problem, now: number): Element {
  const { id, code, severity, since, summary, details, consequence, remedies } = problem;
  const tone = SEVERITY_TONES[severity];
  const lasted = since === null ? "" : `, for ${spanText(now - Date.parse(since))}`;
  return element(
    "article",
    { class: `panel problem ${tone}`, "data-key": id },
    element(
      "div",
      {},
      element("h2", {}, summary),
      details !== undefined &&
        element("div", { class: "cause" }, ...details.map((line) => element("p", {}, line))),
      element("p", {}, consequence),
      problem.acknowledged !== undefined &&
        element("p", {}, acknowledgementText(problem.acknowledged)),
      quiet(
        badge(problem.acknowledged ? "acknowledged" : severity, tone),
        ` ${code}${problem.planned ? " (planned)" : ""}${lasted}`,
      ),
    ),
    remedies.length > 0 && element("div", { class: "remedies" }, ...remedies.map(remedyBlock)),
  );
}

function remedyBlock({ text, destroys, steps }: Remedy, index: number): Element {
  return element(
    "div",
    { class: "remedy" },
    element("h3", {}, index > 0 && element("span", { class: "quiet" }, "Or: "), text),
    destroys !== null &&
      element("p", { class: "destroys" }, `Warning: this destroys data on ${destroys}.`),
    element("ol", { class: steps.length > 1 ? "numbered" : "" }, ...steps.map(stepItem)),
  );
}

function stepItem({ node, text, command }: Step): Element {
  return element(
    "li",
    {},
    element("p", {}, element("b", {}, `On ${node}: `), text),
    command !== null && element(
      "div",
      { class: "command" },
      element("code", {}, command),
      element("button", { type: "button", "aria-label": `Copy the command for ${node}` }, "Copy"),
    ),
  );
}
