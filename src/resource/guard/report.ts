/** Describes for the event log what a guard did. */

import type { LogEvent } from "../../protocol/messages.ts";
import type { Life } from "./life.ts";
import { boottimeMs } from "../../os/clock.ts";
import { CAUSE, type Cell } from "./cell.ts";

/** A log event without its `node` and `group` fields. */
export type GuardNote = Pick<LogEvent, "level" | "rule" | "text" | "known">;

/**
 * Returns the event for a guard that has fired, or null if it found nothing to kill while the agent
 * was alive.
 */
export function reportOf(group: string, cell: Cell, stopping = false): GuardNote | null {
  const [cause, processes] = [cell.get("cause"), cell.get("killed")];
  if (cell.get("done") === 0 || (cause !== CAUSE.agentDied && processes === 0)) return null;
  const why = cause === CAUSE.agentDied
    ? "the agent was not running when the lease expired"
    : cause === CAUSE.ordered
    ? "the group had to be stopped by force, or its stop left processes behind"
    : stopping
    ? "the group had to stop while it was frozen without a lease"
    : "the lease had expired and the agent was unresponsive";
  const timeOf = (word: "frozenAt" | "firedAt") =>
    new Date(Date.now() - boottimeMs() + cell.get(word)).toISOString();
  const units = cell.entries("unit").map((unit) => `, ${unit}`).join("");
  const what = `${processes} ${processes === 1 ? "process" : "processes"}${units}`;
  return {
    level: "warning",
    rule: "guard-ended",
    text: `The guard killed ${group} (${what}) at ${timeOf("firedAt")} because ${why}`,
    known: { processes, ranUntil: timeOf("frozenAt") },
  };
}

/** The warning for a unit that does not fit in the cell. */
export function noRoomFor(group: string, unit: string): GuardNote {
  const text = `${group} has too many units for its guard, so ${unit} and later resources may ` +
    "keep running without a lease. Split the group";
  return { level: "warning", rule: "guard-limited", text, known: {} };
}

/** Reports whether the guard has frozen or thawed the group since the last call. */
export function takeFreezes(group: string, life: Life): GuardNote[] {
  const { cell } = life;
  const notes: GuardNote[] = [];
  const freezes = cell.get("freezes");
  if (freezes > life.freezes && cell.entries("mark").length + cell.entries("unit").length > 0) {
    life.frozen = true;
    const text = `The guard froze the programs of ${group} because its lease expired`;
    notes.push({ level: "warning", rule: "guard-froze", text, known: {} });
  }
  life.freezes = freezes;
  if (life.frozen && cell.get("frozenAt") === 0) {
    life.frozen = false;
    const text = `The programs of ${group} have resumed`;
    notes.push({ level: "info", rule: "guard-thawed", text, known: {} });
  }
  return notes;
}
