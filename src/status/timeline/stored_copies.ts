/**
 * The file in which an agent stores its copies of the other nodes' logs. The last events of a failed
 * node therefore remain available after the local agent has stopped or restarted.
 */
import { statePath } from "../../base/state_entries.ts";
import { readState } from "../../os/disk/read_state.ts";
import { count, list, name, object, orNull, type Shape } from "../../wire/shape.ts";
import { NodeLog, timedEvent } from "./node_log.ts";

/** The name of the file in the state directory. */
export const COPIES_FILE = "peer-events.json";

/** A whole number that may be negative. */
export const integer: Shape<number> = (value, path) =>
  typeof value === "number" && value < 0 ? -count(-value, path) : count(value, path);

const copies = list(object({
  node: name,
  completeAt: orNull(count),
  clockOffset: orNull(integer),
  events: list(timedEvent),
}, "drop"));

/** The content of the file. Its times are wall-clock times, that is, steady times plus `step`. */
export function copiesText(logs: readonly NodeLog[], step: number): string {
  const onWall = (at: number) => Math.max(0, at + step);
  return JSON.stringify(logs.map(({ node, completeAt, clockOffset, events }) => ({
    node,
    completeAt: completeAt === null ? null : onWall(completeAt),
    clockOffset,
    events: events.map(({ at, entry }) => ({ at: onWall(at), entry })),
  })));
}

/** The stored copies. A file that is missing, unreadable or damaged holds none. */
export function readCopies(directory: string, now: number): NodeLog[] {
  const logs = readState(statePath(directory, COPIES_FILE), copies) ?? [];
  return logs.map(({ node, events, ...stored }) => {
    const log = new NodeLog(node);
    log.restore(events, now);
    log.completeAt = stored.completeAt === null ? null : Math.min(stored.completeAt, now);
    log.clockOffset = stored.clockOffset;
    return log;
  });
}
