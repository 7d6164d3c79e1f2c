/** Small elements and formats that several sections of the dashboard use. */
import { formatDuration } from "../../../base/format.ts";
import { type Child, type Element, element } from "../tree.ts";
import type { Tone } from "./model.ts";

const DAY = 86_400_000;

/** A titled section. Its id places it in the layout. */
export function section(id: string, title: string, ...content: readonly Child[]): Element {
  return element("section", { id, class: "panel" }, element("h2", {}, title), ...content);
}

/** A state, in a coloured label. */
export function badge(text: string, tone: Tone): Element {
  return element("b", { class: `badge ${tone}` }, text);
}

/** A line of secondary text. */
export function quiet(...content: readonly Child[]): Element {
  return element("p", { class: "quiet" }, ...content);
}

/**
 * Formats a time as `12:00:07 UTC`. The texts of problems and events contain times in UTC, so any
 * other zone would put two zones on one page.
 */
export function clockText(at: Date, isPrecise = false): string {
  return `${at.toISOString().slice(11, isPrecise ? 23 : 19)} UTC`;
}

/** The time of day, preceded by the date unless that is today. */
export function momentText(at: Date, now: number): string {
  const day = at.toISOString().slice(0, 10);
  return new Date(now).toISOString().startsWith(day) ? clockText(at) : `${day} ${clockText(at)}`;
}

/** A `time` element. */
export function time(at: string, text: string): Element {
  return element("time", { datetime: at }, text);
}

/** How long ago something happened, such as `3 min ago`. */
export function ago(at: string, now: number): string {
  return `${spanText(now - Date.parse(at))} ago`;
}

/** A duration, rounded so that it does not change every second. */
export function spanText(milliseconds: number): string {
  const minutes = Math.floor(milliseconds / 60_000);
  if (minutes < 1) return formatDuration(Math.max(0, milliseconds));
  if (minutes < 60) return `${minutes} min`;
  if (milliseconds < 2 * DAY) return formatDuration(minutes * 60_000);
  return `${Math.floor(milliseconds / DAY)} days`;
}
