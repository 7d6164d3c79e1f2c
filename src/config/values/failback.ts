/** Reads the settings that determine when a group returns to a node. */
import type { Problems } from "../syntax/problem.ts";
import { type Reader, text } from "../syntax/schema.ts";
import { parseDuration } from "../syntax/units.ts";
import type { Failback } from "../types.ts";

/** The default of `failure_timeout`, in milliseconds. */
export const DEFAULT_FAILURE_TIMEOUT = 10 * 60_000;

/** Reads `failback`. */
export const failback: Reader<Failback> = (value, problems) => {
  if (value.kind === "string" && (value.value === "never" || value.value === "now")) {
    return value.value;
  }
  const after = durationOr(value, problems, '"never", "now"');
  return after === undefined ? undefined : { after };
};

/** Reads `failure_timeout`. */
export const failureTimeout: Reader<number> = (value, problems) =>
  value.kind === "string" && value.value === "never"
    ? Infinity
    : durationOr(value, problems, '"never"');

/** Reads a positive duration. `words` lists the key's other valid values for the error message. */
function durationOr(
  value: Parameters<Reader<number>>[0],
  problems: Problems,
  words: string,
): number | undefined {
  const written = text(value, problems);
  if (written === undefined) return undefined;
  const parsed = parseDuration(written);
  if ("value" in parsed && parsed.value > 0) return parsed.value;
  problems.error(
    value.at,
    `${JSON.stringify(written)} is not a valid value; write ${words} or a duration such as "10m"`,
  );
  return undefined;
}
