/** What a node remembers of its preparation, so that the next run can finish an interrupted step. */
import type { Config } from "../../../../config/types.ts";
import { recall, remember } from "../memory.ts";

/** The format of `apply-installed.json`. */
export interface Progress {
  /** The files that changed in these periods were written by packages, and by no administrator. */
  readonly periods: readonly (readonly [number, number])[];
  /** The units that were enabled before an installation that has not ended. */
  readonly enabledBefore?: readonly string[] | undefined;
  /** The entries of /etc before that installation. */
  readonly entriesBefore?: readonly string[] | undefined;
  /** By group: the paths in /etc that installations have created. */
  readonly created?: Readonly<Record<string, readonly string[]>>;
  /** The packages that were installed because a service names one of their paths. */
  readonly namedPackages?: readonly string[];
  /** By path: the digest that a program's directory had in the plan, and the one of its copy. */
  readonly received?: Readonly<Record<string, { readonly planned: string; readonly own: string }>>;
  /** The users that are being created, and may still lack their passwords and groups. */
  readonly newUsers?: readonly string[] | undefined;
  /** The units that were stopped for a renumbering. */
  readonly stopped?: readonly string[] | undefined;
}

/** The stored progress of this node. */
export function recallProgress(config: Config): Progress {
  return recall<Progress>(config, "installed") ?? { periods: [] };
}

/** Durably changes some properties. An undefined one is removed. */
export function recordProgress(config: Config, change: Partial<Progress>): void {
  remember(config, "installed", { ...recallProgress(config), ...change });
}

/** Whether the ctime of a file lies in a period. Deno rounds a ctime down to whole seconds. */
export function isInPeriod(periods: Progress["periods"], ctime: number): boolean {
  return periods.some(([from, until]) => from - from % 1000 <= ctime && ctime <= until);
}

/** The periods of installation. An interrupted one ends with the last change of the package database. */
export function endedPeriods(
  { periods, enabledBefore }: Progress,
  databaseChanged: number,
): Progress["periods"] {
  if (enabledBefore === undefined || periods.length === 0) return periods;
  const [from, until] = periods.at(-1)!;
  return periods.with(-1, [from, Math.min(until, databaseChanged)]);
}
