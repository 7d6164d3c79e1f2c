/** Finds the services that run outside the cluster. */
import { errorMessage } from "../../../base/errors.ts";
import { CommandError } from "../../../base/exit.ts";
import { runsPrograms } from "../../../config/constraints/kind_traits.ts";
import type { Config, ResourceConfig } from "../../../config/types.ts";
import { withTimeout } from "../../../os/process/timers.ts";
import { idleContext } from "../../../resource/host/prerequisites.ts";
import { createResource } from "../../../resource/runner/resource.ts";
import { isEnabled } from "../../../resource/systemd/boot_starters.ts";
import { gatedUnitOf } from "../../../resource/systemd/start_gate.ts";
import {
  hasSystemd,
  isDown,
  showUnit,
  unitsIn,
  type UnitState,
} from "../../../resource/systemd/systemctl.ts";
import type { StatusDocument } from "../../../status/types.ts";
import type { ServiceFacts } from "../facts.ts";

const TIMEOUT_MS = 60_000;

/** The state of a unit. */
export function stateOfUnit(unit: string): Promise<UnitState> {
  return withTimeout(TIMEOUT_MS, (signal) => showUnit(unit, signal));
}

/** The resources that a node may run. */
export function resourcesOn({ groups }: Config, node: string): ResourceConfig[] {
  return groups.filter(({ candidates }) => candidates.includes(node))
    .flatMap(({ resources }) => resources);
}

/** The enabled ones among a unit and its sockets and timers. */
export async function enabledUnits(state: UnitState): Promise<string[]> {
  const triggers = await Promise.all(unitsIn(state.TriggeredBy).map(stateOfUnit));
  return [...triggers, state].filter(isEnabled).map(({ Id }) => Id);
}

/** The running services that stop together with a unit, as resource ids. */
export async function dependentsOf(unit: UnitState): Promise<string[]> {
  const found = new Map([[unit.Id, unit]]);
  // The loop also visits the entries that it adds.
  for (const each of found.values()) {
    const names = [each.RequiredBy, each.BoundBy, each.ConsistsOf, each.PropagatesStopTo];
    for (const name of isDown(each) ? [] : names.flatMap(unitsIn)) {
      if (!found.has(name)) found.set(name, await stateOfUnit(name));
    }
  }
  return [...found.values()].slice(1).filter((it) => it.Id.endsWith(".service") && !isDown(it))
    .map(({ Id }) => `systemd:${Id.replace(/\.service$/, "")}`);
}

/** The running resources that an agent will stop when it learns of them, except systemd units. */
export async function findStrays(
  config: Config,
  node: string,
  status: StatusDocument | null,
): Promise<string[]> {
  const known = status?.groups.flatMap(({ resources }) => resources).map(({ id }) => id) ?? [];
  const found = [];
  for (const each of resourcesOn(config, node)) {
    const mayRun = runsPrograms(each) || each.kind === "mount" && each.volume === undefined;
    if (!mayRun || each.kind === "systemd" || known.includes(each.id)) continue;
    const health = await withTimeout(each.monitorTimeout, async (signal) => {
      try {
        return await createResource(each, idleContext(node)).leftover?.(signal);
      } catch (error) {
        // The host checks report a resource that cannot be examined, but a slow one may be running.
        if (!signal.aborted) return undefined;
        throw new CommandError(`cannot tell whether ${each.id} is running: ${errorMessage(error)}`);
      }
    });
    if (health?.state === "running") found.push(each.id);
  }
  return found;
}

/** The state of the services that a node may run, and the units that `takeOver` would disable. */
export async function inspectServices(
  config: Config,
  node: string,
): Promise<{ services: ServiceFacts[]; disables: string[] }> {
  const [services, disables]: [ServiceFacts[], string[]] = [[], []];
  for (const resource of hasSystemd() ? resourcesOn(config, node) : []) {
    const [id, unit] = [resource.id, gatedUnitOf(resource)];
    if (unit === undefined || services.some((each) => each.id === id)) continue;
    const state = await stateOfUnit(unit);
    const enabled = await enabledUnits(state);
    const dependents = await dependentsOf(state);
    // Only its script can tell whether an `lsb` resource runs, so `findStrays` examines it.
    const active = resource.kind === "systemd" && !isDown(state);
    services.push({ id, enabled: enabled.length > 0, active, dependents });
    disables.push(...enabled);
  }
  return { services, disables };
}
