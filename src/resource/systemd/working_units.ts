/**
 * Resolves a unit to its working units, which provide the service. That is the unit itself, unless it
 * is an umbrella that only starts others, as Debian's postfix.service starts postfix@-.service.
 */

import { isDown, showParts, unitsIn, type UnitState } from "./systemctl.ts";

/** The service types for which systemd does not wait until the service is ready. */
export const UNAWAITED: readonly string[] = ["simple", "exec", "idle"];

/** A part that has run for this many milliseconds is a daemon, and has no work to finish. */
export const DAEMON_AGE = 30_000;

/** Whether a unit does no work of its own. nfs-server.service also has parts, but is the service. */
export function isUmbrella(unit: Pick<UnitState, "Id" | "Type" | "ExecStart">): boolean {
  return unit.Id.endsWith(".target") ||
    unit.Type === "oneshot" && /^$|path=(\S*\/)?true /.test(unit.ExecStart);
}

/**
 * The parts that an umbrella starts and that should keep running, including the umbrellas among them
 * and their parts. Empty for any other unit.
 */
export function lastingParts(unit: UnitState, parts: readonly UnitState[]): UnitState[] {
  const found = new Set([unit]);
  // The loop also visits the entries that it adds.
  for (const each of found) {
    const started = isUmbrella(each)
      ? unitsIn(`${each.Wants} ${each.Requires} ${each.Upholds}`)
      : [];
    for (const part of parts) {
      if (started.includes(part.Id) && (isUmbrella(part) || isLasting(part))) found.add(part);
    }
  }
  return [...found].slice(1);
}

/** A service that a socket or timer starts may exit whenever it is idle. */
function isLasting({ Id, Type, RemainAfterExit, TriggeredBy }: UnitState): boolean {
  return Id.endsWith(".service") && TriggeredBy === "" &&
    (Type !== "oneshot" || RemainAfterExit === "yes");
}

/** Like {@linkcode lastingParts}, but asks systemd for the parts. */
export async function showLastingParts(unit: UnitState, signal: AbortSignal): Promise<UnitState[]> {
  return isUmbrella(unit) ? lastingParts(unit, await showParts(unit, signal)) : [];
}

/** The working units of a unit, whether or not they are running. */
export async function showWorkingUnits(unit: UnitState, signal: AbortSignal): Promise<UnitState[]> {
  return [unit, ...await showLastingParts(unit, signal)].filter((each) => !isUmbrella(each));
}

/**
 * Whether a part has a good reason not to run: a condition has skipped it, it was added after the
 * umbrella had started, or it has finished its work. A part that `hasListened` is a daemon.
 */
export function isResting(part: UnitState, hasListened = false): boolean {
  if (Number(part.Job) > 0) return false;
  if (part.Result === "exec-condition") return true;
  if (part.Result !== "success" || part.ActiveState === "active") return false;
  if (isDown(part) && part.ConditionResult === "no") return true;
  return part.SubState.includes("auto-restart") || !hasListened && hasFinished(part);
}

/** Many units that run one command lack Type=oneshot. In a stop, the process exits after the unit. */
function hasFinished(part: UnitState): boolean {
  const exit = Number(part.ExecMainExitTimestampMonotonic);
  const age = (exit - Number(part.ActiveEnterTimestampMonotonic)) / 1000;
  return UNAWAITED.includes(part.Type) && age < DAEMON_AGE && part.ExecMainCode === "1" &&
    exit <= Number(part.ActiveExitTimestampMonotonic);
}
