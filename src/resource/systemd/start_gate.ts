/**
 * The start gate: a permanent drop-in with which systemd skips every start of a unit that the
 * cluster has not permitted. It is a condition, because a failed assertion would also fail the
 * upgrades of the unit's package.
 *
 * The permits are files in /run, which take effect without a reload. The unit's runtime drop-in is
 * one of them, so an agent of an earlier version can start a gated unit too. The gate also repeats
 * the settings on which the guard depends, because systemd may load the drop-in late (`reload.ts`).
 */
import { existsSync } from "node:fs";
import { dirname } from "node:path";
import { errorMessage } from "../../base/errors.ts";
import type { ResourceConfig } from "../../config/types.ts";
import { ignoreMissing, readTextOrEmpty } from "../../os/best_effort.ts";
import { withTimeout } from "../../os/process/timers.ts";
import {
  conditionPath,
  dropInPath,
  LEASE_ASSERTION,
  LEASE_CONDITION,
  literal,
  NO_SESSION,
  removeEntry,
  RUNTIME_UNITS,
} from "./drop_in.ts";
import { loadRemovals } from "./reload.ts";
import { awaitHarmlessReload, reload, RELOAD_TIMEOUT_MS } from "./safe_reload.ts";
import { hasSystemd, showProperty, unitsIn, type UnitState } from "./systemctl.ts";

const UNITS = "/etc/systemd/system";
/** systemd combines all conditions with "|" into one alternative, so a unit can have only one. */
const ALTERNATIVE = /^\s*Condition\w+\s*=\s*\|/m;

/** The reasons for a permit. An administrator creates the `manual` one while no agent runs. */
export const PERMITS = ["starting", "maintenance", "manual"] as const;

/** The settings of a gate. */
export interface Gate {
  /** The unit of the resource, whose permits also apply to its parts. */
  readonly main: string;
  /** The state directory of the agent, which may not be the only one on the machine. */
  readonly owner: string;
  /** The executable of bascule. The gate is open if it does not exist. */
  readonly program?: string;
  /** The text of the unit's other files, unless the unit has not been installed yet. */
  readonly definition?: string;
}

/** The file of a unit's gate. It applies late, because a drop-in can reset all earlier conditions. */
export function gatePath(unit: string): string {
  return `${UNITS}/${unit}.d/zz-bascule-gate.conf`;
}

function permitPath(unit: string, suffix: string): string {
  return `${RUNTIME_UNITS}/${unit}.d/zz-bascule.${suffix}`;
}

/** The unit to which an init script delegates under systemd, if any. It has the script's name. */
export function unitOfScript(script: string): string | undefined {
  const name = /^\/etc\/(?:rc\.d\/)?init\.d\/([\w.-]+?)(?:\.sh)?$/.exec(script)?.[1];
  return name && `${name}.service`;
}

/** The unit of a resource that can have a gate. */
export function gatedUnitOf(resource: ResourceConfig): string | undefined {
  if (resource.kind === "lsb") return unitOfScript(resource.script);
  return resource.kind === "systemd" ? resource.unit : undefined;
}

/** The content of a gate. */
export function gateText({ main, owner, program, definition = "" }: Gate): string {
  const title = [...definition.matchAll(/^Description=(.*[^\\\s])\s*$/gm)].at(-1)?.[1] ?? "%n";
  const permits = literal(permitPath(main.replaceAll("\\", "\\\\"), "*"));
  const conditions = program === undefined || ALTERNATIVE.test(definition)
    ? [`ConditionPathExistsGlob=${permits}`]
    : [`ConditionPathExistsGlob=|${permits}`, `ConditionPathExists=|!${conditionPath(program)}`];
  const isService = /^\s*\[Service\]/m.test(definition);
  // A unit with its own root directory may lack the program of the condition.
  const restarts = /^\s*Restart\s*=\s*(always|on-)/m.test(definition) &&
    !/^\s*Root(Directory|Image)\s*=/m.test(definition);
  return [
    '# Written by "bascule apply". This unit starts only on the active node of its group, or in',
    "# maintenance mode. To start it while the agent is down, verify that it runs on no other node",
    `# and that its storage is mounted, and create ${permitPath(main, "manual")}`,
    "[Unit]",
    // "systemctl status" forgets an unmet condition when systemd unloads the stopped unit.
    `Description=${title} (bascule allows a start only on the active node or in maintenance mode)`,
    ...conditions,
    LEASE_ASSERTION,
    `X-BasculeUnit=${main}`,
    `X-BasculeState=${owner}`,
    // The owner is read back literally. An empty line keeps a backslash from joining the next one.
    ...owner.endsWith("\\") ? [""] : [],
    ...isService ? ["[Service]", NO_SESSION, ...restarts ? [LEASE_CONDITION] : []] : [],
    "",
  ].join("\n");
}

/** Whether the files that systemd has in memory let a unit start, and let its guard keep it down. */
export function mayRunWithoutReload({ Id, DropInPaths, Restart }: UnitState): boolean {
  const loaded = unitsIn(DropInPaths);
  const hasGate = loaded.includes(gatePath(Id));
  const gate = hasGate ? readTextOrEmpty(gatePath(Id)) : "";
  // A removed gate may depend on the permits of another unit.
  if (loaded.includes(dropInPath(Id))) return !hasGate || gate !== "";
  const service = [NO_SESSION, ...Restart === "no" ? [] : [LEASE_CONDITION]];
  return [LEASE_ASSERTION, ...Id.endsWith(".service") ? service : []].every((line) =>
    gate.includes(line)
  );
}

/** Grants or withdraws a permit. It never throws, because the remaining permits must follow. */
export function setPermit(
  unit: string,
  reason: typeof PERMITS[number],
  on: boolean,
  warn?: (text: string) => void,
): void {
  const path = permitPath(unit, reason);
  try {
    if (!on) {
      if (removeEntry(path)) removeEntry(dirname(path));
    } else if (hasSystemd() && existsSync(gatePath(unit))) {
      Deno.mkdirSync(dirname(path), { recursive: true, mode: 0o755 });
      Deno.writeTextFileSync(path, "");
    }
  } catch (error) {
    warn?.(`Cannot ${on ? "open" : "close"} the start gate of ${unit}: ${errorMessage(error)}`);
  }
}

/** Maps each unit that has a gate of this agent to the unit of its resource. */
export async function installedGates(owner: string): Promise<Map<string, string>> {
  const gates = new Map<string, string>();
  for (const { name } of await Array.fromAsync(Deno.readDir(UNITS)).catch(ignoreMissing) ?? []) {
    if (!name.endsWith(".d")) continue;
    const unit = name.slice(0, -".d".length);
    const text = await Deno.readTextFile(gatePath(unit)).catch(ignoreMissing) ?? "";
    const [, main, state] = /^X-BasculeUnit=(.*)\nX-BasculeState=(.*)$/m.exec(text) ?? [];
    if (state === owner) gates.set(unit, main!);
  }
  return gates;
}

/**
 * Returns those of the gated units that have gained a condition with "|" since their gate was
 * written. Such a unit starts whenever that condition holds. Rejects if systemd does not answer.
 */
export async function bypassedGates(units: Iterable<string>): Promise<string[]> {
  const exposed = [...units].filter(hasAlternativeGate);
  const [fragments, dropIns] = await withTimeout(RELOAD_TIMEOUT_MS, async (signal) => [
    await showProperty("FragmentPath", exposed, signal),
    await showProperty("DropInPaths", exposed, signal),
  ]);
  const bypassed = [];
  for (const [index, unit] of exposed.entries()) {
    const files = [fragments![index] ?? "", ...unitsIn(dropIns![index] ?? "")]
      .filter((path) => path !== gatePath(unit));
    const texts = await Promise.all(
      files.map((path) => Deno.readTextFile(path).catch(ignoreMissing)),
    );
    if (texts.some((text = "") => ALTERNATIVE.test(text))) bypassed.push(unit);
  }
  return bypassed;
}

/** Whether a unit's gate has the form that another condition with "|" can bypass. */
export function hasAlternativeGate(unit: string): boolean {
  return ALTERNATIVE.test(readTextOrEmpty(gatePath(unit)));
}

/**
 * Removes the gates of an owner, and returns their units. A command waits until systemd has been
 * reloaded. A running agent, which passes the resources whose gates are `kept`, does not.
 */
export async function removeGates(owner: string, kept?: readonly string[]): Promise<string[]> {
  // A part that has become a resource must no longer depend on the permits of another one.
  const obsolete = [...await installedGates(owner)]
    .filter(([unit, main]) => !kept?.includes(main) || unit !== main && kept.includes(unit))
    .map(([unit]) => unit);
  for (const unit of obsolete) {
    await Deno.remove(gatePath(unit));
    removeEntry(dirname(gatePath(unit)));
    for (const reason of PERMITS) setPermit(unit, reason, false);
  }
  if (obsolete.length === 0 || !hasSystemd()) return obsolete;
  if (kept !== undefined) await loadRemovals(obsolete);
  else await awaitHarmlessReload().then(() => withTimeout(RELOAD_TIMEOUT_MS, reload));
  return obsolete;
}
