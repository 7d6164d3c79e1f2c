/**
 * Checks the disks at the moment when a FLUSH is answered. Reads would reveal a volatile write only
 * if a power failure followed before the next flush.
 */
import { Violation } from "../ground/violation.ts";
import type { DataPlane } from "../machine/data_plane.ts";
import type { Operation } from "./history.ts";
import { membersOf, type Observed } from "./observed.ts";
import { isExcused } from "./stored_damage.ts";

/** Throws unless these writes, which `plane` acknowledged before the FLUSH, are stable on all members. */
export function checkDurable(
  world: Observed,
  plane: DataPlane,
  writes: readonly Operation[],
): void {
  const { volume } = plane;
  const members = membersOf(world, volume);
  const history = world.history(volume);
  for (const { name, disks } of world.machines) {
    const disk = disks.get(volume);
    if (disk === undefined || !members.includes(disk.replicaId)) continue;
    for (const write of writes) {
      const { block, value } = write;
      if (history.missed(block, disk.stable[block]!) !== write) continue;
      if (disk.surface.rot.has(block) || isExcused(world, volume, disk, block)) continue;
      throw new Violation(
        "P1",
        `${plane.machine.name} answered a flush while write ${value} to block ${block} of ` +
          `${volume} was not durable on ${name}`,
      );
    }
  }
}
