/**
 * Reads `stop_signal`, the signal that asks a program to exit.
 *
 * @module
 */
import { fail, type Reader } from "../syntax/schema.ts";
import { REAL_TIME_SIGNALS, SIGNAL } from "./signals.ts";
import { didYouMean } from "../syntax/suggest.ts";

const NAMES: ReadonlyMap<string, number> = new Map(
  Object.entries(SIGNAL).map(([name, number]) => [name.slice("SIG".length), number]),
);

/** Reads `"INT"`, `"SIGINT"` or `2`, and returns the signal number. */
export const stopSignal: Reader<number> = (value, problems) => {
  const name = value.kind === "string" ? value.value.replace(/^SIG/, "") : "";
  const number = value.kind === "string"
    ? NAMES.get(name)
    : value.kind === "integer" && isSignal(value.value)
    ? value.value
    : undefined;
  if (number === SIGNAL.SIGSTOP) {
    return fail(
      value,
      'STOP suspends a program and does not terminate it; write "TERM" or "INT"',
      problems,
    );
  }
  if (number !== undefined) return number;
  const written = "value" in value ? JSON.stringify(value.value) : `this ${value.kind}`;
  const { first, last } = REAL_TIME_SIGNALS;
  return fail(
    value,
    `${written} is not a valid signal; write a name such as "INT", or a number from 1 to 31 or ` +
      `from ${first} to ${last}` +
      didYouMean(name, NAMES.keys()),
    problems,
  );
};

function isSignal(number: number): boolean {
  const { first, last } = REAL_TIME_SIGNALS;
  return number >= 1 && number <= SIGNAL.SIGSYS || number >= first && number <= last;
}
