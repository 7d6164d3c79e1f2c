/** Takes the start of the groups' systemd units away from the operating system. */
import type { Config } from "../../../config/types.ts";
import { withTimeout } from "../../../os/process/timers.ts";
import {
  hasSystemd,
  showUnit,
  unitsIn,
  type UnitState,
} from "../../../resource/systemd/systemctl.ts";
import type { ServiceFacts } from "../facts.ts";
import { runProgram } from "./programs.ts";

const TIMEOUT_MS = 60_000;

/** The state of a unit. */
export function stateOfUnit(unit: string): Promise<UnitState> {
  return withTimeout(TIMEOUT_MS, (signal) => showUnit(unit, signal));
}

function unitsOn({ groups }: Config, node: string): Map<string, string> {
  return new Map(
    groups.filter(({ candidates }) => candidates.includes(node))
      .flatMap(({ resources }) => resources)
      .flatMap((each) => each.kind === "systemd" ? [[each.id, each.unit] as const] : []),
  );
}

/** The enabled ones among a unit and its sockets and timers. */
async function enabledUnits(state: UnitState): Promise<string[]> {
  const triggers = await Promise.all(unitsIn(state.TriggeredBy).map(stateOfUnit));
  return [...triggers, state].filter(({ UnitFileState }) => UnitFileState === "enabled")
    .map(({ Id }) => Id);
}

/** The state of the services that a node may run, and the units that `takeOver` would disable. */
export async function inspectServices(
  config: Config,
  node: string,
): Promise<{ services: ServiceFacts[]; disables: string[] }> {
  const [services, disables]: [ServiceFacts[], string[]] = [[], []];
  for (const [id, unit] of hasSystemd() ? unitsOn(config, node) : []) {
    const state = await stateOfUnit(unit);
    const enabled = await enabledUnits(state);
    const active = !["inactive", "failed"].includes(state.ActiveState);
    services.push({ id, enabled: enabled.length > 0, active });
    disables.push(...enabled);
  }
  return { services, disables };
}

/** Disables a service at boot, and stops it on request. */
export async function takeOver(
  config: Config,
  node: string,
  { service, stops }: { readonly service: string; readonly stops: boolean },
): Promise<void> {
  const unit = unitsOn(config, node).get(service)!;
  const enabled = await enabledUnits(await stateOfUnit(unit));
  if (stops) await runProgram("systemctl", "stop", "--", ...enabled, unit);
  if (enabled.length > 0) await runProgram("systemctl", "disable", "--", ...enabled);
  await runProgram("sync", "-f", "/etc/systemd");
}
