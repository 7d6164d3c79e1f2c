/**
 * The start gate: a permanent drop-in with which systemd skips every start of a unit that the
 * cluster has not permitted. It is a condition, because a failed assertion would also fail the
 * upgrades of the unit's package.
 *
 * The permits are files in /run, which take effect without a reload. The unit's runtime drop-in is
 * one of them, so an agent of an earlier version can start a gated unit too.
 */
import { existsSync } from "node:fs";
import { dirname } from "node:path";
import type { ResourceConfig } from "../../config/types.ts";
import { readTextOrEmpty } from "../../os/best_effort.ts";
import { withTimeout } from "../../os/process/timers.ts";
import { literal, RUNTIME_UNITS } from "./drop_in.ts";
import { hasSystemd, showProperty, systemctl, unitsIn } from "./systemctl.ts";

const UNITS = "/etc/systemd/system";
const RELOAD_TIMEOUT_MS = 120_000;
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
    : [`ConditionPathExistsGlob=|${permits}`, `ConditionPathExists=|!${literal(program)}`];
  return [
    '# Written by "bascule apply". This unit starts only on the active node of its group, or in',
    "# maintenance mode. To start it while the agent is down, verify that it runs on no other node",
    `# and that its storage is mounted, and create ${permitPath(main, "manual")}`,
    "[Unit]",
    // "systemctl status" forgets an unmet condition when systemd unloads the stopped unit.
    `Description=${title} (bascule allows a start only on the active node or in maintenance mode)`,
    ...conditions,
    `X-BasculeUnit=${main}`,
    `X-BasculeState=${owner}`,
    "",
  ].join("\n");
}

/** Grants or withdraws a permit. If that fails, the start that needs the permit reports it. */
export function setPermit(unit: string, reason: typeof PERMITS[number], on: boolean): void {
  const path = permitPath(unit, reason);
  try {
    if (!on) {
      Deno.removeSync(path);
      Deno.removeSync(dirname(path));
    } else if (hasSystemd() && existsSync(gatePath(unit))) {
      Deno.mkdirSync(dirname(path), { recursive: true, mode: 0o755 });
      Deno.writeTextFileSync(path, "");
    }
  } catch {
    // There was no permit, or the directory has other files.
  }
}

/** Maps each unit that has a gate of this agent to the unit of its resource. */
export async function installedGates(owner: string): Promise<Map<string, string>> {
  const gates = new Map<string, string>();
  for (const { name } of await Array.fromAsync(Deno.readDir(UNITS)).catch(() => [])) {
    if (!name.endsWith(".d")) continue;
    const unit = name.slice(0, -".d".length);
    const text = await Deno.readTextFile(gatePath(unit)).catch(() => "");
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
    const texts = await Promise.all(files.map((path) => Deno.readTextFile(path).catch(() => "")));
    if (texts.some((text) => ALTERNATIVE.test(text))) bypassed.push(unit);
  }
  return bypassed;
}

/** Whether a unit's gate has the form that another condition with "|" can bypass. */
export function hasAlternativeGate(unit: string): boolean {
  return ALTERNATIVE.test(readTextOrEmpty(gatePath(unit)));
}

/** Removes the agent's gates, except those of the `kept` resources, and returns their units. */
export async function removeGates(owner: string, kept: readonly string[] = []): Promise<string[]> {
  // A part that has become a resource must no longer depend on the permits of another one.
  const obsolete = [...await installedGates(owner)]
    .filter(([unit, main]) => !kept.includes(main) || unit !== main && kept.includes(unit))
    .map(([unit]) => unit);
  for (const unit of obsolete) {
    await Deno.remove(gatePath(unit));
    await Deno.remove(dirname(gatePath(unit))).catch(() => {});
    for (const reason of PERMITS) setPermit(unit, reason, false);
  }
  if (obsolete.length > 0 && hasSystemd()) {
    await withTimeout(RELOAD_TIMEOUT_MS, (signal) => systemctl(["daemon-reload"], signal));
  }
  return obsolete;
}
