/** The message that agents exchange, and the limits that keep it within its fragments. */
import { Buffer } from "node:buffer";
import { type TimedEvent, timedEvent } from "../../status/timeline/node_log.ts";
import { integer } from "../../status/timeline/stored_copies.ts";
import { type NodeReport, nodeReport } from "../../status/web/node_report.ts";
import { FRAGMENT_BYTES, MAX_FRAGMENTS } from "../../wire/exchange.ts";
import { count, flag, list, object, optional, ShapeError, text } from "../../wire/shape.ts";

/** The bytes that the events of one message may take, and the bytes that its report may take. */
const ROOM = (MAX_FRAGMENTS * FRAGMENT_BYTES - 512) / 2;

/** The time is included because ids are used again if a power failure loses the end of a log. */
const position = object({ id: count, time: text(0, 64) }, "drop");

const message = object({
  /** The sender's steady clock, and how far its wall clock is ahead of that. */
  sent: count,
  step: integer,
  /** `sent` of the newest message from the recipient, and how long ago that message arrived. */
  echo: optional(object({ sent: count, held: count }, "drop")),
  /**
   * The position of the newest event that the sender has received from the recipient. It is absent
   * if the sender does not want events yet.
   */
  have: optional(position),
  /** Events of the sender that follow the position `after`. */
  batch: optional(object({ after: position, events: list(timedEvent) }, "drop")),
  /** Whether the recipient has all events of the sender once it has processed this message. */
  complete: flag,
  report: optional(nodeReport),
}, "drop");

/** One message. */
export type ExchangeMessage = ReturnType<typeof message>;
/** Identifies an event. The id 0 is the position before the first event. */
export type Position = ReturnType<typeof position>;

/** Returns null if the bytes are not a valid message. */
export function parseMessage(bytes: Uint8Array): ExchangeMessage | null {
  try {
    return message(JSON.parse(new TextDecoder().decode(bytes)), "message");
  } catch (error) {
    if (error instanceof SyntaxError || error instanceof ShapeError) return null;
    throw error;
  }
}

/** As many of the first events as fit into a message, and the number of events that were used. */
export function fitEvents(
  events: readonly TimedEvent[],
): { readonly fitting: TimedEvent[]; readonly used: number } {
  const fitting: TimedEvent[] = [];
  let [room, used] = [ROOM, 0];
  for (const event of events) {
    const short = shortened(event);
    room -= short === null ? 0 : sizeOf(short) + 1;
    if (room < 0) break;
    if (short !== null) fitting.push(short);
    used++;
  }
  return { fitting, used };
}

/** Omits the last groups and then the last volumes until the report fits into a message. */
export function fitReport(report: NodeReport): NodeReport {
  let room = ROOM - sizeOf({ ...report, volumes: [], groups: [] });
  const fits = (item: unknown) => (room -= sizeOf(item) + 1) >= 0;
  return { ...report, volumes: report.volumes.filter(fits), groups: report.groups.filter(fits) };
}

/** Returns null for an entry of a damaged log, which would make the recipient refuse the batch. */
function shortened(event: TimedEvent): TimedEvent | null {
  let at: number, entry: TimedEvent["entry"];
  try {
    ({ at, entry } = timedEvent(event, "event"));
  } catch (error) {
    if (error instanceof ShapeError) return null;
    throw error;
  }
  const whole = entry.text;
  const { timing, ...untimed } = entry;
  if (timing && sizeOf({ at, entry }) >= ROOM) entry = untimed;
  if (sizeOf({ at, entry }) >= ROOM) entry = { ...entry, known: {} };
  for (let length = ROOM; sizeOf({ at, entry }) >= ROOM; length = Math.floor(length * 0.8)) {
    if (length === 0) return null;
    entry = { ...entry, text: `${whole.slice(0, length).toWellFormed()} [truncated]` };
  }
  return { at, entry };
}

function sizeOf(value: unknown): number {
  return Buffer.byteLength(JSON.stringify(value));
}
