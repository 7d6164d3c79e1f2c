/**
 * Limits the rate of events that unauthenticated clients can cause. A client that can reach an
 * export may be refused a thousand times per second, which would push the cluster's decisions out
 * of the size-limited event log.
 *
 * @module
 */
import type { LogEvent } from "../protocol/messages.ts";

/** The events that any client can cause by connecting to a port. */
const RULES = ["export-accept", "export-refused", "tls-credentials", "tls-handshake"];
/** The maximum number of events per rule that are stored in each time window. */
const MAX_EVENTS = 10;
const WINDOW_MS = 60_000;

/** Limits how many events about unauthenticated clients reach the event log. */
export class EventRateLimiter {
  readonly #kept = new Map<string, { since: number; count: number }>();

  /** Returns the event, demoted to the debug level if its rule has exceeded the limit. */
  limit(note: LogEvent, now: number): LogEvent {
    if (!RULES.includes(note.rule)) return note;
    let kept = this.#kept.get(note.rule);
    if (kept === undefined || now - kept.since >= WINDOW_MS) {
      kept = { since: now, count: 0 };
      this.#kept.set(note.rule, kept);
    }
    kept.count++;
    if (kept.count > MAX_EVENTS) return { ...note, level: "debug" };
    const last = kept.count === MAX_EVENTS
      ? " (further events of this kind are suppressed for up to a minute)"
      : "";
    return { ...note, text: note.text + last };
  }
}
