/**
 * Simulates worlds until one violates a guarantee, and prints a {@linkcode Hunt} as one line of
 * JSON. It is started inside a mutated copy of the source tree.
 *
 * Usage: `hunt.ts FROM WORLDS MINUTES MODE FAULT,FAULT… WORLD [THEME]`. The MODE `any` allows every
 * mode. WORLD is the JSON of a {@linkcode DirectedWorld}, or `null`.
 */

import type { TimedFault } from "../../src/sim/faults/faults.ts";
import { type FaultName, FAULTS } from "../../src/sim/ground/fault_kinds.ts";
import { type Options, PLAIN } from "../../src/sim/ground/options.ts";
import { drawWorld, type Theme } from "../../src/sim/ground/themes.ts";
import { simulate } from "../../src/sim/simulation.ts";
import type { DirectedWorld } from "./mutation.ts";

/** What came of it. */
export interface Hunt {
  /** Worlds that were run. */
  readonly tried: number;
  /** The one that broke a promise; null: none did. */
  readonly seed: number | null;
  readonly violation: string | null;
  /** How the code stumbled in a world that was passed over; null: it did not. */
  readonly crash: string | null;
}

/** Errors of code that is no sound program: they say nothing about the rule that it breaks. */
export const STUMBLES = /\b(?:SyntaxError|TypeError|ReferenceError): .*/;

/** Runs up to `worlds` worlds of this quorum mode, of so many minutes of trouble. */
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
      : { ...PLAIN, ...world.options, seed };
    if (mode !== "any" && options.mode !== mode) continue;
    tried++;
    const violation = violationOf(options, world?.faults ?? null);
    const [stumble] = STUMBLES.exec(violation ?? "") ?? [];
    if (stumble !== undefined) crash ??= stumble;
    else if (violation !== null) return { tried, seed, violation, crash };
  }
  return { tried, seed: null, violation: null, crash };
}

/** The world with these faults alone, one after the other. */
function focused(options: Options, focus: readonly string[]): Options {
  if (focus.length === 0) return options;
  const weights = Object.fromEntries(
    FAULTS.map((name) => [name, focus.includes(name) ? 1 : 0]),
  ) as Record<FaultName, number>;
  return { ...options, weights, faultInterval: 0.3 * options.deadtime, ambush: 0.5 };
}

/** A mutation may also make the simulation itself stumble. */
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
