/** Describes a group that is starting or stopping resources to the next agent process. Pure. */
import { providesVolume } from "../../config/constraints/kind_traits.ts";
import type { Slot, Standing } from "./runner_types.ts";

/** A failed resource counts as left, because its adoption finds the failure again. */
export function standingOf({ config: { kind }, state, operation, awaited }: Slot): Standing {
  const isAdoption = state === "left" && operation?.action === "start";
  if (operation !== null && !isAdoption) {
    // A promotion can be repeated, and only a promoted volume can be flushed and stopped cleanly.
    if (kind === "volume") return "left";
    // Another machine may still have the address, which an adoption would add without a probe.
    return kind === "ip" && operation.action === "start" ? "stopped" : "interrupted";
  }
  if (state === "running") return awaited > 0 ? "interrupted" : "left";
  return state === "failed" ? "left" : state === "unclean" ? "interrupted" : state;
}

/**
 * The index of the next resource to adopt, or -1. Volumes are adopted even after a failure has halted
 * the group, because its stop would block on their devices. That does not apply to the failure of a
 * volume, after which the stop disconnects all devices.
 */
export function nextAdoption(slots: readonly Slot[], isHalted: boolean): number {
  const isVolume = ({ config }: Slot) => providesVolume(config.kind);
  if (isHalted && slots.some((slot) => isVolume(slot) && slot.state === "failed")) return -1;
  return slots.findIndex((slot) => slot.state === "left" && (!isHalted || isVolume(slot)));
}
