/** What a theme contributes to its worlds. */
import type { FaultName } from "./fault_kinds.ts";
import type { Options } from "./options.ts";

/** The options that a theme fixes, and the faults of which its worlds have some. */
export interface Sketch extends Partial<Options> {
  readonly always?: readonly FaultName[];
  readonly sometimes: readonly FaultName[];
}

/** The layout of one group with a volume, a process and an address. */
export const WEB = "web@n1=data,job1,ip1";
