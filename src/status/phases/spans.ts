/** Turns the moments that an agent has noted during an outage into durations. */
import type { Span } from "../../protocol/outage_timing.ts";
import type { Label } from "./waits.ts";

/** An event must fit into one message to the other nodes. This is the share of its spans. */
const MAX_LENGTH = 2600;

/** `label` applies from the time `at` until the next mark of the same list. */
export interface Mark {
  readonly at: number;
  label: Label | null;
}

/** Three lists of marks. A pause overrides work on a resource, which overrides a wait. */
export type Marks = Readonly<Record<"waits" | "work" | "pauses", readonly Mark[]>>;

/** Whether two labels describe the same span. */
export function isSame(one: Partial<Span> | null | undefined, other: Label | null): boolean {
  return one?.kind === other?.kind && one?.subject === other?.subject &&
    one?.epoch === other?.epoch && one?.peer === other?.peer;
}

/** Divides the time from `start` to `end` into spans. */
export function spansOf(marks: Marks, start: number, end: number): Span[] {
  const inner = Object.values(marks).flat().map(({ at }) => at)
    .filter((at) => at > start && at < end);
  const times = [start, ...new Set(inner.sort((a, b) => a - b)), end];
  const spans: Span[] = [];
  for (const [index, at] of times.slice(0, -1).entries()) {
    const label = labelAt(marks, at);
    // The limits are rounded instead of the durations, so that the durations add up to the total.
    const ms = Math.round(times[index + 1]! - start) - Math.round(at - start);
    if (ms === 0 && label.kind !== "start" && label.kind !== "stop") continue;
    spans.push({ ...label, ms: ms + (isSame(spans.at(-1), label) ? spans.pop()!.ms : 0) });
  }
  return condensed(spans);
}

function labelAt({ waits, work, pauses }: Marks, time: number): Label {
  const current = (marks: readonly Mark[]) => marks.findLast(({ at }) => at <= time)?.label;
  const { subject, ...wait }: Label = current(waits) ?? { kind: "other" };
  if (current(pauses)) return { ...wait, kind: "paused" };
  // The retry of an earlier stop on a node that does not own the group delays nothing.
  const isOwner = wait.epoch !== undefined && wait.peer === undefined;
  return { ...wait, ...(subject !== undefined && { subject }), ...(isOwner && current(work)) };
}

/** Combines the shortest spans of each epoch until the list is short enough. */
function condensed(spans: Span[]): Span[] {
  const lengthOf = (value: unknown) => JSON.stringify(value).length;
  let excess = lengthOf(spans) - MAX_LENGTH;
  for (const span of spans.toSorted((a, b) => a.ms - b.ms)) {
    if (excess <= 0) break;
    if (span.peer !== undefined || span.kind === "other") continue;
    const { ms, epoch } = span;
    const index = spans.findIndex((each) => each.kind === "other" && each.epoch === epoch);
    const before = spans[index];
    const sum = { kind: "other", ms: ms + (before?.ms ?? 0), ...(epoch && { epoch }) };
    if (before) spans[index] = sum;
    spans.splice(spans.indexOf(span), 1, ...(before ? [] : [sum]));
    excess += lengthOf(sum) - lengthOf(span) - (before ? lengthOf(before) : 0);
  }
  return spans;
}
