/** Finds the cgroup of a unit, and the processes in it. */

import { cgroupDirectory, cgroupNameOf, pidsBelow } from "../../os/process/cgroup.ts";
import { identityOf, isRunning, type ProcessIdentity } from "../../os/process/process.ts";
import type { UnitPlace } from "../resource_guard.ts";

/** Where systemd tracks the processes of its units with cgroup v1. */
const LEGACY_HIERARCHY = "/sys/fs/cgroup/systemd";

/** The name of systemd's topmost cgroup, which in a container need not be the root. */
export function topName(): string {
  return cgroupNameOf(1).replace(/\/init\.scope$/, "");
}

/**
 * The name of a unit's current or future cgroup (see systemd.slice(5)), or null for a unit type
 * without processes.
 */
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

/** The processes in the cgroup of a unit. Empty without cgroup v2. */
export function unitProcesses(unit: UnitPlace): ProcessIdentity[] {
  const name = unitCgroupName(unit);
  const directory = name === null ? null : cgroupDirectory(name);
  return directory === null ? [] : processesBelow(directory);
}

/** Like {@linkcode unitProcesses}, but also on a machine that has only cgroup v1. */
export function unitProcessesInAnyHierarchy(unit: UnitPlace): ProcessIdentity[] {
  const name = unitCgroupName(unit);
  return name === null ? [] : processesBelow(cgroupDirectory(name) ?? LEGACY_HIERARCHY + name);
}

function processesBelow(directory: string): ProcessIdentity[] {
  const found = pidsBelow(directory).flatMap((pid) => identityOf(pid) ?? []);
  // A pid may have been reused before its identity was read.
  const members = new Set(found.length === 0 ? [] : pidsBelow(directory));
  return found.filter((each) => members.has(each.pid) && isRunning(each));
}
