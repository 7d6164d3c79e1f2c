/** Writes TOML values. */

import { tomlKey, tomlString } from "../../base/quote.ts";
import { formatDuration } from "../../config/syntax/units.ts";

/** Keys with values that are already TOML. */
export type Settings = readonly (readonly [string, string])[];

/** A duration that is given in milliseconds. */
export function tomlDuration(milliseconds: number): string {
  return tomlString(formatDuration(milliseconds));
}

/** An inline table. */
export function tomlTable(entries: Settings): string {
  return `{ ${entries.map(([key, value]) => `${tomlKey(key)} = ${value}`).join(", ")} }`;
}

/** A setting with a string value, or no setting if the value is missing or empty. */
export function optionalText(key: string, value: string | undefined): Settings {
  return value ? [[key, tomlString(value)]] : [];
}
