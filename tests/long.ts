/**
 * Long tests, which run only in the full set. They are always registered, so that the summary of
 * any other run counts them. docs/internals/testing.md specifies which tests may be long.
 *
 * @module
 */
import { LONG, LONG_PREFIX } from "../tools/test/long.ts";
import { FULL } from "./size.ts";

type Register<Rest extends unknown[]> = (name: string, ...rest: Rest) => void;

/** Wraps a function that registers a test, as in `long(e2eTest)(name, tools, body)`. */
export function long<Rest extends unknown[]>(register: Register<Rest>): Register<Rest> {
  return (name, ...rest) => {
    if (FULL) register(LONG_PREFIX + name, ...rest);
    else Deno.test.ignore(`not run here (${LONG}): ${name}`, () => {});
  };
}

/** Like {@linkcode long}, for a series of tests of which only some are long. */
export function longIf<Rest extends unknown[]>(
  isLong: boolean,
  register: Register<Rest>,
): Register<Rest> {
  return isLong ? long(register) : register;
}
