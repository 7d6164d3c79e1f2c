/**
 * Describes a group that is starting or stopping resources to the next agent process. That process
 * ordinarily disconnects the devices of such a group and stops it, but a mounted GFS2 file system
 * does not survive that. Pure.
 */
import { providesVolume } from "../../config/constraints/kind_traits.ts";
import type { ResourceConfig } from "../../config/types.ts";
import type { Slot, Standing } from "./runner_types.ts";

/** A failed resource counts as left, because its adoption finds the failure again. */
export function standingOf({ state, operation, awaited }: Slot): Standing {
  const isAdoption = state === "left" && operation?.action === "start";
  if (operation !== null && !isAdoption) return "interrupted";
  if (state === "running") return awaited > 0 ? "interrupted" : "left";
  return state === "failed" ? "left" : state === "unclean" ? "interrupted" : state;
}

/** Whether the group may have a GFS2 mount, and everything before that mount can be adopted. */
export function mustBeAdopted(
  resources: readonly ResourceConfig[],
  standings: readonly Standing[],
): boolean {
  const mount = resources.findIndex((each) => each.kind === "mount" && each.gfs2 !== undefined);
  return mount >= 0 && standings[mount] !== "stopped" &&
    standings.slice(0, mount).every((each) => each === "left");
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
