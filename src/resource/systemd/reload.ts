/**
 * Installs and removes drop-ins with as few reloads of systemd as possible. A reload can take
 * seconds, and most units need none, because systemd unloads a stopped unit that nothing refers to.
 */

import { withTimeout } from "../../os/process/timers.ts";
import { showProperty, systemctl, unitsIn, type UnitState } from "./systemctl.ts";
import {
  type DropIn,
  dropInPath,
  dropInText,
  removeDropIn,
  RUNTIME_UNITS,
  writeUnitFile,
} from "./drop_in.ts";

/** A removal is loaded after this delay, so that it delays no stop or restart. In milliseconds. */
const REMOVAL_DELAY = 2_000;
/** How long that reload may take, in milliseconds. */
const RELOAD_TIMEOUT_MS = 120_000;

/** The last drop-in of each unit, which systemd may still have in memory after its removal. */
const written = new Map<string, string>();
const removed = new Set<string>();
let timer: ReturnType<typeof setTimeout> | undefined;

/** Writes the drop-ins of units, given their states before, and makes systemd use them. Throws. */
export async function installDropIns(
  units: readonly { readonly state: UnitState; readonly dropIn: DropIn }[],
  signal: AbortSignal,
): Promise<void> {
  const missing: string[] = [];
  let isOutdated = false;
  for (const { state, dropIn } of units) {
    const [path, text] = [dropInPath(dropIn.unit), dropInText(dropIn)];
    const previous = writeUnitFile(path, text) ?? written.get(dropIn.unit);
    written.set(dropIn.unit, text);
    removed.delete(dropIn.unit);
    if (!unitsIn(state.DropInPaths).includes(path)) missing.push(dropIn.unit);
    else isOutdated ||= previous !== text;
  }
  if (!isOutdated) {
    const loaded = (await showProperty("DropInPaths", missing, signal)).flatMap(unitsIn);
    if (missing.every((unit) => loaded.includes(dropInPath(unit)))) return;
  }
  const { code, text } = await systemctl(["daemon-reload"], signal);
  if (code !== 0) throw new Error(text);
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

/** Removes the drop-ins of stopped units. */
export function uninstallDropIns(units: Iterable<string>): void {
  for (const unit of units) if (removeDropIn(unit)) removed.add(unit);
  if (removed.size === 0) return;
  clearTimeout(timer);
  timer = setTimeout(() => void loadRemovals(), REMOVAL_DELAY);
  Deno.unrefTimer(timer);
}

/** If this fails, systemctl tells the administrator that the unit needs a reload. */
async function loadRemovals(): Promise<void> {
  const units = [...removed];
  removed.clear();
  await withTimeout(RELOAD_TIMEOUT_MS, async (signal) => {
    const needs = await showProperty("NeedDaemonReload", units, signal);
    if (needs.includes("yes")) await systemctl(["daemon-reload"], signal);
  }).catch(() => {});
}
