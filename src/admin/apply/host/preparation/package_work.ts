/** Finds and installs the packages that this node lacks, and leaves their services stopped and disabled. */
import { dirname } from "node:path";
import { CommandError } from "../../../../base/exit.ts";
import { listed } from "../../../../base/format.ts";
import type { Config } from "../../../../config/types.ts";
import { ignoreMissing, namesIn } from "../../../../os/best_effort.ts";
import { statIfExists } from "../../../../os/disk/file_errors.ts";
import { runToEnd } from "../../../../os/process/run_program.ts";
import type { Query } from "../../../../resource/comparison/packages.ts";
import { mountsOf } from "../../../../resource/comparison/subjects.ts";
import { hasSystemd } from "../../../../resource/systemd/systemctl.ts";
import { exists } from "../../../remote/service_files.ts";
import type { Blueprint, PreparationFacts, WantedPackage } from "../../blueprint.ts";
import { runProgram, syncFileSystem } from "../programs.ts";
import { inspectServices } from "../services.ts";
import { usersOfPaths } from "./attribution.ts";
import { createdRoots, entriesBelow } from "./created.ts";
import {
  findInstaller,
  type Installer,
  OFFLINE,
  QUIET_ENVIRONMENT,
  requestsOf,
} from "./installers.ts";
import { openDatabase, type PackageDatabase } from "./package_database.ts";
import {
  endedPeriods,
  isInPeriod,
  type Progress,
  recallProgress,
  recordProgress,
} from "./progress.ts";
import { leading } from "./remainder.ts";
import { activeUnits, closeGates, INSTALLATION_MARK, openGates, startWarning } from "./starts.ts";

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

/** The packages of the blueprints, and the `further` ones, that this node lacks. */
export async function missingPackages(
  { config, blueprints }: Site,
  database: PackageDatabase | null,
  further: readonly string[] = [],
): Promise<WantedPackage[]> {
  const installed = new Set((await database?.installed())?.map(({ name }) => name));
  // Another package may provide the path, as every mail server provides /usr/sbin/sendmail.
  const { namedPackages = [] } = recallProgress(config);
  const isNeeded = ({ name, neededFor }: WantedPackage) =>
    neededFor === undefined || namedPackages.includes(name) || !exists(neededFor);
  const wanted = new Map([
    ...further.map((name) => ({ name, version: "", depends: [] })),
    ...blueprints.flatMap(({ packages }) => packages).filter(isNeeded),
  ].map((each): [string, WantedPackage] => [each.name, each]));
  return [...wanted.values()].filter(({ name }) => !installed.has(name));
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
    const names = listed(leading(await missingPackages(site, null)));
    const note = `${node} does not have the package manager of ${foreign.origin}, so you must ` +
      `install the equivalents of ${names} on ${node} yourself`;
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
  const progress = recallProgress(config);
  const [periods, interrupted] = [installationPeriods(config), progress.enabledBefore];
  const enabledBefore = interrupted ?? await enabledUnits(query);
  const entriesBefore = interrupted && progress.entriesBefore || [...entriesOfEtc(config).keys()];
  const activeBefore = await activeUnits(query);
  const missing = await missingPackages(site, database, names);
  const named = missing.filter(({ neededFor }) => neededFor).map(({ name }) => name);
  // The clock of the file system lags by up to one tick.
  const from = Date.now() - 20;
  recordProgress(config, {
    ...{ periods: [...periods, [from, from + TIMEOUT_MS]], enabledBefore, entriesBefore },
    namedPackages: [...new Set([...progress.namedPackages ?? [], ...named])],
  });
  try {
    Deno.mkdirSync(dirname(PRESET), { recursive: true });
    Deno.writeTextFileSync(PRESET, "disable *.service\ndisable *.socket\ndisable *.path\n");
    await closeGates(config, site.blueprints);
    if (interrupted && installer.repair) await attempt([OFFLINE, ...installer.repair]);
    await install(installer, missing, database, site);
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
    await openGates(config);
    await syncFileSystem("/etc");
    recordProgress(config, {
      periods: [...periods, [from, Date.now()]],
      enabledBefore: undefined,
      entriesBefore: undefined,
      created: await createdPaths(site, database, entriesBefore),
    });
    const started = (await activeUnits(query))
      .filter((unit) => !activeBefore.includes(unit) && isNewUnit(config, unit));
    const warning = startWarning(node, started);
    if (warning !== undefined) say(warning);
  }
  for (const note of await versionNotes(site, database)) say(note);
}

function entriesOfEtc(config: Config): Map<string, boolean> {
  return entriesBelow("/etc", (path) => !mountsOf(config).includes(path));
}

/** Adds to the record. The administrator may have created other paths after an interruption. */
async function createdPaths(
  { config, blueprints }: Site,
  database: PackageDatabase,
  entriesBefore: readonly string[],
): Promise<Record<string, readonly string[]>> {
  const [before, after] = [new Set(entriesBefore), entriesOfEtc(config)];
  const installed = new Set((await database.installed()).map(({ name }) => name));
  const isInstalled = installedFileTest(config);
  const created = { ...recallProgress(config).created };
  const rootsOf = ({ machine }: Blueprint) =>
    createdRoots(before, after, machine, installed)
      .filter((path) => after.get(path) !== false || isInstalled(path));
  const roots = new Map(blueprints.map((each) => [each.group, rootsOf(each)]));
  const all = [...new Set([...roots.values()].flat())];
  const users = await usersOfPaths(all, [...after.keys()], blueprints, database);
  for (const [group, paths] of roots) {
    const own = paths.filter((path) => users.get(path)!.includes(group));
    created[group] = [...new Set([...created[group] ?? [], ...own])];
  }
  return created;
}

/** The package database decides, because zypper also fails if one repository is unreachable. */
async function install(
  installer: Installer,
  wanted: readonly WantedPackage[],
  database: PackageDatabase,
  { node, blueprints }: Site,
): Promise<void> {
  const { refresh, repair, install, simulate, replaced } = installer;
  const namesOf = async () => (await database.installed()).map(({ name }) => name);
  const present = await namesOf();
  const missing = wanted.filter(({ name }) => !present.includes(name));
  if (missing.length === 0) return;
  const isComplete = async () =>
    new Set(await namesOf()).isSupersetOf(new Set(missing.map(({ name }) => name)));
  // One unreachable repository fails the refresh, although the others may have the packages.
  if (refresh) await attempt(refresh);
  let failure: string | null = null;
  for (const request of requestsOf(installer, missing)) {
    const trial = await runToEnd([...install, ...simulate, ...request], TIMEOUT_MS, {
      LC_ALL: "C",
    });
    const changed = replaced(trial.stdout).filter((name) => present.includes(name));
    if (changed.length > 0) {
      throw new CommandError(
        `the installation would upgrade or replace ${listed(changed)}, which running services ` +
          `may use. Upgrade or remove these packages on ${node} first`,
      );
    }
    failure = await attempt([OFFLINE, ...install, ...request]);
    // An offline systemctl 257 fails at "enable --now". The gates still stop the units of the groups.
    if (failure !== null && repair && trial.outcome === "succeeded") await attempt(repair);
    if (await isComplete()) return;
  }
  const origins = listed([...new Set(blueprints.map(({ origin }) => origin))]);
  const versions = missing.filter(({ name }) => leading(missing).includes(name))
    .map(({ name, version }) => `${name} ${version}`.trim());
  const cause = failure === null ? "." : `:\n${failure}`;
  const needed = `${listed(versions)}, or other versions of the same release series`;
  throw new CommandError(
    `the packages could not be installed${cause}\n${node} needs ${needed}. Give ${node} the ` +
      `repositories and module streams of ${origins}, or upgrade ${origins}, and run this command again`,
  );
}

/** Returns the end of the messages if the command fails, and otherwise null. */
async function attempt(command: readonly string[]): Promise<string | null> {
  const environment = [...QUIET_ENVIRONMENT, INSTALLATION_MARK];
  const result = await runToEnd(["env", ...environment, ...command], TIMEOUT_MS);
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
  const links = await Array.fromAsync(Deno.readDir("/etc/rc3.d")).catch(ignoreMissing) ?? [];
  const scripts = links.flatMap(({ name }) => /^S\d\d(.+?)(\.sh)?$/.exec(name)?.[1] ?? []);
  return [
    ...new Set([...lines.map((it) => it.split(" ")[0]!), ...scripts.map((it) => `${it}.service`)]),
  ];
}
