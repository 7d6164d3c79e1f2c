/** Counts the restarts of a resource within its `restart_window`, and keeps their first cause. */
import { type Slot, stateOf } from "./runner_types.ts";

/**
 * The ages of the restarts that are still in the window. Only running time counts, because a resource
 * whose starts or stops hang would otherwise never reach its limit and never fail over.
 */
function recentRestarts(slot: Slot, now: number): number[] {
  const ranFor = now - (slot.upSince ?? now);
  return slot.restarts.map((age) => age + ranFor).filter((age) => age < slot.config.restartWindow);
}

/** Whether {@linkcode claimRestart} would grant a restart now. */
export function hasRestartLeft(slot: Slot, now: number): boolean {
  return recentRestarts(slot, now).length < slot.config.restarts;
}

/** Counts a restart after a failure, and describes it. `attempt` is null if none is left. */
export function claimRestart(
  slot: Slot,
  now: number,
  reason: string,
  hard: boolean,
): { readonly attempt: number | null; readonly text: string } {
  const { id, restartWindow } = slot.config;
  const restarts = hard ? 0 : slot.config.restarts;
  [slot.restarts, slot.upSince] = [recentRestarts(slot, now), null];
  if (slot.restarts.length < restarts) {
    const attempt = slot.restarts.push(0);
    const text = `${id}: ${reason}; restarting it in place (attempt ${attempt} of ${restarts})`;
    return { attempt, text };
  }
  const limit = restarts === 0
    ? "it is not restarted in place"
    : `the restart limit (${restarts} in ${restartWindow / 1000} s) is reached`;
  const first = slot.cause === reason ? "" : `; first failure: ${slot.cause}`;
  return { attempt: null, text: `${id}: ${reason}; ${limit}${first}` };
}

/** An outage lasts until the dependent resources have started too, and so does its cause. */
export function forgetCauses(slots: readonly Slot[], isWanted: (index: number) => boolean): void {
  if (slots.some((slot, index) => isWanted(index) && stateOf(slot, false) !== "running")) return;
  for (const slot of slots) slot.cause = null;
}
