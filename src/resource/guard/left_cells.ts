/**
 * Handles the cells of previous agent processes. Their guards keep running independently. Unless
 * the group is adopted, they must have exited before the group is started again.
 */

import { namesIn, tryRemove } from "../../os/best_effort.ts";
import { bootId, boottimeMs } from "../../os/clock.ts";
import { uninstallDropIns } from "../systemd/reload.ts";
import { Cell, DISMISSED, FIRED } from "./cell.ts";
import { GuardProcess } from "./guard_process.ts";

/** Where a new cell goes. */
export function cellPath(runtimeDir: string, group: string, id: string): string {
  return `${runtimeDir}/guard.${group}@${bootId()}.${id}`;
}

/** Those of a group that are there. What is of another boot, or no cell, is taken away. */
export function leftCells(runtimeDir: string, group: string): Cell[] {
  const ofThisBoot = cellPath(runtimeDir, group, "");
  // The cells of the instance GROUP@NODE begin like those of GROUP.
  const isOwn = (name: string) => name.slice(0, name.lastIndexOf("@") + 1) === `guard.${group}@`;
  return namesIn(runtimeDir).filter(isOwn).flatMap(
    (name) => {
      const path = `${runtimeDir}/${name}`;
      try {
        if (path.startsWith(ofThisBoot)) return [new Cell(path)];
      } catch {
        // Its agent died while it wrote it: nothing was started yet.
      }
      tryRemove(path);
      return [];
    },
  );
}

/**
 * Lets a sweep stop in order what still has its lease, and then ends the rest. A guard that is started here waits
 * for the one before it, or does its work if that was killed, too.
 */
export async function sweepGuarded<T>(
  program: string,
  cells: readonly Cell[],
  sweep: () => Promise<T>,
): Promise<T> {
  const guard = async (cell: Cell) => {
    if (cell.get("done") === 0) await new GuardProcess(program, cell, true).ended;
  };
  const guards = cells.map(guard);
  // No script could stop what is frozen.
  await Promise.all(guards.filter((_, index) => cells[index]!.get("until") <= boottimeMs()));
  const swept = await sweep();
  for (const cell of cells) cell.setEnd(FIRED);
  await Promise.all(guards);
  // In maintenance the lease has no end, and no guard stays for it.
  await Promise.all(cells.map(guard));
  // A container's scope stays blocked until its engine has confirmed the stop.
  const units = cells.flatMap((cell) => cell.entries("unit"));
  uninstallDropIns(units.filter((unit) => !unit.endsWith(".scope")));
  return swept;
}

/** What an earlier run has left running whole. */
export interface Inheritance {
  /** In which it was started. */
  readonly epoch: number;
  /** It can be adopted until then, milliseconds of CLOCK_BOOTTIME. */
  readonly until: number;
  /** Of agents in a row. */
  readonly deaths: number;
}

/** What a cell says of it; null: it was starting or stopping, or its time is over. */
export function inheritanceOf(cell: Cell): Inheritance | null {
  const [epoch, until] = [cell.get("epoch"), Math.min(cell.get("until"), cell.get("kept"))];
  const isThere = epoch > 0 && cell.get("end") > DISMISSED && until > boottimeMs();
  return isThere ? { epoch, until, deaths: cell.get("deaths") } : null;
}
