/** Writes TOML values. */

import { formatDuration } from "../../config/syntax/units.ts";

/** Keys with values that are already TOML. */
export type Settings = readonly (readonly [string, string])[];

/** A string. */
export function tomlText(text: string): string {
  // This is the only control character that JSON does not escape.
  return JSON.stringify(text).replaceAll("\x7f", "\\u007F");
}

/** A duration that is given in milliseconds. */
export function tomlDuration(milliseconds: number): string {
  return tomlText(formatDuration(milliseconds));
}

/** An array of strings. */
export function tomlArray(texts: readonly string[]): string {
  return `[${texts.map(tomlText).join(", ")}]`;
}

/** An inline table. */
export function tomlTable(entries: Settings): string {
  return `{ ${entries.map(([key, value]) => `${tomlKey(key)} = ${value}`).join(", ")} }`;
}

/** A key, in quotes if it needs them. */
export function tomlKey(key: string): string {
  return /^[A-Za-z0-9_-]+$/.test(key) ? key : tomlText(key);
}

/** A setting with a string value, or no setting if the value is missing or empty. */
export function optionalText(key: string, value: string | undefined): Settings {
  return value ? [[key, tomlText(value)]] : [];
}
