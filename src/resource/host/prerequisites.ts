/** Checks the prerequisites of a group on this machine, as far as possible without starting it. */
import type { ContainerResource, ResourceConfig } from "../../config/types.ts";
import { findAccount } from "../process/account.ts";
import { findEngine, inspect, whyUnfit } from "../kinds/container_engine.ts";
import { findHeartbeatScript } from "../kinds/heartbeat.ts";
import { namedInterface, usableInterface } from "../kinds/ip.ts";
import { isWithin } from "../mount/mount_table.ts";
import { checkLibvirt, hasLocalFile, readDefinition } from "../vm/definition.ts";
import { agentPath } from "../kinds/ocf.ts";
import { pause, within } from "../process/process_group.ts";
import { locateProgram } from "../process/program.ts";
import { showUnit } from "../systemd/systemctl.ts";
import { providesVolume } from "../../config/ties/shared.ts";

/** How long systemd may take to answer, in milliseconds. */
const PATIENCE = 10_000;
/** Where programs are that no script of a group brings. */
const SYSTEM = /^\/(usr|bin|sbin|etc|opt)\//;

/** The first thing that `node`, this machine, lacks for these resources, with the mend; null: nothing. */
export async function lackOf(
  resources: readonly ResourceConfig[],
  node: string,
): Promise<string | null> {
  for (const [index, resource] of resources.entries()) {
    try {
      await checkResource(resource, resources.slice(0, index), node);
    } catch (error) {
      return `${resource.id}: ${error instanceof Error ? error.message : error}`;
    }
    // Heartbeats go on between a hundred addresses.
    await pause(0);
  }
  return null;
}

async function checkResource(
  resource: ResourceConfig,
  before: readonly ResourceConfig[],
  node: string,
): Promise<void> {
  switch (resource.kind) {
    case "ip":
      if (!before.some(mayBringAnything)) usableInterface(resource, node);
      return;
    case "route":
      if (!before.some(mayBringAnything)) namedInterface(resource, node);
      return;
    case "process":
      if (resource.user !== undefined) await findAccount(resource.user);
      return await checkPrograms([resource.command, resource.health], before);
    case "command":
      if (resource.user !== undefined) await findAccount(resource.user);
      await checkPrograms([resource.start], before);
      return await checkPrograms([resource.stop, resource.status], [...before, resource]);
    case "lsb":
      return await checkPrograms([[resource.script]], before);
    case "ocf":
      return await checkPrograms([[agentPath(resource)]], before);
    case "heartbeat":
      return void findHeartbeatScript(resource);
    case "systemd":
      return await checkUnit(resource.unit);
    case "container":
      return await checkContainer(resource, before);
    case "vm":
      if (hasLocalFile(resource, before)) await readDefinition(resource);
      if (before.some((each) => each.kind !== "vm" && mayBringAnything(each))) return;
      return await within(PATIENCE, (signal) =>
        checkLibvirt(resource, signal).catch((error) => {
          // A daemon that is slow to answer may still be able to start the guest.
          if (!signal.aborted) throw error;
        }));
  }
}

/** A service may mount, or make an interface, for those after it. */
export function mayBringAnything({ kind }: ResourceConfig): boolean {
  return !providesVolume(kind) && kind !== "mount" && kind !== "ip" && kind !== "route";
}

/** Programs of these commands that are not here, and that the resources `before` do not bring. */
export async function missingPrograms(
  commands: readonly (readonly string[] | undefined)[],
  before: readonly ResourceConfig[],
): Promise<string[]> {
  const missing: string[] = [];
  for (const program of new Set(commands.flatMap((command) => command?.[0] ?? []))) {
    const comes = before.some((one) =>
      one.kind === "mount"
        ? isWithin(program, one.path)
        : mayBringAnything(one) && !SYSTEM.test(program)
    );
    if (comes || !program.startsWith("/")) continue;
    await locateProgram(program, "").catch(() =>
      missing.push(`cannot find the executable ${program}. Install it or correct its path`)
    );
  }
  return missing;
}

async function checkPrograms(...asked: Parameters<typeof missingPrograms>): Promise<void> {
  const [first] = await missingPrograms(...asked);
  if (first !== undefined) throw new Error(first);
}

/** Why a unit with this LoadState cannot be started; null: it can. */
export function whyNoUnit(unit: string, loadState: string): string | null {
  if (loadState === "not-found") {
    return `unit ${unit} does not exist. Install the package that provides it`;
  }
  return loadState === "masked" ? `${unit} is masked. Run "systemctl unmask ${unit}"` : null;
}

async function checkUnit(unit: string): Promise<void> {
  // A systemd that is slow to answer says nothing about the unit.
  const shown = await within(PATIENCE, (signal) => showUnit(unit, signal)).catch(() => null);
  const why = whyNoUnit(unit, shown?.LoadState ?? "");
  if (why !== null) throw new Error(why);
}

async function checkContainer(
  resource: ContainerResource,
  before: readonly ResourceConfig[],
): Promise<void> {
  findEngine(resource);
  // The group may start the engine, which a question would do here, too, by its socket.
  if (before.some(mayBringAnything)) return;
  const state = await within(PATIENCE, (signal) => inspect(resource, signal)).catch(() =>
    undefined
  );
  const why = state === undefined ? null : whyUnfit(resource, state);
  if (why !== null) throw new Error(why);
}
