/**
 * The outages of every group, for `bascule explain` and the dashboard. The past is derived from the
 * events of all nodes, so nodes that hold the same events give the same account. The present is taken
 * from the diagnosis that `bascule health` reports.
 */
import type { MoveKind } from "../failovers/types.ts";
import { reportedHealth } from "../health/health.ts";
import { untoldGroups } from "../health/quorum_problems.ts";
import { isStoppedByOperator, Survey } from "../health/survey.ts";
import type { Problem } from "../health_types.ts";
import type { GroupStatus, StatusDocument } from "../types.ts";
import { type Gap, GroupTrace, NODE_RULES } from "./group_trace.ts";
import { loggerOf, timeOf } from "../timeline/merge.ts";
import { Silences } from "./silences.ts";
import type { MergedEvent, MergedLog } from "../timeline/types.ts";

/** Requests notice the start and the end of an outage up to this many milliseconds late. */
const REQUEST_DELAY = 2000;
/** Requests that fail for this many milliseconds before or after an outage are an outage themselves. */
const OWN_OUTAGE = 5000;

/** A period in which a group did not serve its clients, or in which that is unknown. */
export interface GroupOutage extends Gap {
  readonly group: string;
  /** `unknown`: the answering node cannot tell whether the group is serving now. */
  readonly state: "over" | "ongoing" | "unknown";
  /** Set if the group moved to another node without having been stopped by an administrator. */
  readonly move?: MoveKind;
  /** For how long the requests to the group's endpoint failed. */
  readonly endpointDownMs?: number;
  /** Events of that time are missing, so the group may have served in between. */
  readonly incomplete?: true;
}

/** What the answering node knows about the present. */
interface Present {
  readonly survey: Survey;
  readonly problems: readonly Problem[];
  readonly untold: readonly string[];
  readonly now: number;
}

/** Returns the outages of all groups, ordered by their start. */
export function groupOutages(
  document: StatusDocument,
  { events, sources }: Pick<MergedLog, "events" | "sources">,
  now: number,
): GroupOutage[] {
  const survey = new Survey(document);
  const { problems } = reportedHealth(document);
  const present = { survey, problems, untold: untoldGroups(survey), now };
  const silences = new Silences(events);
  const byGroup = new Map(document.groups.map(({ name }) => [name, [] as MergedEvent[]]));
  for (const { group } of events) if (group !== undefined) byGroup.set(group, []);
  for (const event of events) {
    if (event.group !== undefined) byGroup.get(event.group)!.push(event);
    else if (NODE_RULES.includes(event.rule)) byGroup.forEach((own) => own.push(event));
  }
  const completeSince = Math.max(
    0,
    ...sources.map((it) => Date.parse(it.completeSince ?? "") || 0),
  );
  return [...byGroup].flatMap(([name, own]) => {
    const status = document.groups.find((group) => group.name === name);
    const trace = traced(own, silences);
    const last = status ? currentOutage(trace, status, present) : lastOfRemoved(trace, name);
    const past = withMoves(name, trace.gaps, own);
    return withEndpoint(name, last ? [...past, last] : past, endpointOutages(status, own));
  }).map((outage): GroupOutage => {
    const isMeasured = outage.move !== undefined || outage.from === outage.to && !outage.epoch;
    return outage.at < completeSince && !isMeasured ? { ...outage, incomplete: true } : outage;
  }).sort((one, other) => one.at - other.at);
}

function isMove({ rule }: MergedEvent): boolean {
  return rule === "failover" || rule === "switchover";
}

function traced(events: readonly MergedEvent[], silences: Silences): GroupTrace {
  const trace = new GroupTrace(silences);
  const starts = new Set<string>();
  for (const event of events) {
    const { to, epoch, downMs } = event.known;
    trace.follow(event);
    if (event.rule === "running") starts.add(`${event.node} ${epoch}`);
    // If the events of the new active node are missing, those of a node that watched the move remain.
    if (!isMove(event) || downMs === undefined || starts.has(`${to} ${epoch}`)) continue;
    starts.add(`${to} ${epoch}`);
    trace.started(String(to), timeOf(event), Number(epoch));
  }
  return trace;
}

/** Adds what the nodes have measured during each move. The new active node knows it best. */
function withMoves(
  group: string,
  gaps: readonly Gap[],
  events: readonly MergedEvent[],
): GroupOutage[] {
  const moves = Map.groupBy(events.filter(isMove), ({ known }) => `${known.to} ${known.epoch}`);
  return gaps.map((gap, index): GroupOutage => {
    const reports = moves.get(`${gap.to} ${gap.epoch}`) ?? [];
    const measured = reports.filter(({ known }) => known.downMs !== undefined);
    const best = measured.find((event) => loggerOf(event) === gap.to) ?? measured[0];
    if (best === undefined) {
      const isFailover = gap.from !== null && gap.from !== gap.to && !gap.planned;
      const move = isFailover ? "failover" : reports[0]?.rule as MoveKind | undefined;
      return { ...gap, group, state: "over", ...(move && { move }) };
    }
    const { after, ...dated } = gap;
    const seenAt = Math.max(gap.end! - Number(best.known.downMs), gaps[index - 1]?.end ?? 0);
    // The active node may have been restarting a resource before the other nodes noticed anything.
    const at = after === undefined && gap.at < seenAt - REQUEST_DELAY / 4 ? gap.at : seenAt;
    const [, because] = / because (.*?)(; down for [^;]*)?$/s.exec(best.text) ?? [];
    return {
      ...dated,
      group,
      at,
      state: "over",
      from: String(best.known.from),
      cause: because ?? gap.cause,
      planned: best.rule === "switchover" && (gap.planned || gap.cause === null || at === seenAt),
      move: best.rule as MoveKind,
    };
  });
}

/** The outage whose end is not among the events. The diagnosis decides whether it continues. */
function currentOutage(
  trace: GroupTrace,
  status: GroupStatus,
  { survey, problems, untold, now }: Present,
): GroupOutage | null {
  const { name: group } = status;
  const isServing = survey.isServing(status);
  const { server } = trace;
  const isLost = survey.offline.some(({ name }) => name === server) && !survey.isUnread(status);
  if (!isServing && isLost) trace.lose(now);
  const gap = trace.unfinished(isServing);
  if (isServing) return gap === null || gap.mayBeAdopted ? null : { ...gap, group, state: "over" };
  const problem = problems.find(({ stops }) => stops?.includes(group));
  const isUnknown = untold.includes(group) || status.state === "unknown";
  const state = isUnknown ? "unknown" : "ongoing";
  if (gap !== null) return { ...gap, group, state };
  const planned = isStoppedByOperator(status);
  const hasRun = server !== null || (status.epoch ?? 0) > 1;
  if (!hasRun || problem === undefined && !planned) return null;
  const at = Date.parse(problem?.since ?? "") || now;
  const cause = planned ? "an administrator stopped it" : null;
  const after = trace.gaps.at(-1)?.end ?? 0;
  return { group, state, at, after, end: null, from: server, to: null, cause, planned };
}

/** The stop of a group that is being removed from the configuration is no outage. */
function lastOfRemoved(trace: GroupTrace, group: string): GroupOutage | null {
  const gap = trace.unfinished(false);
  return gap === null || gap.planned || gap.mayBeAdopted ? null : { ...gap, group, state: "over" };
}

interface FailedRequests {
  readonly at: number;
  readonly downMs: number;
  readonly ongoing?: boolean;
}

/** The status lists only the newest outages of an endpoint, and several nodes log each older one. */
function endpointOutages(
  status: GroupStatus | undefined,
  events: readonly MergedEvent[],
): FailedRequests[] {
  const listed = status?.endpoint?.outages ?? [];
  const found: FailedRequests[] = listed.map((each) => ({ ...each, at: Date.parse(each.at) }));
  for (const { rule, time, loggedTime = time, known: { since, downMs } } of events) {
    if (rule !== "endpoint-outage") continue;
    const at = Date.parse(String(since)) + Date.parse(time) - Date.parse(loggedTime);
    const isKnown = found.some((it) => at <= it.at + it.downMs && it.at <= at + Number(downMs));
    if (!isKnown && at > 0) found.push({ at, downMs: Number(downMs) });
  }
  return found;
}

/**
 * Failed requests belong to the outage that they overlap, and are otherwise an outage themselves. A
 * short restart must hide neither the hang that it ends, nor a service that does not answer after it.
 */
function withEndpoint(
  group: string,
  known: readonly GroupOutage[],
  failures: readonly FailedRequests[],
): GroupOutage[] {
  const outages = [...known];
  for (const { at, downMs, ongoing } of failures) {
    const end = at + downMs;
    const overlapOf = (it: GroupOutage) => Math.min(untilOf(it), end) - Math.max(it.at, at);
    const near = known.filter((it) => overlapOf(it) > -REQUEST_DELAY);
    const [closest] = near.toSorted((one, other) => overlapOf(other) - overlapOf(one));
    if (closest !== undefined) {
      const index = known.indexOf(closest);
      const endpointDownMs = (outages[index]!.endpointDownMs ?? 0) + downMs;
      outages[index] = { ...outages[index]!, endpointDownMs };
    }
    let from = at;
    for (const each of near) {
      const until = each.after ?? each.at;
      if (until - from >= OWN_OUTAGE) outages.push(requestOutage(group, from, until));
      from = Math.max(from, untilOf(each));
    }
    if (near.length > 0 && end - from < OWN_OUTAGE) continue;
    outages.push(requestOutage(group, from, ongoing ? null : end));
  }
  return outages;
}

function requestOutage(group: string, at: number, end: number | null): GroupOutage {
  const state = end === null ? "ongoing" : "over";
  const cause = "the requests to its endpoint failed";
  return { group, at, end, state, from: null, to: null, cause, planned: false };
}

/** The last time at which an outage is known to last. It is infinite while the outage may continue. */
function untilOf({ at, end, state }: GroupOutage): number {
  return end ?? (state === "over" ? at : Infinity);
}
