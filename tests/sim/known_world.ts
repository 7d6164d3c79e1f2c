/** The format of regression worlds, each of which once violated a guarantee. */

import type { TimedFault } from "../../src/sim/faults/faults.ts";
import { DEFAULT_OPTIONS, type Options } from "../../src/sim/ground/options.ts";

export interface KnownWorld {
  readonly found: string;
  /** The options that differ from the defaults. */
  readonly options: Partial<Options> & { readonly seed: number };
  /** The faults to replay. If this is absent, they are generated from the options. */
  readonly faults?: readonly TimedFault[];
}

/** Returns the given fault weights, with 0 for all other faults. */
export function weights(some: Partial<Options["weights"]>): Options["weights"] {
  return { ...DEFAULT_OPTIONS.weights, ...some };
}
