/**
 * Limits the rate of events that unauthenticated clients can cause. A client that can reach an
 * export may be refused a thousand times per second, which would push the cluster's decisions out
 * of the size-limited event log.
 *
 * @module
 */
import type { Note } from "../protocol/messages.ts";

/** Rules of notes that anybody can cause who reaches a port. */
const RULES = ["export-accept", "export-refused", "tls-credentials", "tls-handshake"];
/** So many of one rule are kept in each span of time. */
const MOST = 10;
/** Milliseconds. */
const SPAN = 60_000;

/** Lets few of the notes about strangers into the journal. */
export class Strangers {
  readonly #kept = new Map<string, { since: number; count: number }>();

  /** The note as it is, or, when there were too many of its rule lately, only for the log. */
  judge(note: Note, now: number): Note {
    if (!RULES.includes(note.rule)) return note;
    let kept = this.#kept.get(note.rule);
    if (kept === undefined || now - kept.since >= SPAN) {
      kept = { since: now, count: 0 };
      this.#kept.set(note.rule, kept);
    }
    kept.count++;
    if (kept.count > MOST) return { ...note, level: "debug" };
    const last = kept.count === MOST
      ? " (further events of this kind are suppressed for up to a minute)"
      : "";
    return { ...note, text: note.text + last };
  }
}
