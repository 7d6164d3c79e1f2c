/** The outages of the groups and all other incidents. Each can be expanded to show its events. */
import { count, formatDowntime, formatFacts } from "../../../base/format.ts";
import { eventText } from "../../event_text.ts";
import { reportedHealth } from "../../health/health.ts";
import { outagesOf } from "../../phases/outages.ts";
import type { Outage } from "../../phases/types.ts";
import type { Condition } from "../../incidents/conditions.ts";
import type { GroupOutage } from "../../incidents/group_outages.ts";
import { type Incident, incidentsOf } from "../../incidents/incidents.ts";
import { caveatsOf, loggerOf } from "../../timeline/merge.ts";
import { downMsOf, outageFacts, outageTitle } from "../../incidents/outage_wording.ts";
import type { MergedEvent } from "../../timeline/types.ts";
import { type Child, type Element, element } from "../tree.ts";
import type { Dashboard } from "./model.ts";
import { ago, badge, clockText, momentText, quiet, section, spanText, time } from "./parts.ts";
import { outageList } from "./phases.ts";
import { alarmsOf } from "./problems.ts";

/** These limits bound the size of the page. Whatever exceeds one is counted, and can be reached. */
const NEWEST = 10;
const EVENTS = 120;
const LETTERS = 600;
const LINES = 4;

const TONES = { error: "error", warning: "warning", info: "plain", debug: "plain" } as const;

/** What all entries need. */
interface Context {
  readonly node: string;
  readonly now: number;
  readonly phases: ReadonlyMap<MergedEvent, Outage>;
  /** Whether the cluster has no problem now, which ends every earlier warning. */
  readonly isWell: boolean;
}

/** The section, with the newest incident first. It leads to the incidents that exceed `limit`. */
export function timeline(
  { document, log, now }: Dashboard,
  outages: readonly GroupOutage[],
  limit = NEWEST,
): Element {
  const all = incidentsOf(document, log.events, outages).reverse();
  const shown = all.slice(0, limit);
  const older = all.slice(limit);
  const from = older.length === 0 ? "" : new Date(shown.at(-1)!.at).toISOString();
  const caveats = caveatsOf(log, from, (at) => momentText(at, now));
  const health = reportedHealth(document);
  const isWell = alarmsOf(health).length === 0 && !health.problems.some((it) => it.acknowledged);
  const context = { node: document.node, now, phases: outagesOf(log.events), isWell };
  const hidden = count(older.flatMap(({ outages }) => outages).length, "outage");
  const entries = older.length === 1 ? "entry" : "entries";
  return section(
    "timeline",
    "Outages and events",
    element("div", {}, ...caveats.map((text) => element("p", { class: "caveat" }, text))),
    shown.length === 0
      ? quiet("No events have been logged.")
      : element("ol", {}, ...shown.map((incident) => incidentItem(incident, context))),
    older.length > 0 &&
      element("a", { href: "timeline" }, `Show ${older.length} older ${entries} (${hidden})`),
  );
}

function incidentItem(incident: Incident, context: Context): Element {
  const { at, level, outages, events } = incident;
  const { now, phases } = context;
  const [first] = events;
  const began = new Date(at).toISOString();
  const [title, ...lines] = linesOf(incident, context);
  const items = lines.map((line) => element("li", {}, line));
  const nodes = [...new Set(events.map(loggerOf))].sort().join(", ");
  return element(
    "li",
    {
      class: `incident ${TONES[level]}${outages.length > 0 ? " outage" : ""}`,
      "data-key": first === undefined ? outages[0]!.group : `${loggerOf(first)} ${first.id}`,
    },
    quiet(
      time(began, momentText(new Date(at), now)),
      `, ${ago(began, now)} `,
      stateBadge(incident, context),
    ),
    element("h3", {}, title),
    element("ul", {}, ...items.slice(0, LINES)),
    items.length > LINES && element(
      "details",
      { "data-key": "more" },
      element("summary", {}, `${items.length - LINES} more`),
      element("ul", {}, ...items.slice(LINES)),
    ),
    outageList(events.flatMap((event) => phases.get(event) ?? [])),
    first !== undefined && element(
      "details",
      {},
      element("summary", {}, `${count(events.length, "event")} on ${nodes}`),
      element("ol", { class: "events" }, ...eventItems(events)),
    ),
  );
}

/** The state of what the title reports. */
function stateBadge({ level, outages, conditions }: Incident, { isWell }: Context): Child {
  const [outage] = outages;
  const [condition] = conditions;
  if (outage?.state === "unknown") return badge("unknown", "warning");
  if (outage?.state === "ongoing") return badge("ongoing", outage.planned ? "warning" : "error");
  if (outage) return outage.planned ? badge("planned", "plain") : badge("resolved", "good");
  if (condition?.end === null) return badge("ongoing", TONES[level]);
  if (condition) return badge("resolved", "good");
  return level !== "info" && (isWell ? badge("no problem now", "good") : badge(level, level));
}

/** The title, and the further lines. */
function linesOf({ outages, conditions, warnings, news }: Incident, context: Context): string[] {
  // An outage causes many warnings, and its own lines state the failure of its group.
  const isExplained = ({ group, level }: MergedEvent) =>
    outages.some((it) => it.group === group || level !== "error");
  const lines = [
    ...outageLines(outages, context),
    ...conditions.map(conditionText),
    ...warnings.filter((event) => !isExplained(event)).map(firstSentence),
  ];
  return lines.length > 0 || news === undefined ? lines : [firstSentence(news)];
}

function outageLines(outages: readonly GroupOutage[], { node, now }: Context): string[] {
  const [first] = outages;
  if (first === undefined) return [];
  const factsOf = (it: GroupOutage) => outageFacts(it, (at) => momentText(new Date(at), now));
  if (outages.length === 1) return [outageTitle(first, node, now), ...factsOf(first)];
  const longest = Math.max(...outages.map((it) => downMsOf(it, now) ?? NaN));
  const isKnown = longest >= 0 && outages.every(({ after }) => after === undefined);
  const span = isKnown ? `up to ${formatDowntime(longest)}` : "an unknown time";
  const title = {
    over: `${outages.length} groups were down for ${span}`,
    ongoing: `${outages.length} groups have been down for ${span}`,
    unknown: `${node} cannot tell whether ${outages.length} groups are serving`,
  }[first.state];
  return [title, ...outages.map((it) => `${outageTitle(it, node, now)}. ${factsOf(it).join(" ")}`)];
}

function conditionText({ text, at, end }: Condition): string {
  return typeof end === "number" ? `${text} for ${spanText(end - at)}` : text;
}

/** The later sentences of an event are advice, which may no longer apply. */
function firstSentence(event: MergedEvent): string {
  return limited(eventText(event).split(/\. (?=[A-Z])/)[0]!);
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
  const facts = group === undefined ? "" : formatFacts(known);
  return element(
    "li",
    { class: TONES[level] },
    quiet(
      time(at, clockText(new Date(at), true)),
      ` ${loggerOf(event)} ${level === "info" ? "" : `${level} `}${rule}`,
    ),
    limited(eventText(event)),
    facts !== "" && element("span", { class: "quiet" }, ` [${limited(facts)}]`),
  );
}

function limited(text: string): string {
  return text.length <= LETTERS ? text : `${text.slice(0, LETTERS).toWellFormed()}…`;
}
