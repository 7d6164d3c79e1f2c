/** The newest incidents on all nodes. Each one can be expanded to show its events. */
import type { Rule } from "../../../explanations/rules.ts";
import type { ClusterHealth } from "../../health_types.ts";
import { reportedHealth } from "../../health/health.ts";
import { showsDetails } from "./problems.ts";
import { count, formatFacts } from "../../../base/format.ts";
import { eventText } from "../../event_text.ts";
import { outagesOf } from "../../phases/outages.ts";
import type { Outage } from "../../phases/types.ts";
import { type Incident, incidentsOf } from "../../timeline/incidents.ts";
import { caveatsOf, loggerOf } from "../../timeline/merge.ts";
import type { MergedEvent } from "../../timeline/types.ts";
import { type Element, element } from "../tree.ts";
import type { Dashboard, Replication } from "./model.ts";
import { ago, badge, clockText, momentText, quiet, section, spanText, time } from "./parts.ts";
import { outageList } from "./phases.ts";

/** These limits bound the size of the page. */
const INCIDENTS = 10;
const EVENTS = 120;
const LETTERS = 600;
/** Routine entries beyond this number are omitted, so that they do not displace real incidents. */
const ROUTINE = 4;

const TONES = { error: "error", warning: "warning", info: "plain", debug: "plain" } as const;

/** The titles of the events whose texts all quote the same failure of a service. */
const TITLES: Partial<Record<Rule, (event: MergedEvent) => string>> = {
  "failed": ({ group, node }) => `Group ${group} failed on ${node}`,
  "failed-held": ({ group, node }) => `Group ${group} failed on ${node} in maintenance mode`,
  "start-failed": ({ known, node }) => `${known.resource} did not start on ${node}`,
  "restart": ({ known, node }) => `${known.resource} failed on ${node} and was restarted`,
  "restarts-used-up": ({ known, node }) => `${known.resource} has no restart left on ${node}`,
  "no-candidate": ({ group }) => `No node can run group ${group}`,
  "retrying": ({ group, node }) => `${node} keeps retrying group ${group}`,
  "instance-waits": ({ group }) => `Instance ${group} cannot run`,
  "failover": ({ group, node }) => `Group ${group} failed over to ${node}`,
};
const FAILURES: readonly string[] = ["failed", "failed-held", "restart"] satisfies Rule[];

/** The section, with the newest incident first. */
export function timeline(
  { document, log, now }: Dashboard,
  replications: readonly Replication[],
): Element {
  const replicated = replications.flatMap(({ group, nodes }) =>
    group && nodes.length > 1 ? [group] : []
  );
  let routine = 0;
  const incidents = incidentsOf(log.events, replicated).reverse()
    .filter(({ level, headline }) =>
      level !== "info" || headline.rule === "switchover" || ++routine <= ROUTINE
    ).slice(0, INCIDENTS);
  const caveats = caveatsOf(log, incidents.at(-1)?.events[0]?.time, (at) => momentText(at, now));
  const health = reportedHealth(document);
  const outages = outagesOf(log.events);
  return section(
    "timeline",
    "Timeline of all nodes",
    element("div", {}, ...caveats.map((text) => element("p", { class: "caveat" }, text))),
    incidents.length === 0 ? quiet("No events have been logged.") : element(
      "ol",
      {},
      ...incidents.map((incident) => incidentItem(incident, outages, health, now)),
    ),
  );
}

function incidentItem(
  incident: Incident,
  outages: ReadonlyMap<MergedEvent, Outage>,
  health: ClusterHealth,
  now: number,
): Element {
  const { level, headline, highlights, events, resolvedAt } = incident;
  const first = events[0]!;
  const failed = events.filter(({ rule }) => FAILURES.includes(rule)).map(({ group }) => group);
  const titleOf = (event: MergedEvent) =>
    failed.includes(event.group) && TITLES[event.rule as Rule]?.(event) || textOf(event);
  const lasted = resolvedAt && spanText(Date.parse(resolvedAt) - Date.parse(first.time));
  const nodes = [...new Set(events.map(loggerOf))].sort().join(", ");
  return element(
    "li",
    { class: `incident ${TONES[level]}`, "data-key": `${loggerOf(first)} ${first.id}` },
    quiet(
      time(first.time, momentText(new Date(first.time), now)),
      `, ${ago(first.time, now)} `,
      level !== "info" && badge(level, TONES[level]),
      " ",
      lasted !== null && badge(`resolved after ${lasted}`, "good"),
    ),
    element("h3", {}, showsDetails(health, headline.group) ? titleOf(headline) : textOf(headline)),
    element("ul", {}, ...highlights.map((event) => element("li", {}, titleOf(event)))),
    outageList(events.flatMap((event) => outages.get(event) ?? [])),
    element(
      "details",
      {},
      element("summary", {}, `${count(events.length, "event")} on ${nodes}`),
      element("ol", { class: "events" }, ...eventItems(events)),
    ),
  );
}

function eventItems(events: readonly MergedEvent[]): Element[] {
  if (events.length <= EVENTS) return events.map(eventItem);
  const omitted = `${count(events.length - EVENTS, "event")} omitted. To see all events, run ` +
    '"bascule events --all --last 3000" on any node.';
  return [
    ...events.slice(0, EVENTS / 2).map(eventItem),
    element("li", { class: "caveat" }, omitted),
    ...events.slice(-EVENTS / 2).map(eventItem),
  ];
}

function eventItem(event: MergedEvent): Element {
  const { time: at, level, rule, group, known } = event;
  const when = new Date(at);
  const precise = `${clockText(when)}.${String(when.getMilliseconds()).padStart(3, "0")}`;
  const facts = group === undefined ? "" : formatFacts(known);
  return element(
    "li",
    { class: TONES[level] },
    quiet(time(at, precise), ` ${loggerOf(event)} ${level === "info" ? "" : `${level} `}${rule}`),
    textOf(event),
    facts !== "" && element("span", { class: "quiet" }, ` [${limited(facts)}]`),
  );
}

function textOf(event: MergedEvent): string {
  return limited(eventText(event));
}

function limited(text: string): string {
  return text.length <= LETTERS ? text : `${text.slice(0, LETTERS).toWellFormed()}…`;
}
