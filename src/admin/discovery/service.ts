/** Examines one systemd service of this machine: its processes, accounts, packages and settings. */
import { CommandError, EXIT } from "../../base/exit.ts";
import { type SettingsFile, settingsIn } from "../../base/settings_file.ts";
import { readTextOrEmpty } from "../../os/best_effort.ts";
import { statIfExists } from "../../os/disk/file_errors.ts";
import { listeningSockets } from "../../os/net/listeners.ts";
import type { ProcessIdentity } from "../../os/process/process.ts";
import { FileView } from "../../resource/comparison/file_view.ts";
import type { Item } from "../../resource/comparison/inventory.ts";
import { findManager, queryWith } from "../../resource/comparison/packages.ts";
import { Scan } from "../../resource/comparison/scan.ts";
import { showSettings } from "../../resource/comparison/units.ts";
import { observeService } from "../../resource/profile/observation.ts";
import type { ServiceProfile } from "../../resource/profile/profile_types.ts";
import {
  isUp,
  showParts,
  showUnit,
  showUnits,
  type UnitState,
  whyNoUnit,
} from "../../resource/systemd/systemctl.ts";
import { unitProcesses } from "../../resource/systemd/unit_processes.ts";

/** A larger file is a table or a database, and not a list of settings. */
const MAX_SETTINGS_BYTES = 1 << 20;

/** What this machine knows about a service. */
export interface Service {
  /** The name of its unit, without `.service`. */
  readonly name: string;
  /** Its unit, and then the parts of that unit. */
  readonly units: readonly UnitState[];
  readonly processes: readonly ProcessIdentity[];
  /** Its listeners have their actual addresses. */
  readonly profile: ServiceProfile;
  readonly users: readonly string[];
  /** The existing files that the nodes will compare. */
  readonly files: readonly string[];
  /** The files and directories of its packages. */
  readonly packaged: readonly string[];
  readonly settings: readonly SettingsFile[];
  /** Why its files could not all be read. */
  readonly failure?: string;
}

/** The short name of a unit. */
export function nameOf({ Id }: Pick<UnitState, "Id">): string {
  return Id.replace(/\.service$/, "");
}

/**
 * Returns the unit of this name, or else the running services of the package of this name.
 *
 * @throws {CommandError} if there are none
 */
export async function unitsNamed(name: string, signal: AbortSignal): Promise<UnitState[]> {
  const unit = await showUnit(name, signal);
  const missing = whyNoUnit(unit.Id || name, unit.LoadState);
  if (isUp(unit)) return [unit];
  const files = /^\w[\w.+-]*$/.test(name) ? await filesOf([name], signal) : [];
  const names = files.flatMap((it) => /\/systemd\/system\/([^/@]+\.service)$/.exec(it)?.[1] ?? []);
  const running = (await showUnits([...new Set(names)], signal)).filter(isUp);
  // Debian's samba.service is a domain controller, which few of the package's users run.
  const isAlias = missing === null && nameOf(unit) !== name && unit.Id !== name;
  if (missing === null && !(isAlias && running.length > 0)) return [unit];
  if (running.length > 0) return running;
  const own = `the package ${name} has no running service. Specify one of ${names.join(", ")}`;
  throw new CommandError(names.length > 0 ? own : missing!, EXIT.usage);
}

/** `mounts` are the mount points of the cluster's groups, which are not entered. */
export async function examineService(
  unit: UnitState,
  mounts: readonly string[],
  signal: AbortSignal,
): Promise<Service> {
  const units = [unit, ...await showParts(unit, signal)];
  const processes = units.flatMap(unitProcesses);
  const profile = await observeService(unit.Id, processes, await listeningSockets());
  const leads = [{ kind: "unit", name: unit.Id } as const];
  const observed = { units: [], programs: [], accounts: [] };
  const { items, failure } = await new Scan(
    { group: "", nodes: [], leads, observed, except: [], hasStorage: true, mounts },
    { query: queryWith(signal), unitSettings: (it) => showSettings(it, signal), covered: [] },
  ).run();
  const named = (kind: Item["kind"]) => items.flatMap((it) => it.kind === kind ? it.name : []);
  return {
    ...{ name: nameOf(unit), units, processes, profile },
    users: [...new Set([...profile.users, ...named("user")])],
    files: named("file").filter((path) => statIfExists(path) !== undefined),
    packaged: await filesOf(named("package"), signal),
    settings: named("file").flatMap((path) => {
      const { isFile = false, size = 0 } = statIfExists(path) ?? {};
      return isFile && size <= MAX_SETTINGS_BYTES && settingsIn(path, readTextOrEmpty(path)) || [];
    }),
    ...(failure !== undefined && { failure }),
  };
}

async function filesOf(packages: readonly string[], signal: AbortSignal): Promise<string[]> {
  const manager = packages.length > 0 && await findManager(new FileView([]), queryWith(signal));
  return manager ? await manager.paths(packages) : [];
}
