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

/** Formats a time as `12:00:07` in the node's time zone, which its log also uses. */
export function clockText(at: Date): string {
  return [at.getHours(), at.getMinutes(), at.getSeconds()].map(two).join(":");
}

/** The time of day, preceded by the date unless that is today. */
export function momentText(at: Date, now: number): string {
  if (at.toDateString() === new Date(now).toDateString()) return clockText(at);
  return `${at.getFullYear()}-${two(at.getMonth() + 1)}-${two(at.getDate())} ${clockText(at)}`;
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

function two(value: number): string {
  return String(value).padStart(2, "0");
}
