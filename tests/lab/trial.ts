/**
 * The definition of a trial, which `deno task lab` runs.
 *
 * @module
 */
import type { Lab } from "./lab.ts";
import type { Plan } from "./plan.ts";

/** The durations that a round has measured, in seconds. */
export type Figures = Readonly<Record<string, number>>;

/** A test scenario that runs on a lab cluster for one or more rounds. */
export interface Trial {
  /** Identifies the trial on the command line and in the ledger. */
  readonly name: string;
  /** Describes the scenario and the expected result. */
  readonly about: string;
  /** Trials with the same plan share their machines. */
  readonly plan: Plan;
  /** Set if the trial requires QEMU, for a clock that can be paused or for a watchdog device. */
  readonly emulated?: boolean;
  /** The number of rounds without and with `--long`. The default is one. */
  readonly rounds?: readonly [number, number];
  /**
   * Runs one round, which begins and ends with all agents running. `round` seeds its random
   * choices.
   */
  play(lab: Lab, round: number): Promise<Figures | void>;
}

/** Measures the duration of `work` in seconds. */
export async function secondsOf(work: () => Promise<unknown>): Promise<number> {
  const began = performance.now();
  await work();
  return (performance.now() - began) / 1000;
}
