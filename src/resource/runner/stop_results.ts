/** Handles the end of a resource's stop, and escalates a stop that has failed. Pure. */
import type { EffectCollector } from "./effect_collector.ts";
import type { Operation, Slot } from "./runner_types.ts";

/** A stop that has ended at `now`, with its error if it has failed. */
export interface StopEnd {
  readonly now: number;
  readonly resource: number;
  readonly operation: Operation;
  readonly failure: string | undefined;
}

/** A failed graceful stop is followed by a forced one, unless the whole group already stops by force. */
export function endGracefulStop(
  slot: Slot,
  orders: EffectCollector,
  { now, resource, operation, failure }: StopEnd,
  isGroupForced: boolean,
): void {
  if (failure === undefined) {
    slot.state = "stopped";
    return orders.noteEnd(now, resource, operation, "resource-stop", "stopped");
  }
  slot.state = "failed";
  if (isGroupForced) return;
  const why = operation.aborted ?? failure;
  orders.note("warning", "stop-failed", resource, `${slot.config.id} did not stop: ${why}`);
  orders.run(now, resource, "forcedStop");
}

/** Returns the reason for the group's failure if the resource has survived, and otherwise null. */
export function endForcedStop(
  slot: Slot,
  orders: EffectCollector,
  { now, resource, operation, failure }: StopEnd,
): string | null {
  if (failure === undefined) {
    slot.state = "stopped";
    orders.noteEnd(now, resource, operation, "resource-forcedStop", "stopped by force");
    return null;
  }
  slot.state = "unclean";
  slot.givenUp = true;
  const why = operation.aborted ?? failure;
  const reason = `${slot.config.id} survived a forced stop and may still be running: ${why}`;
  orders.note("error", "stop-unclean", resource, reason);
  return reason;
}
