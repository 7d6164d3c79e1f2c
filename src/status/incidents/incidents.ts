/**
 * The entries of the timeline. Each outage is an entry, and the events around it are its details. The
 * remaining events are grouped by time, so that every event is in exactly one entry.
 *
 * - `group_outages.ts` derives the outages, with `group_trace.ts` and `silences.ts`.
 * - `outage_wording.ts` describes them.
 * - `conditions.ts` derives the other faults.
 *
 * @module
 */
import type { Rule } from "../../explanations/rules.ts";
import type { StatusDocument } from "../types.ts";
import { type Condition, conditionsOf, type Report, reportsIn } from "./conditions.ts";
import type { GroupOutage } from "./group_outages.ts";
import { timeOf } from "../timeline/merge.ts";
import type { MergedEvent } from "../timeline/types.ts";

/** An event after this much silence begins a new incident, in milliseconds. */
const QUIET = 30_000;
/** A new cause begins a new incident after this much silence, unless it may be a consequence. */
const PAUSE = 2000;
/** An incident ends after this time, so that a recurring event does not absorb all others. */
const MAX_DURATION_MS = 600_000;

/** The rules that describe an incident best if it has no fault, with the most telling first. */
const NEWS: readonly Rule[] = [
  "command",
  "config",
  "restart-in-place",
  "running",
  "agent-started",
  "peer-restarted",
  "peer-alive",
  "grow",
  "resync-done",
  "verify-done",
];
/** Warnings that accompany normal starts and stops, or that only precede a more telling event. */
const MINOR: readonly Rule[] = [
  "peer-late",
  "link-lost",
  "session-lost",
  "slow-effect",
  "scheduling",
  "guard-limited",
  "status-refused",
];

/** Events that belong together. */
export interface Incident {
  /** The start, in milliseconds since 1970. */
  readonly at: number;
  readonly level: "info" | "warning" | "error";
  /** The outages of the groups that one cause has stopped together. */
  readonly outages: readonly GroupOutage[];
  /** The faults that began in it, with the most telling first. */
  readonly conditions: readonly Condition[];
  /** The other warnings and errors, one for each rule, with the worst first. */
  readonly warnings: readonly MergedEvent[];
  /** The most telling event that reports no fault. */
  readonly news: MergedEvent | undefined;
  /** All events, oldest first. */
  readonly events: readonly MergedEvent[];
}

interface Draft {
  readonly outages: GroupOutage[];
  readonly events: MergedEvent[];
}

/** Returns the incidents, oldest first. `outages` must be ordered by their start. */
export function incidentsOf(
  document: StatusDocument,
  events: readonly MergedEvent[],
  outages: readonly GroupOutage[],
): Incident[] {
  const drafts: Draft[] = [];
  const draftOf = new Map<GroupOutage, Draft>();
  for (const outage of outages) {
    const shared = drafts.findLast((draft) => sharesCause(outage, draft));
    const draft = shared ?? { outages: [], events: [] };
    if (shared === undefined) drafts.push(draft);
    draft.outages.push(outage);
    draftOf.set(outage, draft);
  }
  const byGroup = Map.groupBy(outages, ({ group }) => group);
  const reports = reportsIn(events, document);
  let current: Draft | undefined;
  for (const event of events) {
    const candidates = event.group === undefined ? outages : byGroup.get(event.group) ?? [];
    const outage = outageAround(event, candidates);
    if (outage !== undefined) {
      draftOf.get(outage)!.events.push(event);
      // The repairs that follow a failure belong to it, and not to the incident before it.
      if (!outage.planned) current = draftOf.get(outage);
      continue;
    }
    if (current === undefined || beginsIncident(event, current, reports)) {
      drafts.push(current = { outages: [], events: [] });
    }
    current.events.push(event);
  }
  return drafts.map((draft) => summarized(draft, reports)).sort((one, other) => one.at - other.at);
}

function sharesCause({ group, at, cause, state }: GroupOutage, { outages }: Draft): boolean {
  const first = outages[0]!;
  return at - first.at <= PAUSE && cause === first.cause && state === first.state &&
    outages.every((each) => each.group !== group);
}

/** The outage that an event explains. The unrelated faults during a long outage explain nothing. */
function outageAround(
  event: MergedEvent,
  outages: readonly GroupOutage[],
): GroupOutage | undefined {
  const time = timeOf(event);
  // A node that was cut off logs a move, and the loss of its group, when it returns.
  const isLate = has(["failover", "switchover", "deposed"], event);
  let nearest: GroupOutage | undefined;
  let least = PAUSE;
  for (const outage of outages) {
    const { at, end, planned, epoch, state } = outage;
    if (isLate && epoch === event.known.epoch) return outage;
    const until = end ?? (state === "over" ? at : Infinity);
    const distance = Math.max(0, at - time, time - until);
    if (distance > least) continue;
    const isAtEdge = time - at <= QUIET || until - time <= QUIET;
    const isRelated = event.group !== undefined ||
      (planned ? has(["command", "shutdown"], event) && time <= until : isAtEdge);
    if (!isRelated) continue;
    nearest = outage;
    least = distance;
  }
  return nearest;
}

function beginsIncident(
  event: MergedEvent,
  { events }: Draft,
  reports: ReadonlyMap<MergedEvent, Report>,
): boolean {
  const time = timeOf(event);
  const last = events.at(-1)!;
  const silence = time - timeOf(last);
  if (silence > QUIET || time - timeOf(events[0]!) > MAX_DURATION_MS) return true;
  if (silence <= PAUSE) return false;
  if (has(["command", "shutdown", "agent-started"], event)) return true;
  const continues = (each: MergedEvent) => {
    const end = reports.get(each)?.end;
    return end === null || typeof end === "number" && end > time;
  };
  // A late node is usually declared down next, and both events belong to the same incident.
  return event.level !== "info" && last.level === "info" && !events.some(continues);
}

function summarized(
  { outages, events }: Draft,
  reports: ReadonlyMap<MergedEvent, Report>,
): Incident {
  // An outage already states that its group could not start, and so does a start that follows.
  const isWait = ({ kind, end }: Report) =>
    kind.name === "group" &&
    (outages.length > 0 || typeof end === "number" && end <= timeOf(events.at(-1)!));
  // The links of a node are down until its new agent has answered.
  const restarted = events.filter(({ rule }) => rule === "peer-restarted").map(({ node }) => node);
  const isRestart = ({ kind, event, end }: Report) =>
    kind.name === "link" && restarted.includes(event.node) && end !== null;
  const conditions = conditionsOf(
    events.flatMap((event) => reports.get(event) ?? []).filter((it) =>
      !isWait(it) && !isRestart(it)
    ),
  );
  const others = events.filter((event) => !reports.has(event));
  const faults = others.filter((event) => event.level !== "info" && !has(MINOR, event))
    .sort((one, other) => Number(other.level === "error") - Number(one.level === "error"));
  const warnings = [...Map.groupBy(faults, ({ rule }) => rule).values()].map((same) => same[0]!);
  const rankOf = ({ rule }: MergedEvent) => NEWS.indexOf(rule as Rule) >>> 0;
  const [news] = others.toSorted((one, other) => rankOf(one) - rankOf(other));
  const isError = outages.some(({ planned }) => !planned) || warnings[0]?.level === "error";
  const isWarning = warnings.length > 0 || conditions.some(({ planned }) => !planned);
  return {
    at: outages[0]?.at ?? timeOf(events[0]!),
    level: isError ? "error" : isWarning ? "warning" : "info",
    outages,
    conditions,
    warnings,
    news,
    events,
  };
}

function has(rules: readonly Rule[], { rule }: MergedEvent): boolean {
  return rules.includes(rule as Rule);
}
