/** A service or volume that the runner of a simulated group starts, stops and monitors. */
import type { Action } from "../../resource/runner/runner_types.ts";

/** The result of an operation on a simulated resource. */
export interface Result {
  readonly failure?: string;
  readonly unclean?: boolean;
}

/** One resource of a simulated group. Each operation calls `finish` once. */
export interface SimulatedResource {
  /** Starts an operation, and returns a function that aborts it. */
  run(action: Action, finish: (result: Result) => void): Abort;
}

/** Aborts an operation, which must still call `finish`. */
export type Abort = (reason: string) => void;
