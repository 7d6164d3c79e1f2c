/** Decides what follows the failure of a run. */
import type { Pending, Taken } from "./facts.ts";

/**
 * How far a run has come, in order. A run never returns to an earlier phase.
 *
 * - `prepared`: nothing that the nodes would keep has changed.
 * - `committed`: the nodes keep the copied files, so only an undo can take them back.
 * - `starting`: the run has begun to start agents, which a setup does first on its witness.
 * - `taken-over`: this run, or an interrupted one, has begun to take resources from the system.
 * - `verified`: the groups have been seen running with the configuration.
 * - `undoing`: the run restores the previous configuration.
 */
export const PHASES = [
  "prepared",
  "committed",
  "starting",
  "taken-over",
  "verified",
  "undoing",
] as const;
/** See {@link PHASES}. */
export type Phase = typeof PHASES[number];

/** Why a run has ended. `harm` means that the change has cost a node or a service. */
export type Cause = "request" | "harm" | "other" | { readonly failedGroup: string };

/** `undo-setup` stops the new agents, and `restore` applies the previous configuration. */
export type Recovery = "leave" | "undo-setup" | "restore";

/** What the decision needs to know about the change. */
export interface Change extends Pick<Pending, "previous" | "guarded" | "taken" | "isSetUp"> {
  /** Whether an undo would return copied data to their origin. */
  readonly returnsCopies: boolean;
}

/** A run is undone on request, or if something that worked before it no longer does. */
export function recoveryOf(phase: Phase, change: Change, cause: Cause): Recovery {
  if (phase === "undoing") return "leave";
  if (phase === "prepared" && cause === "request") return "leave";
  const hasStopped = stoppedServices(phase, change).length > 0;
  // A witness that has started alone would keep reporting the loss of its cluster.
  const isAboutToStop = phase === "starting" && stoppedServices("taken-over", change).length > 0;
  if ((hasStopped || isAboutToStop) && change.isSetUp) return "undo-setup";
  if (change.previous === null) return "leave";
  if (hasStopped && change.returnsCopies) return "restore";
  if (cause === "other") return "leave";
  if (cause === "request" || cause === "harm") return "restore";
  // A group that is new, or that was down already, is no reason to take the change back.
  return change.guarded.includes(cause.failedGroup) ? "restore" : "leave";
}

/** The resources that ran outside the cluster, and that have not been seen running inside it. */
export function stoppedServices(phase: Phase, { taken = [] }: Pick<Change, "taken">): Taken[] {
  return phase === "taken-over" ? taken.filter(({ wasRunning }) => wasRunning) : [];
}
