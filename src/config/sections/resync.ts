/**
 * Reads the resync, verify and split-brain settings of `[volumes.NAME]`.
 *
 * @module
 */

import type { Problems } from "../syntax/problem.ts";
import { choice, duration, fail, integer, rate, type Reader, readTable } from "../syntax/schema.ts";
import type { TomlTable } from "../syntax/toml.ts";
import type { ResyncSettings, SplitBrainPolicy, VerifySettings } from "../types.ts";
import { formatSize } from "../syntax/units.ts";

/**
 * The lowest allowed rate limit in bytes per second. Below it, a resync of a large disk takes days.
 */
const MIN_RATE = 1024 * 1024;

/** The resync settings of a volume that specifies none. */
export const DEFAULT_RESYNC: ResyncSettings = {
  floor: 0.1,
  rateMax: null,
  latencyFactor: 2,
  stall: 10_000,
};

/** The valid values of `after_split_brain`. */
export const SPLIT_BRAIN_POLICIES: readonly SplitBrainPolicy[] = [
  "disconnect",
  "discard-zero-changes",
  "discard-younger-primary",
  "discard-least-changes",
];

const DAY = 24 * 60 * 60 * 1000;
const INTERVALS = { never: null, daily: DAY, weekly: 7 * DAY, monthly: 30 * DAY } as const;

/** Reads the key `verify` as an interval in milliseconds, or null for "never". */
export const verifyInterval: Reader<number | null> = (value, problems) => {
  const word = choice(["never", "daily", "weekly", "monthly"])(value, problems);
  return word === undefined ? undefined : INTERVALS[word];
};

/** The value of the key `verify` that specifies this interval. */
function verifyWord(interval: unknown): string | undefined {
  return Object.entries(INTERVALS).find(([, each]) => each === interval)?.[0];
}

/** Describes the keys `verify` and `verify_repair` of a volume, or `verify` of a copy. */
export function writtenVerify(value: unknown): unknown {
  if (!(value instanceof Object)) return verifyWord(value) ?? value;
  const { every, never, repair } = value as VerifySettings;
  const word = every === null && !never ? "monthly (default)" : verifyWord(every);
  return `${word}${repair ? ", with verify_repair" : ""}`;
}

/** Reads the `resync` table of a volume, and applies the defaults. */
export function readResync(section: TomlTable | undefined, problems: Problems): ResyncSettings {
  if (section === undefined) return DEFAULT_RESYNC;
  return readTable(section, problems, (reader) => {
    const floor = reader.optional("floor_percent", integer(1, 100));
    const rateMax = reader.optional("rate_max", bytesPerSecond);
    const latencyFactor = reader.optional("latency_factor", integer(1, 100));
    const stall = reader.optional("stall", duration(1000));
    return {
      floor: floor === undefined ? DEFAULT_RESYNC.floor : floor.value / 100,
      rateMax: rateMax?.value ?? null,
      latencyFactor: latencyFactor?.value ?? DEFAULT_RESYNC.latencyFactor,
      stall: stall?.value ?? DEFAULT_RESYNC.stall,
    };
  });
}

/** Reads a rate of a resync in bytes per second. */
export const bytesPerSecond: Reader<number> = (value, problems) => {
  const bytes = rate(value, problems);
  if (bytes === undefined || bytes >= MIN_RATE) return bytes;
  return fail(
    value,
    `${formatSize(bytes)} per second is too slow, because a resync would take days; the ` +
      `minimum is "${formatSize(MIN_RATE)}"`,
    problems,
  );
};
