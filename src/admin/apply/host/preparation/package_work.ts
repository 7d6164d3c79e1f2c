/** Finds and installs the packages that this node lacks, and leaves their services stopped and disabled. */
import { dirname } from "node:path";
import { CommandError } from "../../../../base/exit.ts";
import { listed } from "../../../../base/format.ts";
import type { Config } from "../../../../config/types.ts";
import { namesIn } from "../../../../os/best_effort.ts";
import { statIfExists } from "../../../../os/disk/file_errors.ts";
import { runToEnd } from "../../../../os/process/run_program.ts";
import type { Query } from "../../../../resource/comparison/packages.ts";
import { hasSystemd } from "../../../../resource/systemd/systemctl.ts";
import { exists } from "../../../remote/service_files.ts";
import type { Blueprint, PreparationFacts, WantedPackage } from "../../blueprint.ts";
import { runProgram, syncFileSystem } from "../programs.ts";
import { inspectServices } from "../services.ts";
import { findInstaller, type Installer, QUIET_ENVIRONMENT } from "./installers.ts";
import { openDatabase, type PackageDatabase } from "./package_database.ts";
import {
  endedPeriods,
  isInPeriod,
  type Progress,
  recallProgress,
  recordProgress,
} from "./progress.ts";

const TIMEOUT_MS = 3_600_000;
const SHOWN_LINES = 8;
/** The files that dpkg and rpm write for each package. */
const DATABASES = [
  "/var/lib/dpkg/status",
  "/var/lib/dpkg/updates",
  ...["rpmdb.sqlite", "Packages", "Packages.db"].map((name) => `/var/lib/rpm/${name}`),
];
/** Packages that follow systemd.preset(5) do not enable their units, which a reboot would start. */
const PRESET = "/run/systemd/system-preset/00-bascule.preset";

/** The node, and what it is to become. */
export interface Site {
  readonly config: Config;
  readonly node: string;
  readonly blueprints: readonly Blueprint[];
  readonly query: Query;
}

function installationPeriods(config: Config): Progress["periods"] {
  const changes = DATABASES.map((path) => Number(statIfExists(path)?.ctime ?? 0));
  return endedPeriods(recallProgress(config), Math.max(...changes));
}

/** Whether a file, or everything in a directory, has last changed during an installation by `apply`. */
export function installedFileTest(config: Config): (path: string) => boolean {
  const periods = installationPeriods(config);
  return function isInstalled(path): boolean {
    // A name that is not UTF-8 cannot be looked up.
    if (!exists(path)) return false;
    const { ctime, isDirectory } = Deno.lstatSync(path);
    return isInPeriod(periods, Number(ctime)) &&
      (!isDirectory || namesIn(path).every((name) => isInstalled(`${path}/${name}`)));
  };
}

async function missingPackages(
  { blueprints }: Site,
  database: PackageDatabase | null,
  further: readonly string[] = [],
): Promise<WantedPackage[]> {
  const installed = new Set((await database?.installed())?.map(({ name }) => name));
  const wanted = new Map([
    ...further.map((name) => ({ name, version: "", depends: [] })),
    ...blueprints.flatMap(({ packages }) => packages),
  ].map((each): [string, WantedPackage] => [each.name, each]));
  return [...wanted.values()].filter(({ name }) => !installed.has(name));
}

/** Leaves out the packages that others of the list bring along. */
function leading(packages: readonly WantedPackage[]): string[] {
  const top = packages.filter(({ name }) =>
    !packages.some(({ depends }) => depends.includes(name))
  );
  return (top.length > 0 ? top : packages).map(({ name }) => name).sort();
}

/** Changes nothing, not even the package lists. */
export async function inspectPackages(
  site: Site,
): Promise<Pick<PreparationFacts, "packages" | "obstacles" | "notes">> {
  const { config, node, blueprints } = site;
  const database = await openDatabase(site.query);
  const foreign = blueprints.find((it) =>
    it.packages.length > 0 && it.packageFormat !== database?.format
  );
  if (foreign !== undefined) {
    const note = `${node} does not have the package manager of ${foreign.origin}, so you must ` +
      `install the equivalents of ${listed(leading(foreign.packages))} on ${node} yourself`;
    return { packages: null, obstacles: [], notes: [note] };
  }
  const missing = await missingPackages(site, database);
  const [names, notes] = [leading(missing), await versionNotes(site, database)];
  if (missing.length === 0) {
    return {
      packages: recallProgress(config).enabledBefore ? [] : null,
      obstacles: [],
      notes,
    };
  }
  const installer = await findInstaller(database!.format);
  const inTheWay = await installer?.conflicts?.(missing.map(({ name }) => name)) ?? [];
  const command = `"${installer?.manual ?? "yum install"} ${names.join(" ")}"`;
  const obstacle = !installer || !hasSystemd()
    ? `packages cannot be installed on ${node} without starting their services. Run ${command} ` +
      `on ${node}, and then stop and disable the services`
    : inTheWay.length > 0 &&
      `installing ${listed(names)} would remove ${listed(inTheWay)} from ${node}. If ${node} can ` +
        `do without, run "apt-get remove ${inTheWay.join(" ")}" on ${node}`;
  return { packages: names, obstacles: obstacle ? [obstacle] : [], notes };
}

/** An installed package is never upgraded or downgraded, because a running service may use it. */
async function versionNotes(site: Site, database: PackageDatabase | null): Promise<string[]> {
  const notes = [];
  for (const { origin, packages } of site.blueprints) {
    const wanted = new Map(packages.flatMap((it) => it.compared ? [[it.name, it.compared]] : []));
    const own = wanted.size > 0 ? await database!.describe([...wanted.keys()]) : [];
    const different = own.filter(({ name, version }) => wanted.get(name) !== version);
    if (different.length === 0) continue;
    const [{ name, version }, names] = [different[0]!, different.map(({ name }) => name).join(" ")];
    const manual = (await findInstaller(database!.format))?.manual ?? "yum install";
    notes.push(
      `${site.node} has ${name} ${version}, and ${origin} has ${wanted.get(name)}. Before a ` +
        `failover, run "${
          manual.replace("dnf install", "dnf upgrade")
        } ${names}" on the node with the older version`,
    );
  }
  return notes;
}

/**
 * Installs the named packages and those of the blueprints. Also after a failure, the units that the
 * packages have enabled are disabled again.
 */
export async function installPackages(
  site: Site,
  names: readonly string[],
  say: (line: string) => void,
): Promise<void> {
  const { config, node, query } = site;
  const database = await openDatabase(query);
  const installer = database && await findInstaller(database.format);
  if (!installer || !hasSystemd()) {
    throw new CommandError(
      `${listed(names)} cannot be installed automatically. Install it on ${node}`,
    );
  }
  const [periods, interrupted] = [
    installationPeriods(config),
    recallProgress(config).enabledBefore,
  ];
  const enabledBefore = interrupted ?? await enabledUnits(query);
  // The clock of the file system lags by up to one tick.
  const from = Date.now() - 20;
  recordProgress(config, { periods: [...periods, [from, from + TIMEOUT_MS]], enabledBefore });
  try {
    Deno.mkdirSync(dirname(PRESET), { recursive: true });
    Deno.writeTextFileSync(PRESET, "disable *.service\ndisable *.socket\ndisable *.path\n");
    if (interrupted && installer.repair) await attempt(installer.repair);
    const present = (await database.installed()).map(({ name }) => name);
    await install(installer, await missingPackages(site, database, names), present, node);
  } finally {
    if (exists(PRESET)) Deno.removeSync(PRESET);
    await runProgram("systemctl", "daemon-reload");
    // A timer does the chores of a package, unless it starts a unit of a group.
    const { disables } = await inspectServices(config, node);
    const units = (await enabledUnits(query)).filter((unit) =>
      !enabledBefore.includes(unit) && (!interrupted || isNewUnit(config, unit)) &&
      (!unit.endsWith(".timer") || disables.includes(unit))
    );
    if (units.length > 0) {
      await runProgram("systemctl", "disable", "--", ...units);
      say(`disabled ${listed(units)}`);
    }
    await syncFileSystem("/etc");
    recordProgress(config, { periods: [...periods, [from, Date.now()]], enabledBefore: undefined });
  }
  for (const note of await versionNotes(site, database)) say(note);
}

/** The repositories often offer only the newest version of a package. */
async function install(
  { refresh, install, simulate, replaced, exactly, manual }: Installer,
  missing: readonly WantedPackage[],
  present: readonly string[],
  node: string,
): Promise<void> {
  if (missing.length === 0) return;
  // One unreachable repository fails the refresh, although the others may have the packages.
  if (refresh) await attempt(refresh);
  const command = `"SYSTEMD_OFFLINE=1 ${manual} ${leading(missing).join(" ")}"`;
  const exact = missing.map((it) => it.version ? exactly(it) : it.name);
  let failure: string | null = null;
  for (const request of [exact, missing.map(({ name }) => name)]) {
    const trial = await runToEnd([...install, ...simulate, ...request], TIMEOUT_MS, {
      LC_ALL: "C",
    });
    const changed = replaced(trial.stdout).filter((name) => present.includes(name));
    if (changed.length > 0) {
      throw new CommandError(
        `the installation would upgrade or replace ${listed(changed)}, which running services ` +
          `may use. Upgrade the packages of ${node} first, or run ${command} on ${node}`,
      );
    }
    failure = await attempt([...install, ...request]);
    if (failure === null) return;
  }
  throw new CommandError(
    `the packages could not be installed:\n${failure}\nGive ${node} the repositories of the ` +
      `origin, or run ${command} on ${node}`,
  );
}

/** Returns the end of the messages if the command fails, and otherwise null. */
async function attempt(command: readonly string[]): Promise<string | null> {
  const result = await runToEnd(["env", ...QUIET_ENVIRONMENT, ...command], TIMEOUT_MS);
  if (result.outcome === "succeeded") return null;
  return (result.stderr.trim() || result.stdout.trim() || result.outcome).split("\n")
    .slice(-SHOWN_LINES).map((line) => `  ${line}`).join("\n");
}

/** After an interruption, the administrator may have enabled other units. */
function isNewUnit(config: Config, unit: string): boolean {
  return [`/lib/systemd/system/${unit}`, `/etc/init.d/${unit.replace(/\.service$/, "")}`]
    .filter(exists).some(installedFileTest(config));
}

/** Includes the init scripts, for which systemd generates units. */
async function enabledUnits(query: Query): Promise<string[]> {
  const lines = (await query("systemctl", "list-unit-files", "--no-legend"))
    .filter((line) => line.split(/\s+/)[1] === "enabled");
  const links = await Array.fromAsync(Deno.readDir("/etc/rc3.d")).catch(() => []);
  const scripts = links.flatMap(({ name }) => /^S\d\d(.+?)(\.sh)?$/.exec(name)?.[1] ?? []);
  return [
    ...new Set([...lines.map((it) => it.split(" ")[0]!), ...scripts.map((it) => `${it}.service`)]),
  ];
}
