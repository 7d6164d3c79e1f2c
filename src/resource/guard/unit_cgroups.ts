/** Finds the cgroups in which systemd keeps the processes of a unit. */

import { cgroupDirectory, cgroupNameOf } from "../../os/process/cgroup.ts";
import { hasSystemd } from "../kinds/systemctl.ts";
import type { UnitPlace } from "../reach.ts";

/** The name of systemd's topmost cgroup, which in a container need not be the root. */
function topName(): string {
  return cgroupNameOf(1).replace(/\/init\.scope$/, "");
}

/** The name of the cgroup that a unit has, or will have by systemd.slice(5); null: it runs nothing. */
export function unitCgroupName({ Id, Slice, ControlGroup }: UnitPlace): string | null {
  const top = topName();
  if (ControlGroup !== "") {
    return ControlGroup.startsWith(`${top}/`) ? ControlGroup : top + ControlGroup;
  }
  if (Slice === "") return null;
  const words = Slice.replace(/\.slice$/, "").split("-").filter((word) => word !== "");
  const slices = words.map((_, index) => `${words.slice(0, index + 1).join("-")}.slice`);
  return [top, ...slices, Id].join("/");
}

/**
 * A cgroup for guards, where the agent is a service: systemd would end them with it, and not the units and
 * addresses that they guard.
 */
export function refugeDirectory(): string | null {
  if (!hasSystemd() || !/\.service(\/|$)/.test(cgroupNameOf("self"))) return null;
  return cgroupDirectory(`${topName()}/bascule-guards`);
}
