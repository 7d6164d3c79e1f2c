/**
 * Reads typed fields from TOML tables and collects all problems: missing keys, wrong types and
 * unknown keys. A reader returns undefined after it has recorded an error, so that its caller can
 * continue to validate the remaining fields.
 *
 * @module
 */

import type { Place, Problems } from "./problem.ts";
import { didYouMean } from "./suggest.ts";
import type { TomlTable, TomlValue } from "./toml.ts";
import { formatDuration, type Parsed, parseDuration, parseRate, parseSize } from "./units.ts";

/** Converts a TOML value to a `T`, or records an error and returns undefined. */
export type Reader<T> = (value: TomlValue, problems: Problems) => T | undefined;

/** A parsed value with its position, so that later checks can report errors about it. */
export interface Field<T> {
  readonly value: T;
  readonly at: Place;
}

/** Reads the keys of one table. Instances are created by {@link readTable}. */
export class TableReader {
  readonly #table: TomlTable;
  readonly #problems: Problems;
  readonly #known = new Set<string>();

  constructor(table: TomlTable, problems: Problems) {
    this.#table = table;
    this.#problems = problems;
  }

  /** Reads a required key. If it is missing, the error suggests `add KEY = EXAMPLE`. */
  required<T>(key: string, reader: Reader<T>, example: string): Field<T> | undefined {
    if (!this.#table.entries.has(key)) {
      const at = { ...this.#table.at, key: pathTo(this.#table, key) };
      this.#problems.omission(at, `this key is missing; add ${key} = ${example}`);
    }
    return this.optional(key, reader);
  }

  /** Reads an optional key. Returns undefined if it is absent or invalid. */
  optional<T>(key: string, reader: Reader<T>): Field<T> | undefined {
    this.#known.add(key);
    const entry = this.#table.entries.get(key);
    if (entry === undefined) return undefined;
    const value = reader(entry.value, this.#problems);
    return value === undefined ? undefined : { value, at: entry.value.at };
  }

  /** Whether the table contains a key. */
  has(key: string): boolean {
    return this.#table.entries.has(key);
  }

  /** Reads a required subtable. */
  section(key: string): TomlTable | undefined {
    if (!this.#table.entries.has(key)) {
      const at = { ...this.#table.at, key: pathTo(this.#table, key) };
      this.#problems.omission(at, `this table is missing; add [${at.key}]`);
    }
    return this.optional(key, table)?.value;
  }

  /** Rejects a key that users are likely to try, with a more helpful message than "unknown key". */
  refused(key: string, why: string): void {
    const entry = this.#table.entries.get(key);
    if (entry === undefined) return;
    this.#known.add(key);
    this.#problems.error(entry.at, why);
  }

  /** Reports all keys that have not been read as unknown. */
  finish(): void {
    for (const [key, entry] of this.#table.entries) {
      if (this.#known.has(key)) continue;
      const known = [...this.#known];
      const hint = didYouMean(key, known) || `; the valid keys are ${known.join(", ")}`;
      this.#problems.error(entry.at, `unknown key${hint}`);
    }
  }
}

/** Reads a table with a fixed set of keys. Any key that `body` does not read is an error. */
export function readTable<T>(
  table: TomlTable,
  problems: Problems,
  body: (reader: TableReader) => T,
): T {
  const reader = new TableReader(table, problems);
  const result = body(reader);
  reader.finish();
  return result;
}

/** Reads a string. NUL is rejected, because paths and process arguments cannot contain it. */
export const text: Reader<string> = (value, problems) => {
  if (value.kind !== "string") return wrongType(value, "a string in quotes", problems);
  if (!value.value.includes("\0")) return value.value;
  return fail(value, "the string contains a NUL character; remove it", problems);
};

export const boolean: Reader<boolean> = (value, problems) =>
  value.kind === "boolean" ? value.value : wrongType(value, "true or false", problems);

export const table: Reader<TomlTable> = (value, problems) =>
  value.kind === "table" ? value : wrongType(value, "a table", problems);

/** Reads an integer between `minimum` and `maximum`, inclusive. */
export function integer(minimum: number, maximum: number): Reader<number> {
  return (value, problems) => {
    if (value.kind !== "integer") return wrongType(value, "a whole number", problems);
    const number = value.value;
    if (number >= minimum && number <= maximum) return number;
    return fail(value, `${number} is not between ${minimum} and ${maximum}`, problems);
  };
}

/**
 * Reads one of `words`. `later` has specific error messages for values that are recognized but not
 * supported.
 */
export function choice<const T extends string>(
  words: readonly T[],
  later: Readonly<Record<string, string>> = {},
): Reader<T> {
  return (value, problems) => {
    const word = text(value, problems);
    if (word === undefined) return undefined;
    const found = words.find((candidate) => candidate === word);
    if (found !== undefined) return found;
    const why = Object.hasOwn(later, word) ? later[word] : undefined;
    if (why !== undefined) return fail(value, why, problems);
    const list = words.map((candidate) => JSON.stringify(candidate)).join(" or ");
    return fail(value, `${JSON.stringify(word)} is not a valid value; write ${list}`, problems);
  };
}

/** Reads a duration of at least `minimum`, and returns it in milliseconds. */
export function duration(minimum = 1): Reader<number> {
  return (value, problems) => {
    const milliseconds = withUnit(value, parseDuration, `"200ms"`, problems);
    if (milliseconds === undefined || milliseconds >= minimum) return milliseconds;
    const shortest = formatDuration(minimum);
    return fail(
      value,
      `${formatDuration(milliseconds)} is too short; the minimum is ${shortest}`,
      problems,
    );
  };
}

/** Reads a size such as `"20GiB"`, and returns it in bytes. */
export const size: Reader<number> = (value, problems) =>
  withUnit(value, parseSize, `"20GiB"`, problems);

/** Reads a rate such as `"20MiB/s"` or `"20MiB"`, and returns it in bytes per second. */
export const rate: Reader<number> = (value, problems) =>
  withUnit(value, parseRate, `"20MiB/s"`, problems);

/** An absolute path, returned without doubled or trailing slashes and without `.` components. */
export const absolutePath: Reader<string> = (value, problems) => {
  const path = text(value, problems);
  if (path === undefined) return undefined;
  const why = whyNotAbsolute(path);
  return why === undefined ? normalPath(path) : fail(value, why, problems);
};

/** Returns an error message if a path is relative, or contains `..` or a control character. */
export function whyNotAbsolute(path: string): string | undefined {
  if (!path.startsWith("/")) {
    return `${JSON.stringify(path)} is not an absolute path; start it with /`;
  }
  // deno-lint-ignore no-control-regex
  if (/[\x00-\x1f\x7f]/.test(path)) return "the path contains a control character; remove it";
  if (path.split("/").includes("..")) {
    return `${JSON.stringify(path)} contains ".."; write the path without it`;
  }
  return undefined;
}

/** The path without doubled or trailing slashes and `.` components. */
export function normalPath(path: string): string {
  return "/" + path.split("/").filter((part) => part !== "" && part !== ".").join("/");
}

/**
 * Reads an array of at least `minimum` items with `item`. Invalid items are reported and omitted.
 */
export function array<T>(item: Reader<T>, minimum: number, what: string): Reader<readonly T[]> {
  return (value, problems) => {
    if (value.kind !== "array") return wrongType(value, `an array of ${what}`, problems);
    if (value.items.length < minimum) {
      problems.omission(value.at, `the array of ${what} is empty; list at least ${minimum}`);
      return undefined;
    }
    return value.items
      .map((element) => item(element, problems))
      .filter((element) => element !== undefined);
  };
}

/** Wraps a reader so that it also returns the position of the value. */
export function placed<T>(reader: Reader<T>): Reader<Field<T>> {
  return (value, problems) => {
    const result = reader(value, problems);
    return result === undefined ? undefined : { value: result, at: value.at };
  };
}

/** Records an error at a value. */
export function fail(value: TomlValue, message: string, problems: Problems): undefined {
  problems.error(value.at, message);
  return undefined;
}

/** Returns the full dotted path of a key in the table `parent`. */
export function pathTo(parent: TomlTable, key: string): string {
  return parent.at.key === "" ? key : `${parent.at.key}.${key}`;
}

function wrongType(value: TomlValue, expected: string, problems: Problems): undefined {
  const article = /^[aio]/.test(value.kind) ? "an" : "a";
  return fail(value, `this is ${article} ${value.kind}; write ${expected}`, problems);
}

function withUnit(
  value: TomlValue,
  parse: (text: string) => Parsed,
  example: string,
  problems: Problems,
): number | undefined {
  if (value.kind !== "string" && value.kind !== "integer" && value.kind !== "float") {
    return wrongType(value, `a string such as ${example}`, problems);
  }
  const parsed = parse(String(value.value));
  return "error" in parsed ? fail(value, parsed.error, problems) : parsed.value;
}
