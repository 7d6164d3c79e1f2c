/** Counts the restarts of a resource within its `restart_window`. */
import type { Slot } from "./runner_types.ts";

/**
 * After a failure, forgets the restarts that have left the window. Only running time counts, because a
 * resource whose starts or stops hang would otherwise never reach its limit and never fail over.
 */
export function ageRestarts(slot: Slot, now: number): void {
  const ranFor = now - (slot.upSince ?? now);
  slot.upSince = null;
  slot.restarts = slot.restarts.map((age) => age + ranFor)
    .filter((age) => age < slot.config.restartWindow);
}
