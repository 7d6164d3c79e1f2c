/**
 * Groups the events of all nodes into incidents. A failover produces dozens of events on three
 * nodes, but a reader wants to see one entry that says what happened.
 */
import { loggerOf } from "./merge.ts";
import type { Rule } from "../../explanations/rules.ts";
import type { MergedEvent } from "./types.ts";

/** An event after this much silence begins a new incident, in milliseconds. */
const QUIET = 30_000;
/** A new cause begins a new incident after this much silence, unless it may be a consequence. */
const PAUSE = 2000;
/** An incident ends after this time, so that a recurring event does not absorb all others. */
const MAX_DURATION_MS = 600_000;
/** The number of events that an incident shows besides its headline. */
const HIGHLIGHTS = 4;

/** The rules that explain an incident best, with the most telling first. */
const CAUSES: readonly Rule[] = [
  "split-brain",
  "self-fence",
  "failover",
  "failed",
  "switchover",
  "lease-lost",
  "peer-dead",
  "peer-stopped",
];
/** The rules that are worth showing although they report no problem, in the same order. */
const NEWS: readonly Rule[] = [
  "endpoint-outage",
  "command",
  "shutdown",
  "running",
  "agent-started",
  "peer-restarted",
  "grow",
  "resync-done",
  "verify-done",
  "lease-back",
  "config",
];
/** Warnings that accompany normal starts and stops, or that only precede a more telling event. */
const MINOR: readonly Rule[] = [
  "peer-late",
  "link-lost",
  "session-lost",
  "scheduling",
  "guard-limited",
  "status-refused",
];

/** Rules that report the same fact as another rule, from the viewpoint of another node. */
const SAME_FACT: Readonly<Record<string, Rule>> = {
  "failover": "running",
  "switchover": "running",
  "peer-restarted": "agent-started",
  "peer-stopped": "shutdown",
};

const NODE_LOST: readonly Rule[] = ["peer-dead", "peer-stopped", "shutdown"];

/** A kind of condition, with the rules that begin and end it. */
interface Condition {
  readonly name: string;
  readonly begins: readonly Rule[];
  readonly ends: readonly Rule[];
  /** Tells conditions of this kind apart. */
  subject(event: MergedEvent): string;
}

const CONDITIONS: readonly Condition[] = [
  {
    name: "node",
    begins: NODE_LOST,
    ends: ["peer-alive", "peer-restarted", "agent-started"],
    subject: ({ node }) => node,
  },
  {
    name: "link",
    begins: ["link-down"],
    ends: ["link-up"],
    subject: (event) => `${[loggerOf(event), event.node].sort()} ${event.known.link}`,
  },
  {
    name: "interface",
    begins: ["interface-down"],
    ends: ["interface-up"],
    subject: ({ node, known }) => `${node} ${known.interface}`,
  },
  { name: "replica", begins: ["shrink"], ends: ["grow"], subject: ({ group = "" }) => group },
  {
    name: "group",
    begins: ["lease-lost", "failed"],
    ends: ["lease-back", "running"],
    subject: ({ group = "" }) => group,
  },
];

/** Events that belong together. */
export interface Incident {
  /** The worst level of an event that is not minor. A suspended group makes it an error. */
  readonly level: "info" | "warning" | "error";
  /** The event that describes the incident best. */
  readonly headline: MergedEvent;
  /** Further telling events, oldest first, without repetitions. */
  readonly highlights: readonly MergedEvent[];
  /** All events, oldest first. */
  readonly events: readonly MergedEvent[];
  /**
   * When the last condition ended that began in this incident, such as a node being down. Null if
   * none began, or if the events do not show the end of every one.
   */
  readonly resolvedAt: string | null;
}

interface Draft {
  readonly events: MergedEvent[];
  readonly open: Set<string>;
  resolvedAt: string | null;
}

/**
 * The incidents, oldest first. Every event is in exactly one of them.
 *
 * @param replicated the groups that have a replicated volume
 */
export function incidentsOf(
  events: readonly MergedEvent[],
  replicated: readonly string[],
): Incident[] {
  const drafts: Draft[] = [];
  let unresolved: Draft[] = [];
  for (const [index, event] of events.entries()) {
    let current = drafts.at(-1);
    if (current === undefined || beginsIncident(event, current)) {
      drafts.push(current = { events: [], open: new Set(), resolvedAt: null });
    }
    current.events.push(event);
    // A failover from a lost node removes its replica from the in-sync set without a `shrink`.
    const { rule, group = "", known: { from } } = event;
    if (rule === "failover" && replicated.includes(group) && current.open.has(`node ${from}`)) {
      current.open.add(`replica ${group}`);
    }
    for (const key of conditionsOf(event, "begins")) {
      current.open.add(key);
      if (!unresolved.includes(current)) unresolved.push(current);
    }
    for (const key of [...conditionsOf(event, "ends"), ...endedByRestart(events, index)]) {
      for (const draft of unresolved) if (draft.open.delete(key)) draft.resolvedAt = event.time;
      unresolved = unresolved.filter(({ open }) => open.size > 0);
    }
  }
  return drafts.map(summarized);
}

/** The keys of the conditions that an event begins or ends. */
function conditionsOf(event: MergedEvent, edge: "begins" | "ends"): string[] {
  return CONDITIONS.filter((condition) => has(condition[edge], event))
    .map(({ name, subject }) => `${name} ${subject(event)}`);
}

/**
 * The keys of the interface faults that are over if the event at `index` is the start of an agent.
 * A new agent does not know about earlier faults, so it logs only those that still exist.
 */
function endedByRestart(events: readonly MergedEvent[], index: number): string[] {
  const { rule, node, time } = events[index]!;
  if (rule !== "agent-started") return [];
  const faultsIn = (part: readonly MergedEvent[]) =>
    part.filter((event) =>
      event.rule === "interface-down" && event.node === node &&
      Date.parse(event.time) - Date.parse(time) <= QUIET
    ).flatMap((event) => conditionsOf(event, "begins"));
  const remaining = faultsIn(events.slice(index));
  return faultsIn(events.slice(0, index)).filter((key) => !remaining.includes(key));
}

function beginsIncident(event: MergedEvent, { events, open }: Draft): boolean {
  const since = (other: MergedEvent) => Date.parse(event.time) - Date.parse(other.time);
  const silence = since(events.at(-1)!);
  if (silence > QUIET || since(events[0]!) > MAX_DURATION_MS) return true;
  if (silence <= PAUSE) return false;
  // Treat all agent starts as one incident until a group runs, because nodes boot at different
  // speeds.
  const isBooting = events.some(({ rule }) => rule === "agent-started") &&
    events.findLast((each) => has(["no-candidate", "running", "shutdown"], each))?.rule ===
      "no-candidate";
  if (event.rule === "agent-started") return !isBooting || open.size > 0;
  if (has(["command", "shutdown"], event)) return true;
  // A late node is usually declared down next, and both events belong to the same incident.
  const isExpected = open.size > 0 || events.at(-1)!.level !== "info";
  return event.level !== "info" && !isExpected;
}

function summarized({ events, open, resolvedAt }: Draft): Incident {
  // The loss of a node is also the loss of each of its links.
  const lostNode = events.some((event) => has(NODE_LOST, event));
  const causes = events.filter((event) =>
    (!lostNode || event.rule !== "link-down") && !isExpectedWait(event, events)
  );
  const ranked = causes.toSorted((one, other) => rankOf(one) - rankOf(other));
  const headline = ranked[0]!;
  // Several nodes report the same fact, each in its own words.
  const distinct = Map.groupBy(
    ranked,
    ({ rule, group, node }) => `${SAME_FACT[rule] ?? rule} ${group ?? node}`,
  );
  const firsts = [...distinct.values()].map((same) => same[0]!);
  const telling = firsts.slice(1).filter((event) => rankOf(event) < MINOR_RANK);
  const shown = telling.slice(0, HIGHLIGHTS);
  const levels = causes.filter((event) => !has(MINOR, event)).map(({ level }) => level);
  // The node cannot know whether another one takes over, so it logs only a warning.
  if (headline.rule === "lease-lost") levels.push("error");
  return {
    level: (["error", "warning"] as const).find((level) => levels.includes(level)) ?? "info",
    headline,
    highlights: events.filter((event) => shown.includes(event)),
    events,
    resolvedAt: open.size === 0 ? resolvedAt : null,
  };
}

/** Whether a `no-candidate` event is only a normal part of the cluster's shutdown or startup. */
function isExpectedWait(event: MergedEvent, events: readonly MergedEvent[]): boolean {
  if (event.rule !== "no-candidate") return false;
  if (events.some((each) => has(["shutdown", "peer-stopping"], each))) return true;
  return events.some(({ rule }) => rule === "agent-started") &&
    events.slice(events.indexOf(event)).some(({ rule, group }) =>
      rule === "running" && group === event.group
    );
}

const MINOR_RANK = CAUSES.length + 2 + NEWS.length;

/** A lower rank is more telling. */
function rankOf(event: MergedEvent): number {
  const { rule, level } = event;
  if (has(CAUSES, event)) return CAUSES.indexOf(rule as Rule);
  if (has(MINOR, event)) return MINOR_RANK;
  if (level === "error") return CAUSES.length;
  if (level === "warning") return CAUSES.length + 1;
  return has(NEWS, event) ? CAUSES.length + 2 + NEWS.indexOf(rule as Rule) : MINOR_RANK + 1;
}

function has(rules: readonly Rule[], { rule }: MergedEvent): boolean {
  return rules.includes(rule as Rule);
}
