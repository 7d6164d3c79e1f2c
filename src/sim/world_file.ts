/**
 * Stores a world and its faults as JSON lines: the options first, then one fault per line. Such a
 * file can be replayed even after the meaning of seeds has changed.
 */

import { FAULT_NAMES, type TimedFault } from "./faults/faults.ts";
import { DEFAULT_OPTIONS, type Options } from "./ground/options.ts";

/** The content of a world file. */
export interface SavedWorld {
  /** A description of the violation that the world showed when it was saved. */
  readonly found?: string;
  readonly options: Options;
  readonly faults: readonly TimedFault[];
}

/** A world file is invalid. The message gives the file and the line. */
export class WorldFileError extends Error {
  override readonly name = "WorldFileError";
}

/** Serializes a world as JSON lines, without newlines. */
export function worldLines({ found, options, faults }: SavedWorld): string[] {
  return [JSON.stringify({ found, options }), ...faults.map((fault) => JSON.stringify(fault))];
}

/**
 * Parses a world file, or throws a {@linkcode WorldFileError}. Missing options get their defaults.
 *
 * @param file the file's name, for error messages
 */
export function parseWorld(text: string, file: string): SavedWorld {
  let options: Options | undefined;
  let found: unknown;
  const faults: TimedFault[] = [];
  text.split("\n").forEach((line, index) => {
    if (line.trim() === "") return;
    const where = `${file}:${index + 1}`;
    const value = parseLine(line, where);
    if (options === undefined) {
      options = readOptions(value["options"], where);
      found = value["found"];
      return;
    }
    const { at, fault } = value;
    if (typeof at !== "number" || !FAULT_NAMES.has(fault as string)) {
      throw new WorldFileError(
        `${where}: this line is not a fault. Each line must have the form {"at": MILLISECONDS, ` +
          `"fault": NAME, …}, where NAME is one of ${[...FAULT_NAMES].join(", ")}`,
      );
    }
    faults.push(value as unknown as TimedFault);
  });
  if (options === undefined) {
    throw new WorldFileError(`${file}: the file is empty. Create one with --seed N --save FILE`);
  }
  return { ...(typeof found === "string" && { found }), options, faults };
}

function parseLine(line: string, where: string): Record<string, unknown> {
  try {
    const value: unknown = JSON.parse(line);
    if (typeof value === "object" && value !== null) return value as Record<string, unknown>;
  } catch {
    // The error below covers this case too.
  }
  throw new WorldFileError(
    `${where}: this line is not a JSON object. Create a valid file with --seed N --save FILE`,
  );
}

function readOptions(value: unknown, where: string): Options {
  if (typeof value !== "object" || value === null) {
    throw new WorldFileError(
      `${where}: the first line must be {"options": …}, as written by --save`,
    );
  }
  const given = value as Partial<Options>;
  for (const [key, known] of Object.entries(DEFAULT_OPTIONS)) {
    const each = given[key as keyof Options];
    if (each === undefined || typeof each === typeof known) continue;
    throw new WorldFileError(
      `${where}: ${key} must be a ${typeof known}, not ${JSON.stringify(each)}`,
    );
  }
  return {
    ...DEFAULT_OPTIONS,
    ...given,
    weights: { ...DEFAULT_OPTIONS.weights, ...given.weights },
  };
}
