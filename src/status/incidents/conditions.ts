/**
 * The faults that the events show, each with its beginning and its end. Every node logs a fault from
 * its own side, so the reports are combined: if two nodes have lost a third one, and that node has
 * lost both of them, then one node was unreachable, and not three.
 */
import { listed } from "../../base/format.ts";
import type { Rule } from "../../explanations/rules.ts";
import { reportedHealth } from "../health/health.ts";
import { Survey } from "../health/survey.ts";
import type { StatusDocument } from "../types.ts";
import { loggerOf, timeOf } from "../timeline/merge.ts";
import type { MergedEvent } from "../timeline/types.ts";

/** A fault as one event reports it. */
export interface Report {
  readonly kind: Kind;
  readonly event: MergedEvent;
  /** When it ended. `unlogged`: it is over, but no event shows when. Null while it continues. */
  end: number | "unlogged" | null;
}

/** A fault, as all its reports together describe it. */
export interface Condition extends Pick<Report, "end"> {
  readonly text: string;
  readonly at: number;
  readonly planned: boolean;
}

interface Kind {
  readonly name: "node" | "stopped" | "link" | "interface" | "replica" | "group" | "file";
  readonly begins: readonly Rule[];
  readonly ends: readonly Rule[];
  /** Tells faults of this kind apart. */
  subject(event: MergedEvent): string;
  /** Whether the present state still shows the fault. */
  holds(event: MergedEvent, survey: Survey): boolean;
}

const pairOf = (event: MergedEvent) => `${[loggerOf(event), event.node].sort()}`;
const groupOf = ({ group }: MergedEvent, { document }: Survey) =>
  document.groups.filter(({ name }) => name === group);
const isOffline = (node: string, { offline }: Survey) => offline.some(({ name }) => name === node);

/** The most telling kind comes first. */
const KINDS: readonly Kind[] = [{
  name: "node",
  begins: ["peer-dead"],
  ends: ["peer-alive"],
  subject: pairOf,
  holds: (event, survey) =>
    isOffline(event.node, survey) || survey.isLinkDown(0, loggerOf(event), event.node),
}, {
  name: "stopped",
  begins: ["shutdown", "peer-stopped"],
  ends: ["agent-started", "peer-alive", "peer-restarted"],
  subject: ({ node }) => node,
  holds: ({ node }, { document }) =>
    document.nodes.some((it) => it.name === node && (it.stopping || it.state === "offline")),
}, {
  name: "link",
  begins: ["link-down"],
  ends: ["link-up"],
  subject: (event) => `${pairOf(event)} ${event.known.link}`,
  holds: (event, survey) =>
    isOffline(event.node, survey) || isOffline(loggerOf(event), survey) ||
    survey.isLinkDown(Number(event.known.link), loggerOf(event), event.node),
}, {
  name: "interface",
  begins: ["interface-down"],
  ends: ["interface-up"],
  subject: ({ node, known }) => `${node} ${known.interface}`,
  holds: ({ node, known }, survey) =>
    isOffline(node, survey) ||
    survey.online.some(({ name, interfaceFaults = [] }) =>
      name === node && interfaceFaults.some((fault) => fault.name === known.interface)
    ),
}, {
  name: "group",
  begins: ["no-candidate", "first-take-waits", "first-take-conflict", "config-differs"],
  ends: ["running"],
  subject: ({ group = "" }) => group,
  holds: (event, survey) => groupOf(event, survey).some((group) => !survey.isServing(group)),
}, {
  name: "replica",
  begins: ["shrink"],
  ends: ["grow"],
  subject: ({ group, known }) => `${group} ${known.replicaId}`,
  holds: (event, survey) =>
    groupOf(event, survey).flatMap((group) => survey.volumesOf(group))
      .some((volume) => survey.replicasOf(volume).some((it) => !volume.upToDate.includes(it))),
}, {
  name: "file",
  begins: ["config-file"],
  ends: ["config", "agent-started"],
  subject: ({ node }) => node,
  holds: (_, { document }) =>
    reportedHealth(document).problems.some(({ code }) => code.startsWith("config-")),
}];

/** Finds the report that each event makes. The present state ends those that no event ends. */
export function reportsIn(
  events: readonly MergedEvent[],
  document: StatusDocument,
): Map<MergedEvent, Report> {
  const reports = new Map<MergedEvent, Report>();
  const open = new Map<string, Report[]>();
  for (const event of events) {
    for (const kind of KINDS) {
      const begins = kind.begins.includes(event.rule as Rule);
      if (!begins && !kind.ends.includes(event.rule as Rule)) continue;
      const key = `${kind.name} ${kind.subject(event)}`;
      const earlier = open.get(key) ?? [];
      if (begins) {
        reports.set(event, { kind, event, end: null });
        open.set(key, [...earlier, reports.get(event)!]);
        continue;
      }
      for (const report of earlier) report.end = timeOf(event);
      open.delete(key);
    }
  }
  const survey = new Survey(document);
  for (const report of [...open.values()].flat()) {
    if (!report.kind.holds(report.event, survey)) report.end = "unlogged";
  }
  return reports;
}

/** Combines the reports of one incident into conditions, with the most telling first. */
export function conditionsOf(reports: readonly Report[]): Condition[] {
  const of = (name: Kind["name"]) => reports.filter(({ kind }) => kind.name === name);
  const lost = new Set(of("node").map(({ event }) => pairOf(event)));
  const stopped = of("stopped").map(({ event }) => event.node);
  // The loss of a node is also the loss of each of its links.
  const links = of("link").filter(({ event }) =>
    !lost.has(pairOf(event)) && !stopped.includes(event.node)
  );
  const each = (name: Kind["name"], text: (event: MergedEvent, was: string) => string) =>
    [...Map.groupBy(of(name), ({ kind, event }) => kind.subject(event)).values()]
      .map((same) => combined(same, (was) => text(same[0]!.event, was)));
  return [
    ...byCommonNode(of("node")).map(unreachable),
    ...each("stopped", ({ node }, was) => `The agent on ${node} ${was} stopped`),
    ...[...Map.groupBy(links, ({ event }) => event.known.link).values()]
      .flatMap(byCommonNode).map(linkDown),
    ...each("interface", (it, was) => `Interface ${it.known.interface} of ${it.node} ${was} down`),
    ...each("group", ({ group }, was) => `Group ${group} ${was} unable to start`),
    ...each("replica", ({ group }, was) => `A replica in group ${group} ${was} out of sync`),
    ...each("file", (it, was) => `The configuration file on ${it.node} ${was} not in effect`),
  ];
}

interface Blame {
  readonly node: string;
  readonly others: readonly string[];
  readonly reports: readonly Report[];
}

/** Assigns the reports about pairs of nodes to as few nodes as possible. */
function byCommonNode(reports: readonly Report[]): Blame[] {
  if (reports.length === 0) return [];
  const endsOf = ({ event }: Report) => [event.node, loggerOf(event)];
  const blames = [...new Set(reports.flatMap(endsOf))].sort().map((node) => {
    const own = reports.filter((report) => endsOf(report).includes(node));
    const others = [...new Set(own.flatMap(endsOf))].filter((it) => it !== node).sort();
    return { node, others, reports: own };
  });
  const [first] = blames.sort((one, other) =>
    other.others.length - one.others.length || accusers(other).length - accusers(one).length
  );
  return [first!, ...byCommonNode(reports.filter((report) => !first!.reports.includes(report)))];
}

function accusers({ node, reports }: Blame): string[] {
  const about = reports.filter(({ event }) => event.node === node);
  return [...new Set(about.map(({ event }) => loggerOf(event)))].sort();
}

function unreachable(blame: Blame): Condition {
  const { node, others, reports } = blame;
  const seenBy = accusers(blame);
  const isMutual = reports.some(({ event }) => event.node !== node);
  return combined(reports, (was) => {
    if (seenBy.length === 0) return `${node} ${was} unable to reach ${listed(others)}`;
    if (others.length > 1) return `${node} ${was} unreachable`;
    if (isMutual) return `There ${was} no contact between ${node} and ${others[0]}`;
    return `${node} ${was} unreachable from ${others[0]}`;
  });
}

function linkDown({ node, others, reports }: Blame): Condition {
  const place = others.length > 1 ? `at ${node}` : `between ${listed([node, ...others].sort())}`;
  const link = reports[0]!.event.known.link;
  return combined(reports, (was) => `Heartbeat link ${link} ${was} down ${place}`);
}

function combined(reports: readonly Report[], text: (was: string) => string): Condition {
  const times = reports.map(({ end }) => end).filter((end) => typeof end === "number");
  const last = times.length > 0 ? Math.max(...times) : "unlogged";
  const end = reports.some(({ end }) => end === null) ? null : last;
  const [{ event }] = reports as [Report];
  return {
    text: text(end === null ? "is" : "was"),
    at: timeOf(event) - Math.max(0, Number(event.known.silentForMs ?? 0)),
    end,
    planned: reports.every(({ event }) => event.level === "info" && event.rule !== "shrink"),
  };
}
