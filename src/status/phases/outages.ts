/**
 * Joins the measurements of several nodes into the phases of each outage.
 *
 * The new active node has measured the whole outage, but for part of it only knows that another
 * node owned the group. That part is replaced by the other node's own spans. The two measurements
 * meet at the change of ownership, which both nodes learn of within the delay of one message.
 */
import type { OutageTiming, ServingNode, Span } from "../../protocol/outage_timing.ts";
import { ShapeError } from "../../wire/shape.ts";
import { loggerOf } from "../timeline/merge.ts";
import type { MergedEvent } from "../timeline/types.ts";
import { outageTiming } from "../timeline/timing_shape.ts";
import type { Outage } from "./types.ts";
import { phaseOf } from "./wording.ts";

interface Report extends OutageTiming {
  readonly node: string;
  readonly event: MergedEvent;
}

/** A span, and the node on which its time was spent. */
type Located = Span & { readonly node: string };

/** Returns the outages that have ended, each under the event that reports its end. */
export function outagesOf(events: readonly MergedEvent[]): Map<MergedEvent, Outage> {
  const outages = new Map<MergedEvent, Outage>();
  const byGroup = Map.groupBy(events.flatMap(reportIn), ({ event }) => event.group);
  for (const reports of byGroup.values()) {
    const ended = reports.filter(({ to }) => to !== undefined);
    for (const same of Map.groupBy(ended, ({ to }) => `${to!.node} ${to!.epoch}`).values()) {
      const main = same.findLast(({ node, to }) => node === to!.node) ?? same.find(isReliable);
      if (main) outages.set(main.event, joined(sinceLastService(main, reports), reports));
    }
  }
  return outages;
}

/** Returns the most recent outage of a group, or null if the events contain none. */
export function lastOutage(events: readonly MergedEvent[], group: string): Outage | null {
  const own = events.filter((event) => event.group === group);
  const outages = outagesOf(own);
  const last = own.findLast((event) => outages.has(event));
  return last ? outages.get(last)! : null;
}

function reportIn(event: MergedEvent): Report[] {
  if (event.timing === undefined || event.group === undefined) return [];
  try {
    return [{ ...outageTiming(event.timing, "timing"), node: loggerOf(event), event }];
  } catch (error) {
    if (error instanceof ShapeError) return [];
    throw error;
  }
}

/** A node that was cut off or paused has learned too late that the outage had ended. */
function isReliable({ event, spans }: Report): boolean {
  return event.known.downMs !== undefined && spans.every(({ kind }) => kind !== "paused");
}

/** If a group served only between two heartbeats, the other nodes took two outages for one. */
function sinceLastService(main: Report, reports: readonly Report[]): Report {
  const served = ({ peer, epoch }: Span) =>
    peer !== undefined && epoch !== main.from.epoch && epoch !== main.to!.epoch &&
    reports.some(({ node, to }) => node === peer && to?.node === peer && to.epoch === epoch);
  const index = main.spans.findLastIndex(served);
  if (index < 0) return main;
  const [owned, ...rest] = main.spans.slice(index) as [Span, ...Span[]];
  const from = { node: owned.peer!, epoch: owned.epoch! };
  return { ...main, from, spans: [{ ...owned, kind: "stop", ms: 0 }, ...rest] };
}

function joined(main: Report, reports: readonly Report[]): Outage {
  const unreported = new Set(main.node === main.to!.node ? [] : [main.to!.node]);
  const located = main.spans.flatMap((span): Located[] => {
    const { peer, epoch = 0 } = span;
    if (peer === undefined) return [{ ...span, node: main.node }];
    const seen = main.spans.filter((each) => each.peer === peer && each.epoch === epoch);
    if (span !== seen[0] || span.failed && sum(seen) === 0) return [];
    const own = spansAsOwner(reports, { node: peer, epoch });
    if (own.length > 0) return reconciled(own, seen, main.node);
    unreported.add(peer);
    return seen.filter(({ ms }) => ms > 0)
      .map(({ kind, ms }) => ({ kind, ms, node: kind === "paused" ? main.node : peer }));
  });
  const spans = main.approximate ? withoutEarlyPause(located, main, reports) : located;
  return {
    group: main.event.group!,
    epoch: main.to!.epoch,
    from: main.from.node,
    to: main.to!.node,
    at: main.event.time,
    totalMs: sum(spans),
    phases: combined(spans).map(phaseOf),
    unreported: [...unreported],
    approximate: main.approximate === true,
  };
}

/**
 * A node that was paused when the outage began counts its whole pause. The former owner knows when it
 * stopped serving, so its time until the take shows how much of that pause preceded the outage.
 */
function withoutEarlyPause(spans: Located[], main: Report, reports: readonly Report[]): Located[] {
  const owner = reports.findLast(({ node, from, to }) =>
    node === main.from.node && from.epoch === main.from.epoch && to?.epoch === main.to!.epoch
  );
  const precedesTake = ({ epoch }: Span) => epoch !== main.to!.epoch;
  const early = spans.filter(precedesTake);
  const pause = early.find(({ kind, node }) => kind === "paused" && node === main.node);
  if (!owner || !pause || !isReliable(owner)) return spans;
  const ms = pause.ms - Math.max(0, sum(early) - sum(owner.spans.filter(precedesTake)));
  return spans.flatMap((span) => span !== pause ? [span] : ms > 0 ? [{ ...span, ms }] : []);
}

/** The spans that a node has measured in an epoch, during the outage in which that epoch ended. */
function spansAsOwner(reports: readonly Report[], { node, epoch }: ServingNode): Located[] {
  const report = reports.findLast((each) =>
    each.node === node && each.from.epoch <= epoch && epoch < (each.to?.epoch ?? Infinity)
  );
  return (report?.spans ?? []).filter((span) => span.epoch === epoch && span.peer === undefined)
    .map((span) => ({ ...span, node }));
}

/** Fits the spans of an owner to the time for which `observer` has waited for it. */
function reconciled(own: readonly Located[], seen: readonly Span[], observer: string): Located[] {
  const { node } = own[0]!;
  const isLost = seen.some(({ failed }) => failed);
  let excess = sum(own) - sum(seen);
  if (excess < 0) {
    const paused = Math.min(-excess, sum(seen.filter(({ kind }) => kind === "paused")));
    const rest = { kind: isLost ? "lease" : "release", ms: -excess - paused, node };
    const late = [rest, { kind: "paused", ms: paused, node: observer }];
    return [...own, ...late.filter(({ ms }) => ms > 0)];
  }
  // The outage does not include what an owner did after it had lost the group, or the time that it
  // needed to learn that its release had succeeded.
  const lastStop = isLost ? -1 : own.findLastIndex(({ kind }) => kind === "stop");
  // An observer that has missed the beginning of the stop cannot tell how long the release took.
  const sawAll = sum(own.slice(0, lastStop + 1)) <= sum(seen);
  return own.toReversed().flatMap((span, fromEnd) => {
    if (own.length - 1 - fromEnd <= lastStop || excess === 0) return [span];
    if (!sawAll && span.kind !== "paused") return [span];
    const cut = Math.min(excess, span.ms);
    excess -= cut;
    return cut === span.ms ? [] : [{ ...span, ms: span.ms - cut }];
  }).reverse();
}

/** Adds up equal neighbours, and the many short periods that each agent needs between its steps. */
function combined(spans: readonly Located[]): Located[] {
  const result: Located[] = [];
  for (const span of spans) {
    const index = result.findLastIndex(({ kind, node, subject }) =>
      kind === span.kind && node === span.node && subject === span.subject
    );
    const joins = index >= 0 && (span.kind === "agent" || index === result.length - 1);
    if (joins) result[index] = { ...span, ms: span.ms + result[index]!.ms };
    else result.push(span);
  }
  return result;
}

function sum(spans: readonly Span[]): number {
  return spans.reduce((total, { ms }) => total + ms, 0);
}
