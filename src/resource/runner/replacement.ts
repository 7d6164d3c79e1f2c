/** Replaces the resources of a group without restarting its volumes, which start once per epoch. */
import { providesVolume } from "../../config/constraints/kind_traits.ts";
import { type Replacement, type Slot, slotOf } from "./runner_types.ts";

/** Marks the volumes that are also in the new list. */
export function markKept(slots: readonly Slot[], { resources }: Replacement): void {
  for (const slot of slots) {
    const { id, kind } = slot.config;
    slot.isKept = providesVolume(kind) && resources.some((each) => each.id === id);
  }
}

/** Updates the resources before the first difference. A shorter interval applies at once. */
export function tuneSlots(
  slots: readonly Slot[],
  { from, resources }: Replacement,
  now: number,
): void {
  for (const [index, slot] of slots.slice(0, from).entries()) {
    const { monitorInterval } = resources[index]!;
    if (monitorInterval > 0 && monitorInterval < (slot.config.monitorInterval || Infinity)) {
      slot.nextMonitor = Math.min(slot.nextMonitor, now + monitorInterval);
    }
    slot.config = resources[index]!;
  }
}

/** Whether a resource need not stop for a replacement. */
export function keepsRunning({ isKept, state }: Slot): boolean {
  return isKept && state === "running";
}

/** The new slots from the first difference onwards, or null while an old resource has to stop. */
export function newSlots(slots: readonly Slot[], { from, resources }: Replacement): Slot[] | null {
  const active = slots.slice(from).filter(({ state }) => state !== "stopped");
  if (!active.every(keepsRunning)) return null;
  return resources.slice(from).map((config) => ({
    ...active.find((slot) => slot.config.id === config.id) ?? slotOf(config),
    config,
  }));
}
