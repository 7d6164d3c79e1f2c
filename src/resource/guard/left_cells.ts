/**
 * Handles the cells of previous agent processes. Their guards keep running independently. Unless
 * the group is adopted, they must have exited before the group is started again.
 */

import { hasErrorCode } from "../../base/errors.ts";
import { namesIn, tryRemove } from "../../os/best_effort.ts";
import { bootId, boottimeMs } from "../../os/clock.ts";
import { uninstallDropIns } from "../systemd/reload.ts";
import { Cell, DISMISSED, FIRED, SPARE } from "./cell.ts";
import { GuardProcess } from "./guard_process.ts";

/** Returns the path of a cell file for the current boot. */
export function cellPath(runtimeDir: string, group: string, id: string): string {
  return `${runtimeDir}/guard.${group}@${bootId()}.${id}`;
}

/**
 * Opens the existing cells of a group. Invalid files and those from an earlier boot are removed.
 */
export function leftCells(runtimeDir: string, group: string): Cell[] {
  const ofThisBoot = cellPath(runtimeDir, group, "");
  // The cells of the instance GROUP@NODE begin like those of GROUP.
  const isOwn = (name: string) => name.slice(0, name.lastIndexOf("@") + 1) === `guard.${group}@`;
  return namesIn(runtimeDir).filter(isOwn).flatMap(
    (name) => {
      const path = `${runtimeDir}/${name}`;
      try {
        if (path.startsWith(ofThisBoot)) return unlessSpare(new Cell(path));
      } catch (error) {
        // The cell may be valid, and its resources may be running.
        if (hasErrorCode(error, "EMFILE", "ENFILE", "ENOMEM", "EIO")) throw error;
        // An agent died while writing this cell, so nothing was started under it.
      }
      tryRemove(path);
      return [];
    },
  );
}

/** The groups that were started in this boot and not stopped cleanly, whatever the configuration is. */
export function groupsWithCells(runtimeDir: string): Set<string> {
  const groups = new Set(
    namesIn(runtimeDir).flatMap((name) => /^guard\.(.+)@/.exec(name)?.[1] ?? []),
  );
  for (const group of groups) {
    const cells = leftCells(runtimeDir, group);
    if (cells.every((cell) => cell.get("end") === DISMISSED)) groups.delete(group);
    for (const cell of cells) cell.close();
  }
  return groups;
}

/** Nothing was started under a spare guard, so it is dismissed without a report. */
function unlessSpare(cell: Cell): Cell[] {
  if (cell.get("epoch") !== SPARE) return [cell];
  cell.setEnd(DISMISSED);
  cell.remove();
  return [];
}

/**
 * Lets `sweep` cleanly stop the resources whose lease is still valid, and then has the guards kill
 * the rest. A guard started here waits for the cell's previous guard, or replaces it if that was
 * killed too.
 */
export async function sweepGuarded<T>(
  program: string,
  cells: readonly Cell[],
  sweep: () => Promise<T>,
  warn: (text: string) => void,
): Promise<T> {
  const guard = async (cell: Cell) => {
    if (cell.get("done") === 0) await new GuardProcess(program, cell, true).ended;
  };
  const guards = cells.map(guard);
  // Wait until frozen resources have been killed, because no script could stop them.
  await Promise.all(guards.filter((_, index) => cells[index]!.get("until") <= boottimeMs()));
  const swept = await sweep();
  for (const cell of cells) cell.setEnd(FIRED);
  await Promise.all(guards);
  // Run the guards again. In maintenance mode the lease never expires, so the first ones have
  // exited without waiting.
  await Promise.all(cells.map(guard));
  // A container's scope stays blocked until its engine has confirmed the stop.
  const units = cells.flatMap((cell) => cell.entries("unit"));
  uninstallDropIns(units.filter((unit) => !unit.endsWith(".scope")), warn);
  return swept;
}

/** Describes a group that a previous agent process left running, and that can be adopted. */
export interface Inheritance {
  /** The epoch in which the group was started. */
  readonly epoch: number;
  /** The deadline for the adoption, in milliseconds of CLOCK_BOOTTIME. */
  readonly until: number;
  /** The number of consecutive agent crashes. */
  readonly deaths: number;
}

/**
 * Reads from a cell whether its group can be adopted. Returns null if its agent has forbidden that,
 * or if the deadline has passed.
 */
export function inheritanceOf(cell: Cell): Inheritance | null {
  const [epoch, until] = [cell.get("epoch"), Math.min(cell.get("until"), cell.get("kept"))];
  const isThere = epoch > 0 && cell.get("end") > DISMISSED && until > boottimeMs();
  return isThere ? { epoch, until, deaths: cell.get("deaths") } : null;
}
