/** Tells the guard where systemd keeps the processes of a unit. */

import { boottimeMs } from "../../os/clock.ts";
import {
  cgroupDirectory,
  cgroupNameOf,
  freezeCgroup,
  freezeInChild,
  thawFromChild,
} from "../../os/process/cgroup.ts";
import { topName, unitCgroupName } from "../systemd/unit_processes.ts";
import { hasSystemd } from "../systemd/systemctl.ts";
import { findProgram } from "../process/program.ts";
import type { UnitPlace } from "../resource_guard.ts";
import { startBlockPath } from "../systemd/drop_in.ts";
import type { Cell } from "./cell.ts";

/** The child cgroup in which the processes of a unit are frozen; see src/native/guard_units.h. */
const FREEZER = "bascule-frozen";

/** Puts a unit into the guard's plan, for as long as the resource belongs to the group. */
export function claimUnit(cell: Cell, resource: string, unit: UnitPlace): void {
  cell.add("systemctl", findProgram("systemctl", Deno.env.get("PATH") ?? "/usr/bin:/bin"));
  cell.claim(resource, "unit", unit.Id);
  cell.claim(resource, "startBlock", startBlockPath(unit.Id));
  const name = unitCgroupName(unit);
  if (name !== null) claimCgroup(cell, resource, name);
}

/** Puts a cgroup that another program manages into the guard's plan. It need not exist yet. */
export function claimCgroup(cell: Cell, resource: string, name: string): void {
  const directory = cgroupDirectory(name);
  if (directory?.endsWith(name)) cell.add("hierarchy", directory.slice(0, -name.length));
  cell.claim(resource, "unitCgroupName", name);
}

/** Freezes or thaws the cgroups of a group while no guard is running. */
export function setFrozenWithoutGuard(cell: Cell, frozen: boolean): void {
  if (frozen) cell.markFrozen(boottimeMs());
  for (const directory of cell.entries("cgroup")) freezeCgroup(directory, frozen);
  for (const directory of cell.entries("unitCgroupName").map(cgroupDirectory)) {
    if (directory !== null) (frozen ? freezeInChild : thawFromChild)(directory, FREEZER);
  }
}

/**
 * The cgroup to which guards move if the agent is a systemd service. Otherwise systemd would kill
 * them with the agent, while their units and addresses stay up.
 */
export function refugeDirectory(): string | null {
  if (!hasSystemd() || !/\.service(\/|$)/.test(cgroupNameOf("self"))) return null;
  return cgroupDirectory(`${topName()}/bascule-guards`);
}
