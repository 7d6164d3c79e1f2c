/**
 * Minimizes the list of faults that broke a guarantee, by delta debugging (Zeller and Hildebrandt
 * 2002). Omitting a fault changes everything after it, so each shorter list is simulated again in
 * the same world. A list is kept if it breaks the same guarantee.
 */

import type { TimedFault } from "./faults/faults.ts";
import type { Options } from "./ground/options.ts";
import { type Run, simulate } from "./simulation.ts";

/** The result of minimizing a list of faults. */
export interface Shrunk {
  /** Omitting any single one of these faults makes the violation disappear. */
  readonly faults: readonly TimedFault[];
  readonly violation: string;
  /** The number of simulations that were run. */
  readonly runs: number;
}

/** Extracts the name of the guarantee, such as `P3`, from a violation's message. */
export function guaranteeOf(violation: string): string {
  return violation.slice(0, violation.indexOf(":"));
}

/**
 * Minimizes a list of faults that violates a guarantee.
 *
 * @param progress called with the length of the list whenever it becomes shorter
 */
export function shrink(
  options: Options,
  faults: readonly TimedFault[],
  violation: string,
  { progress = () => {}, prepare }: { progress?: (left: number) => void } & Pick<Run, "prepare"> =
    {},
): Shrunk {
  const guarantee = guaranteeOf(violation);
  let best = faults;
  let found = violation;
  let runs = 0;
  const breaks = (list: readonly TimedFault[]): boolean => {
    runs++;
    const outcome = simulate(options, prepare ? { faults: list, prepare } : { faults: list });
    if (outcome.violation === null || guaranteeOf(outcome.violation) !== guarantee) return false;
    found = outcome.violation;
    return true;
  };
  /** Adopts a shorter list if it violates the same guarantee. */
  const take = (list: readonly TimedFault[]): boolean => {
    if (!breaks(list)) return false;
    best = list;
    progress(list.length);
    return true;
  };
  let parts = 2;
  while (best.length >= 2) {
    const size = Math.ceil(best.length / parts);
    let shorter = false;
    for (let from = 0; from < best.length && !shorter; from += size) {
      if (take(best.slice(from, from + size))) {
        parts = 2;
        shorter = true;
      }
    }
    for (let from = 0; from < best.length && !shorter && parts > 2; from += size) {
      if (take([...best.slice(0, from), ...best.slice(from + size)])) {
        parts = Math.max(2, parts - 1);
        shorter = true;
      }
    }
    if (shorter) continue;
    if (size === 1) break;
    parts = Math.min(best.length, 2 * parts);
  }
  if (best.length === 1) take([]);
  return { faults: best, violation: found, runs };
}
