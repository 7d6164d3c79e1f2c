/**
 * The definition of a trial, which `deno task lab` runs.
 *
 * @module
 */
import type { Lab } from "./lab.ts";
import type { Plan } from "./plan.ts";

/** What a round has measured, in seconds. */
export type Figures = Readonly<Record<string, number>>;

/** Something that is done to a cluster, once or many times. */
export interface Trial {
  /** For the command line and the ledger. */
  readonly name: string;
  /** What happens, and what has to be so. */
  readonly about: string;
  /** Trials with the same plan share their machines. */
  readonly plan: Plan;
  /** It needs what only QEMU has: a clock that can stand still, or a watchdog card. */
  readonly emulated?: boolean;
  /** How often, and how often with `--long`; absent: once. */
  readonly rounds?: readonly [number, number];
  /** Begins, and ends, with all agents running. What it draws follows from `round`. */
  play(lab: Lab, round: number): Promise<Figures | void>;
}

/** How many seconds something takes. */
export async function secondsOf(work: () => Promise<unknown>): Promise<number> {
  const began = performance.now();
  await work();
  return (performance.now() - began) / 1000;
}
