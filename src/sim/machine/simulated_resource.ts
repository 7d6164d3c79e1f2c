/** A service or volume that the runner of a simulated group starts, stops and monitors. */
import type { Action } from "../../resource/runner/runner_types.ts";

/** The result of an operation on a simulated resource. */
export interface Result {
  readonly failure?: string;
  readonly unclean?: boolean;
  /** A health check has found the service silent. */
  readonly hang?: "restart";
}

/** One resource of a simulated group. Each operation calls `finish` once. */
export interface SimulatedResource {
  /**
   * Starts an operation, and returns a function that aborts it. `idle` is given for the stop of a hung
   * service, and is called if that service does no work.
   */
  run(action: Action, finish: (result: Result) => void, idle?: () => void): Abort;
}

/** Aborts an operation, which must still call `finish`. */
export type Abort = (reason: string) => void;
