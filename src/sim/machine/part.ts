/** A service or volume that the runner of a simulated group starts, stops and monitors. */
import type { Action } from "../../resource/runner/runner_types.ts";

/** How an operation ended. */
export interface Result {
  readonly failure?: string;
  readonly unclean?: boolean;
}

/** Something that a group is made of. `finish` is called once by each operation. */
export interface Part {
  /** Begins an operation; the result is to be called to abort it. */
  run(action: Action, finish: (result: Result) => void): Abort;
}

/** Ends an operation early; it still has to finish. */
export type Abort = (reason: string) => void;
