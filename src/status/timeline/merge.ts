/** Merges the logs of all nodes, and describes what the result is missing. */
import { formatDuration, formatSeconds } from "../../base/format.ts";
import type { NodeLog } from "./node_log.ts";
import type { LogSource, MergedEvent, MergedLog, SourceState } from "./types.ts";

/** A smaller difference between two clocks is corrected but not reported, in milliseconds. */
const NOTABLE_OFFSET = 500;

/**
 * The events that arrived after `after`, oldest first.
 *
 * @param step what to add to a steady time to obtain the local wall-clock time
 */
export function mergeLogs(logs: readonly NodeLog[], step: number, after = -1): MergedEvent[] {
  return logs.flatMap(({ events }) => events.filter(({ arrival }) => arrival > after))
    .sort((one, other) => one.at - other.at)
    .map(({ at, entry }) => {
      if (Date.parse(entry.time) === at + step) return entry;
      return { ...entry, time: isoTime(at + step), loggedTime: entry.time };
    });
}

/** Describes how complete a log is. */
export function sourceOf(log: NodeLog, state: SourceState, step: number): LogSource {
  const { node, events, completeAt, clockOffset } = log;
  // Ids increase by one, so a larger increase shows that events are missing.
  const afterGap = events.findLast(({ entry }, index) =>
    entry.id > (events[index - 1]?.entry.id ?? 0) + 1
  );
  const until = Math.max(completeAt ?? -1, events.at(-1)?.at ?? -1);
  return {
    node,
    state,
    completeSince: afterGap === undefined ? null : isoTime(afterGap.at + step),
    completeUntil: until < 0 ? null : isoTime(until + step),
    clockOffsetMs: clockOffset,
  };
}

/** The node whose log contains the event. */
export function loggerOf({ by, node }: MergedEvent): string {
  return by ?? node;
}

/** When an event happened, in milliseconds since 1970. */
export function timeOf({ time }: MergedEvent): number {
  return Date.parse(time);
}

/**
 * One sentence for each node whose events are missing, and for each clock that differs.
 *
 * @param from the time of the oldest event that the reader is shown
 * @param formatTime formats a time for the reader
 */
export function caveatsOf(
  { node: self, sources }: Pick<MergedLog, "node" | "sources">,
  from: string | undefined,
  formatTime: (time: Date) => string,
): string[] {
  return sources.flatMap(({ node, state, completeSince, completeUntil, clockOffsetMs }) => {
    const caveats: string[] = [];
    if (state !== "current") {
      const what = completeUntil === null
        ? `The events of ${node} are missing`
        : `Events of ${node} after ${formatTime(new Date(completeUntil))} may be missing`;
      caveats.push(`${what}, because ${reasonFor(state, node, self)}.`);
    }
    if (completeSince !== null && from !== undefined && from < completeSince) {
      caveats.push(
        `Events of ${node} before ${formatTime(new Date(completeSince))} are incomplete. To see ` +
          `them, run "bascule events" on ${node}.`,
      );
    }
    if (clockOffsetMs !== null && Math.abs(clockOffsetMs) >= NOTABLE_OFFSET) {
      caveats.push(
        `The clock of ${node} is ${formatOffset(Math.abs(clockOffsetMs))} ` +
          `${clockOffsetMs > 0 ? "ahead of" : "behind"} the clock of ${self}. All times are ` +
          `shown on the clock of ${self}.`,
      );
    }
    return caveats;
  });
}

function reasonFor(state: Exclude<SourceState, "current">, node: string, self: string): string {
  switch (state) {
    case "behind":
      return `${self} is still receiving them`;
    case "unreachable":
      return `${self} has no contact with ${node}`;
    case "serial":
      return `${self} reaches ${node} only over a serial link`;
  }
}

function formatOffset(milliseconds: number): string {
  if (milliseconds < 10_000) return formatSeconds(milliseconds, 1);
  const days = Math.round(milliseconds / 86_400_000);
  return days > 2 ? `${days} days` : formatDuration(1000 * Math.round(milliseconds / 1000));
}

function isoTime(milliseconds: number): string {
  return new Date(milliseconds).toISOString();
}
