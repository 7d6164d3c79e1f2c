/** Keeps the recent lines of the event log that the alert command receives with a message. */
import type { LogEvent } from "../../protocol/messages.ts";
import { eventText } from "../../status/event_text.ts";
import { formatLine } from "../../status/logging.ts";

/** The number of lines that are kept. */
const MAX_LINES = 200;
/** Lines from this long before a message still belong to it, in milliseconds. */
const BEFORE = 120_000;
/** Informational events that show where a group runs or that a problem has ended. */
const RECOVERY_RULES: ReadonlySet<string> = new Set(["running", "peer-alive", "resync-done"]);
/**
 * Warnings that are omitted: they are transient, can be caused by any host on the network, or
 * concern the alert itself.
 */
const IGNORED_RULES: ReadonlySet<string> = new Set(["peer-late", "status-refused", "alert-failed"]);

/** The warnings, errors and recoveries that no alert of this node has included yet. */
export class RecentEvents {
  readonly #node: string;
  #lines: { readonly at: number; readonly text: string }[] = [];

  constructor(node: string) {
    this.#node = node;
  }

  /** Keeps an entry of the event log if it is relevant to alerts. */
  add(note: LogEvent, now: number): void {
    const { level, rule, node = this.#node } = note;
    const isTrouble = level === "warning" || level === "error";
    if (IGNORED_RULES.has(rule) || !isTrouble && !RECOVERY_RULES.has(rule)) return;
    const text = formatLine({ time: new Date(), level, node, rule }, eventText(note));
    if (this.#lines.push({ at: now, text }) > MAX_LINES) this.#lines.shift();
  }

  /** Returns the lines for a message that was written at `written`. */
  around(written: number): string[] {
    return this.#lines.filter(({ at }) => at >= written - BEFORE).map(({ text }) => text);
  }

  /** Forgets the lines up to a time, because they have been sent. */
  sentUpTo(time: number): void {
    this.#lines = this.#lines.filter(({ at }) => at > time);
  }
}
