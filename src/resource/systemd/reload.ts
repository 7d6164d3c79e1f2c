/**
 * Makes systemd use the drop-ins with as few reloads as possible. Most units need none, because systemd
 * unloads a stopped unit that nothing refers to. A reload that could harm another unit is postponed,
 * and the unit starts without waiting for it, unless it could then escape its guard, be refused or
 * time out.
 */

import { errorMessage } from "../../base/errors.ts";
import { listed } from "../../base/format.ts";
import { readTextOrEmpty } from "../../os/best_effort.ts";
import { unlessAborted, withTimeout } from "../../os/process/timers.ts";
import { shared } from "../../os/process/turns.ts";
import { endangeredUnits, reload, RELOAD_TIMEOUT_MS, untilNone } from "./safe_reload.ts";
import { isDown, showProperty, showUnit, unitsIn, type UnitState } from "./systemctl.ts";
import {
  type DropIn,
  dropInPath,
  dropInText,
  hasDropIn,
  mayRefuseStart,
  removeDropIn,
  RUNTIME_UNITS,
  settingsIn,
  writeUnitFile,
} from "./drop_in.ts";

/** The interval at which a postponed reload is tried again, in milliseconds. */
export const RETRY_INTERVAL = 2_000;

/** A unit whose files have changed since systemd may have loaded it. */
interface Change {
  /** The drop-in that systemd may have in memory, if that is known. */
  readonly loaded: string | null;
  /** Whether systemd itself notices the change, and can tell whether it needs a reload. */
  readonly isRemoval: boolean;
  /** Whether a start has waited so long for the reload that other units no longer count. */
  readonly isOverdue?: boolean;
  readonly warn?: ((text: string) => void) | undefined;
}

const changes = new Map<string, Change>();
let timer: ReturnType<typeof setTimeout> | undefined;

/** Returns the units that a reload could have harmed. Groups that start together share one reload. */
const loadChanges = shared(() =>
  withTimeout(RELOAD_TIMEOUT_MS, async (signal) => {
    const known = [...changes];
    const isNeeded = known.some(([, { isRemoval }]) => !isRemoval) ||
      (await showProperty("NeedDaemonReload", [...changes.keys()], signal)).includes("yes");
    const isOverdue = known.some(([, change]) => change.isOverdue);
    const endangered = isNeeded && !isOverdue ? await endangeredUnits(signal) : [];
    if (endangered.length > 0) return endangered;
    if (isNeeded) await reload(signal);
    for (const [unit, change] of known) {
      if (changes.get(unit) === change) changes.delete(unit);
      // It is unknown whether the reload has read the files before or after their latest change.
      else changes.set(unit, { ...changes.get(unit) ?? change, loaded: null });
    }
    return [];
  }), 0);

/** The delay also keeps the reload after a stop from slowing the next stop or a restart. */
function loadLater(): void {
  clearTimeout(timer);
  if (changes.size === 0) return;
  timer = setTimeout(() => {
    loadChanges().then(loadLater, (error) => {
      // The next start or stop tries again.
      for (const [unit, { warn }] of changes) {
        warn?.(`cannot reload systemd, so ${unit} keeps its old settings: ${errorMessage(error)}`);
      }
    });
  }, RETRY_INTERVAL);
  Deno.unrefTimer(timer);
}

/** A unit that is about to start or has been adopted. */
interface Claim {
  /** Its state before the drop-in is written. */
  readonly state: UnitState;
  readonly dropIn: DropIn;
  /** Whether it may run with the files that systemd has in memory. */
  readonly mayRun: (state: UnitState) => boolean;
}

/**
 * Writes the drop-ins of units, and makes systemd use them. Returns the units for whose sake that has
 * been postponed. A reload that cannot be postponed waits for `patience` milliseconds. Throws.
 */
export async function installDropIns(
  claims: readonly Claim[],
  patience: number,
  warn: (text: string) => void,
  signal: AbortSignal,
): Promise<string[]> {
  for (const { state, dropIn } of claims) {
    const [unit, text] = [dropIn.unit, dropInText(dropIn)];
    const previous = writeUnitFile(dropInPath(unit), text);
    const loaded = !usesDropIn(state)
      ? ""
      : changes.has(unit)
      ? changes.get(unit)!.loaded
      : previous;
    changes.delete(unit);
    if (loaded !== null && settingsIn(loaded) === settingsIn(text)) continue;
    changes.set(unit, { loaded, isRemoval: false, warn });
  }
  try {
    const urgent = await urgentUnits(claims, warn, signal);
    if (!claims.some(({ state }) => changes.has(state.Id))) return [];
    const load = () => unlessAborted(loadChanges(), signal);
    const slow = claims.filter(({ state, dropIn }) => isDown(state) && dropIn.startSeconds);
    const waiting = [...urgent, ...slow.map(({ state }) => state.Id)]
      .find((unit) => changes.has(unit));
    if (waiting === undefined) return await load();
    const endangered = await untilNone(load, patience, signal);
    if (endangered.length === 0) return [];
    // A longer timeout can await the next attempt, because the job of a group's unit will end.
    if (!urgent.includes(waiting) && endangered.some(hasDropIn)) return endangered;
    warn(
      `${waiting} needs a reload of systemd, and can wait no longer for ${listed(endangered)}, ` +
        "whose start or stop may therefore fail" +
        (urgent.includes(waiting) ? '. Run "bascule apply" to update the start gates' : ""),
    );
    changes.set(waiting, { loaded: null, isRemoval: false, isOverdue: true, warn });
    return await load();
  } finally {
    loadLater();
  }
}

/**
 * Returns the units that must not start before a reload. It asks systemd again, which may have been
 * reloaded since the states were read. Any later reload finds the drop-ins that have been written.
 */
async function urgentUnits(
  claims: readonly Claim[],
  warn: (text: string) => void,
  signal: AbortSignal,
): Promise<string[]> {
  const urgent = [];
  for (const { state, dropIn, mayRun } of claims) {
    const { unit } = dropIn;
    const now = await showUnit(unit, signal);
    if (usesDropIn(now) && !usesDropIn(state)) changes.delete(unit);
    if (!usesDropIn(now) && usesDropIn(state)) {
      changes.set(unit, { loaded: "", isRemoval: false, warn });
    }
    const mayBeRefused = mayRefuseStart(changes.get(unit)?.loaded ?? "", dropInText(dropIn));
    if (!mayRun(now) || isDown(now) && mayBeRefused) urgent.push(unit);
  }
  return urgent;
}

function usesDropIn({ Id, DropInPaths }: UnitState): boolean {
  return unitsIn(DropInPaths).includes(dropInPath(Id));
}

/**
 * Makes systemd find the drop-ins of scopes that do not exist yet. It caches the list of drop-in
 * directories, and refreshes that list when it loads a service, but not when it creates a scope.
 */
export async function refreshDropInCache(signal: AbortSignal): Promise<void> {
  // systemd compares the directory's time, which two changes in one tick of the clock can share.
  Deno.utimeSync(RUNTIME_UNITS, new Date(), new Date());
  await showProperty("LoadState", ["bascule-nonexistent.service"], signal);
}

/** Removes the drop-ins of stopped units. Never throws. */
export function uninstallDropIns(units: Iterable<string>, warn?: (text: string) => void): void {
  for (const unit of units) {
    // If the file cannot be read, the next start merely reloads systemd.
    const loaded = changes.has(unit)
      ? changes.get(unit)!.loaded
      : readTextOrEmpty(dropInPath(unit));
    if (removeDropIn(unit, warn)) changes.set(unit, { loaded, isRemoval: true, warn });
  }
  loadLater();
}

/** Makes systemd forget other removed files of these units, at once if that harms no unit. Throws. */
export async function loadRemovals(units: readonly string[]): Promise<void> {
  for (const unit of units) {
    changes.set(unit, { ...changes.get(unit), isRemoval: false, loaded: null });
  }
  await loadChanges().finally(loadLater);
}
