/** Counts the results of a resource's health checks against its `fall` and `rise`. Pure. */

import type { EffectCollector } from "./effect_collector.ts";
import type { Slot } from "./runner_types.ts";
import type { Caveat } from "../caveat.ts";

/** The resource has started. The start counts as its first successful check. */
export function beginCounting(slot: Slot): void {
  slot.failures = 0;
  slot.caveat = undefined;
  slot.awaitsAdoption = false;
  slot.awaited = slot.state === "left" ? 0 : (slot.config.rise ?? 1) - 1;
  slot.state = "running";
}

/** Counts a successful check. In maintenance mode, an administrator may have repaired the resource. */
export function countSuccess(
  now: number,
  slot: Slot,
  resource: number,
  orders: EffectCollector,
  caveat?: Caveat,
): void {
  slot.caveat = caveat;
  if (caveat?.transition === undefined) [slot.passedAt, slot.isHung] = [now, false];
  slot.awaited = Math.max(0, slot.awaited - 1);
  // Otherwise a resource whose checks alternate could remain in the state "starting" for ever.
  if (slot.awaited > 0) return;
  slot.failures = 0;
  if (slot.state !== "failed") return;
  slot.state = slot.awaitsAdoption ? "left" : "running";
  slot.pending = null;
  slot.cause = null;
  orders.note("info", "resource-back", resource, `${slot.config.id} is running again`);
}

/** Counts a failed check. Returns whether the resource has failed because of it. */
export function countFailure(
  slot: Slot,
  resource: number,
  orders: EffectCollector,
  { why, isFinal }: { readonly why: string; readonly isFinal: boolean | undefined },
): boolean {
  const { id, fall = 1, rise = 1 } = slot.config;
  if (slot.awaited > 0) slot.awaited = rise;
  if (slot.state === "failed") return false;
  if (++slot.failures >= fall || isFinal) return true;
  const doubt = `health check failed (${slot.failures} of ${fall}): ${why}`;
  // A single failure must not change the verdict, because `fall` exists to tolerate it.
  if (slot.failures > 1) slot.caveat = { ...slot.caveat, doubt };
  orders.note("info", "check-failed", resource, `${id}: ${doubt}`);
  return false;
}

/** The resource has failed, and needs `rise` successful checks to count as running again. */
export function markFailed(slot: Slot): void {
  slot.state = "failed";
  slot.awaited = slot.config.rise ?? 1;
}

/** An adoption has failed. In maintenance mode, the checks continue, and a repair leads to a new one. */
export function deferAdoption(slot: Slot, now: number): void {
  markFailed(slot);
  slot.awaitsAdoption = true;
  scheduleCheck(slot, now);
}

/** Makes the next check due after a full interval, or never if the resource is not monitored. */
export function scheduleCheck(slot: Slot, now: number): void {
  slot.nextMonitor = now + (slot.config.monitorInterval || Infinity);
}

/** Makes the next check of a failed resource due. */
export function hastenCheck(slot: Slot, now: number): void {
  if (slot.state === "failed") slot.nextMonitor = now;
}
