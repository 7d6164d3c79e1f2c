/**
 * Simulates worlds until one violates a guarantee, and prints a {@linkcode Hunt} as one line of
 * JSON. It is started inside a mutated copy of the source tree.
 *
 * Usage: `hunt.ts FROM WORLDS MINUTES MODE FAULT,FAULT… WORLD [THEME]`. The MODE `any` allows every
 * mode. WORLD is the JSON of a {@linkcode DirectedWorld}, or `null`.
 */

import type { TimedFault } from "../../src/sim/faults/faults.ts";
import { type FaultName, FAULTS } from "../../src/sim/ground/fault_kinds.ts";
import { DEFAULT_OPTIONS, type Options } from "../../src/sim/ground/options.ts";
import { drawWorld, type Theme } from "../../src/sim/ground/themes.ts";
import { simulate } from "../../src/sim/simulation.ts";
import type { DirectedWorld } from "./mutation.ts";

/** The result of searching for a world that detects a mutation. */
export interface Hunt {
  /** The number of worlds that were run. */
  readonly tried: number;
  /** The seed of the world that violated a guarantee, or null if none did. */
  readonly seed: number | null;
  readonly violation: string | null;
  /** The first programming error that caused a world to be skipped, or null. */
  readonly crash: string | null;
}

/**
 * Matches errors that show that the mutated code is invalid. They do not count as detecting the
 * broken rule.
 */
export const PROGRAMMING_ERROR = /\b(?:SyntaxError|TypeError|ReferenceError): .*/;

/** Runs up to `worlds` worlds of this quorum mode, each with a fault phase of `minutes` minutes. */
export function hunt(
  from: number,
  worlds: number,
  minutes: number,
  mode: string,
  focus: readonly string[],
  world: DirectedWorld | null,
  theme?: Theme,
): Hunt {
  let tried = 0;
  let crash: string | null = null;
  for (let seed = from; tried < worlds; seed++) {
    const options = world === null
      ? focused(drawWorld(seed, minutes * 60_000, theme), focus)
      : { ...DEFAULT_OPTIONS, ...world.options, seed };
    if (mode !== "any" && options.mode !== mode) continue;
    tried++;
    const violation = violationOf(options, world?.faults ?? null);
    const [error] = PROGRAMMING_ERROR.exec(violation ?? "") ?? [];
    if (error !== undefined) crash ??= error;
    else if (violation !== null) return { tried, seed, violation, crash };
  }
  return { tried, seed: null, violation: null, crash };
}

/** Restricts a world to these kinds of fault, and makes them frequent. */
function focused(options: Options, focus: readonly string[]): Options {
  if (focus.length === 0) return options;
  const weights = Object.fromEntries(
    FAULTS.map((name) => [name, focus.includes(name) ? 1 : 0]),
  ) as Record<FaultName, number>;
  return { ...options, weights, faultInterval: 0.3 * options.deadtime, ambush: 0.5 };
}

/** Runs a world. A mutation can also make the simulator itself throw. */
function violationOf(options: Options, faults: readonly TimedFault[] | null): string | null {
  try {
    return simulate(options, { faults }).violation;
  } catch (error) {
    return `exception: ${error}`;
  }
}

if (import.meta.main) {
  const [from = NaN, worlds = NaN, minutes = NaN] = Deno.args.map(Number);
  const [, , , mode = "any", focus = "", world = "null", theme] = Deno.args;
  const faults = focus === "" ? [] : focus.split(",");
  const found = hunt(
    from,
    worlds,
    minutes,
    mode,
    faults,
    JSON.parse(world),
    theme as Theme | undefined,
  );
  const short = { ...found, violation: found.violation?.slice(0, 400) ?? null };
  await Deno.stdout.write(new TextEncoder().encode(JSON.stringify(short) + "\n"));
}
