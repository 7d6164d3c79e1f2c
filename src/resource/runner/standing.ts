/**
 * Describes a group that is starting or stopping resources to the next agent process. That process
 * ordinarily disconnects the devices of such a group and stops it, but a mounted GFS2 file system
 * does not survive that. Pure.
 */
import type { ResourceConfig } from "../../config/types.ts";
import type { Slot } from "./runner_types.ts";

/**
 * The state in which the next agent process receives a resource. It adopts one that is `left`, and
 * stops one that is `interrupted` before it starts that resource again.
 */
export type Standing = "left" | "interrupted" | "stopped";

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
