/** Reads the numbers, durations and truth values of the old formats. */

import { MAX_DURATION } from "../../config/syntax/units.ts";
import type { Item } from "./item.ts";

const MILLISECONDS = new Map([
  [["us", "usec"], 0.001],
  [["ms", "msec"], 1],
  [["", "s", "sec"], 1000],
  [["m", "min"], 60_000],
  [["h", "hr"], 3_600_000],
].flatMap(([units, factor]) => (units as string[]).map((unit) => [unit, factor as number])));

/** Translates a duration such as `30`, `250ms`, `1min` or `PT1M` into milliseconds. */
export function takeDuration(item: Item): number {
  const text = item.takeValue().trim();
  const [, number, unit = ""] = /^(\d+(?:\.\d*)?|\.\d+) ?([a-z]*)$/i.exec(text) ?? [];
  const [iso, days = 0, hours = 0, minutes = 0, seconds = 0] =
    // Pacemaker does not require the T before hours and seconds. Without it, M means months.
    /^P(?=.)(?:(\d+)D)?T?(?:(\d+)H)?(?:(?<=[TH])(\d+)M)?(?:(\d+)S)?$/.exec(text) ?? [];
  const value = iso === undefined
    ? Number(number) * (MILLISECONDS.get(unit.toLowerCase()) ?? NaN)
    : (((+days * 24 + +hours) * 60 + +minutes) * 60 + +seconds) * 1000;
  if (Number.isNaN(value)) refuseValue(item, "a duration");
  if (value > MAX_DURATION) item.differs("the longest duration is 24 days");
  return Math.min(Math.round(value), 24 * 86_400_000);
}

/** Translates a whole number. */
export function takeInteger(item: Item): number {
  const text = item.takeValue();
  return /^[+-]?\d{1,15}$/.test(text) ? Number(text) : refuseValue(item, "a whole number");
}

/** The truth value of a word, or undefined if it is none. */
export function truthOf(word: string | undefined): boolean | undefined {
  if (/^(on|y|yes|true|1)$/i.test(word ?? "")) return true;
  return /^(off|n|no|false|0)$/i.test(word ?? "") ? false : undefined;
}

/** Translates a truth value. */
export function takeTruth(item: Item): boolean {
  return truthOf(item.takeValue()) ?? refuseValue(item, '"yes" or "no"');
}

/** Throws the error for a value of the wrong type. */
export function refuseValue(item: Item, expected: string): never {
  const found = JSON.stringify(item.args.join(" ").slice(0, 60));
  item.refuse(`${item.name} must be ${expected}, but it is ${found}`);
}
