/**
 * Describes the services of a group on the node that runs them, which is the origin of the copy. It observes
 * and scans them as the agents do, so that a node with everything in the blueprint has no difference to report.
 */
import { Buffer } from "node:buffer";
import { resolve } from "node:path";
import { letsUsersLogIn } from "../../../../base/known_services.ts";
import { pathsIn, settingsIn } from "../../../../base/settings_file.ts";
import { writtenName } from "../../../../config/constraints/instances.ts";
import { mountPointOf } from "../../../../config/constraints/kind_traits.ts";
import type { Config, GroupConfig } from "../../../../config/types.ts";
import { readTextOrEmpty } from "../../../../os/best_effort.ts";
import { statIfExists } from "../../../../os/disk/file_errors.ts";
import { listeningSockets } from "../../../../os/net/listeners.ts";
import { cgroupDirectory, pidsBelow } from "../../../../os/process/cgroup.ts";
import { executableOf, identityOf } from "../../../../os/process/process.ts";
import { withTimeout } from "../../../../os/process/timers.ts";
import { recordedPaths } from "../../../../resource/comparison/copied.ts";
import { isCommonFolder, matcherOf } from "../../../../resource/comparison/exclusions.ts";
import { FileView } from "../../../../resource/comparison/file_view.ts";
import { type Inventory, MAX_ITEMS, MISSING } from "../../../../resource/comparison/inventory.ts";
import { queryWith } from "../../../../resource/comparison/packages.ts";
import { Scan } from "../../../../resource/comparison/scan.ts";
import { type Subject, subjectsOf } from "../../../../resource/comparison/subjects.ts";
import { treeOf } from "../../../../resource/comparison/trees.ts";
import { showSettings, startedPaths } from "../../../../resource/comparison/units.ts";
import { referencedFiles } from "../../../../resource/host/named_files.ts";
import { observeService } from "../../../../resource/profile/observation.ts";
import { ownersIn } from "../../../../resource/profile/owners.ts";
import type { Profile } from "../../../../resource/profile/profile_types.ts";
import { residentsOf } from "../../../../resource/profile/residents.ts";
import { gatedUnitOf } from "../../../../resource/systemd/start_gate.ts";
import { hasSystemd, showParts, showUnit } from "../../../../resource/systemd/systemctl.ts";
import type { ServiceFile } from "../../../remote/messages.ts";
import { exists } from "../../../remote/service_files.ts";
import { warnUnlessGone } from "../../../scan_errors.ts";
import type { Blueprint, OriginMachine } from "../../blueprint.ts";
import { type Need, wantedAccounts } from "./account_tables.ts";
import { openDatabase, type PackageDatabase } from "./package_database.ts";
import { packFiles } from "./origin_files.ts";
import { type NamedPath, wantedPackages } from "./origin_packages.ts";
import { describeTree, isInTrees, toolObstacles } from "./program_trees.ts";
import { listOriginFiles } from "./remainder.ts";

const TIMEOUT_MS = 600_000;
/** Workers load the same modules, so the first processes of a service suffice. */
const MAX_EXAMINED = 100;
/** The tag of an ACL's entry for a user, from include/uapi/linux/posix_acl.h. */
const ACL_USER = 0x02;

/** The places in which a path that the settings name says nothing about a package of the service. */
const SYSTEM =
  /^\/(etc|boot|dev|proc|sys|run|tmp|var\/(run|log)|(usr\/)?lib\/(modules|systemd))(\/|$)/;
/** The items that the profile and later edits may add to an inventory. */
const SPARE_ITEMS = 200;

/** Null if the group has nothing to compare. It changes nothing. */
export function describeServices(
  config: Config,
  name: string,
  origin: string,
): Promise<Blueprint | null> {
  const group = config.groups.find((each) => each.name === name)!;
  return withTimeout(TIMEOUT_MS, async (signal) => {
    const { profile, loaded, started, units, unexamined } = await observe(group, origin, signal);
    const subject = subjectsOf(config, (each) => each === name ? profile : undefined)
      .find((each) => each.group === writtenName(name));
    if (subject === undefined) return null;
    const query = queryWith(signal);
    const database = await openDatabase(query);
    const whole = await programTrees(subject, [...started, ...loaded], database);
    const covered = [config.file, config.cluster.keyFile].map((path) => resolve(path))
      .concat(referencedFiles(config).filter((it) => it.kind === "script").map((it) => it.path));
    const unitSettings = (unit: string) => showSettings(unit, signal);
    const scan = new Scan(subject, { query, covered, unitSettings, arrival: whole });
    const inventory = await scan.run();
    const { items, roots, failure } = inventory;
    const found = items.filter(({ value }) => value !== MISSING);
    const present = found.filter(({ kind }) => kind === "file").map((it) => it.name);
    const programs = found.filter((it) => it.kind === "program" && it.value !== "packaged")
      .map((it) => it.name).filter((path) => path.startsWith("/"));
    const owners = await database?.ownersOf([...present, ...loaded]) ?? new Map();
    const links = [...await linksToData(present, scan.view), ...whole.links];
    const trees = await Promise.all(whole.trees.map((path) => describeTree(config, name, path)));
    const isOwn = (path: string) =>
      path.startsWith("/etc/") || links.includes(path) || !owners.has(path);
    const paths = [...whole.links, ...present.filter(isOwn), ...programs];
    const place = { config, view: scan.view, database };
    const { files, targets, problems } = await packFiles(place, paths, { links, trees });
    const hasLogins = subject.hasStorage && letsUsersLogIn(present);
    const owning = [...profile.owners.groups, ...files.map((it) => `${it.group}`)];
    const residents = await residentsOf(group.resources);
    const options = { hasLogins, residents, except: subject.except, owning };
    const needs = [...needsOf(inventory, files), ...await ownersOfTrees(whole.trees, signal)];
    const named = await namedPaths(files, started, place);
    const packages = await wantedPackages(database, found, new Map([...owners, ...targets]), named);
    const machine = {
      ...{ trees, units, instanceFolders: instanceFolders(units, roots) },
      room: MAX_ITEMS - SPARE_ITEMS - Math.max(items.length, roots.length),
      packages: await database?.installed() ?? [],
      // The scripts of the configuration are copied with it.
      files: await listOriginFiles([...subject.mounts, ...covered], database),
    };
    return {
      ...{ group: name, origin, files, roots, present, machine, architecture: Deno.build.arch },
      programs: [...new Set([...programs, ...loaded.filter((path) => isInTrees(path, trees))])],
      ...await wantedAccounts(needs, options, scan.view),
      recorded: recordedPaths(config, group),
      packageFormat: database?.format ?? null,
      packages: packages.filter((each) => !matcherOf(subject.except)(`package:${each.name}`)),
      obstacles: [...failure ? [failure] : [], ...problems, ...await toolObstacles(trees)].map((
        text,
      ) =>
        `${origin}: the configuration of group ${name} cannot be copied: ${text}. To leave out ` +
        "a path, list it in the key compare_except"
      ).concat([...unexamined].map((text) => `${origin}: group ${name}: ${text}`)),
    };
  });
}

/**
 * The directories of the programs that no package owns, and those that the key `compare` lists. The
 * `links` lead to them, such as /opt/app to /opt/app-1.2.
 */
async function programTrees(
  { leads, observed, except, mounts }: Subject,
  used: readonly string[],
  database: PackageDatabase | null,
): Promise<{ trees: string[]; links: string[] }> {
  const [view, isExcepted] = [new FileView(mounts), matcherOf(except)];
  const listed = leads.filter(({ kind, name }) =>
    kind === "program" || kind === "listed" && treeOf(name) === name
  ).map(({ name }) => name);
  const found = new Map<string, string>();
  for (const name of new Set([...used, ...listed, ...observed.programs])) {
    const { path, info } = await view.resolve(name);
    const tree = name.startsWith("/") && info !== null ? treeOf(path) : undefined;
    if (tree === undefined || isExcepted(tree) || isExcepted(path)) continue;
    if ((await view.resolve(tree)).info?.isDirectory) found.set(name, tree);
  }
  const packaged = await database?.ownersOf([...new Set(found.values())]);
  const own = [...found].filter(([, tree]) => !packaged?.has(tree));
  const links = own.flatMap(([name]) => treeOf(name) ?? [])
    .filter((path) => Deno.lstatSync(path).isSymlink);
  return { trees: [...new Set(own.map(([, tree]) => tree))].sort(), links: [...new Set(links)] };
}

/** The files are copied by name, so their owners only have to exist. */
async function ownersOfTrees(trees: readonly string[], signal: AbortSignal): Promise<Need[]> {
  if (trees.length === 0) return [];
  const owners = await ownersIn(trees, signal);
  return (["user", "group"] as const).flatMap((kind) =>
    owners[`${kind}s`].filter((name) => name !== "root").map((name) => ({
      kind,
      name,
      isFixed: false,
    }))
  );
}

/** The paths of single packages that the units start or the settings name, also behind links. */
async function namedPaths(
  files: readonly ServiceFile[],
  started: readonly string[],
  { view, database }: { view: FileView; database: PackageDatabase | null },
): Promise<NamedPath[]> {
  const named = files.flatMap(({ path, base64, link }) => {
    // The target of a link such as sites-enabled/shop is in use, although its directory is not.
    const text = link !== undefined && statIfExists(path)?.isFile
      ? readTextOrEmpty(path)
      : Buffer.from(base64 ?? "", "base64").toString();
    const settings = settingsIn(path, text);
    return settings === undefined ? [] : pathsIn(settings);
  });
  const found = new Set<string>();
  for (const name of new Set([...started, ...named].map((path) => resolve(path)))) {
    if (SYSTEM.test(name)) continue;
    const { path, info } = await view.resolve(name);
    if (info !== null || view.isMounted(path) && exists(name)) found.add(name);
    if (info !== null && !SYSTEM.test(path)) found.add(path);
  }
  return [...await database?.ownersOf([...found]) ?? []]
    .map(([path, owner]) => ({
      path,
      owner,
      isDirectory: statIfExists(path)?.isDirectory === true,
    }));
}

/** The other files of these directories may belong to instances outside the cluster. */
function instanceFolders(units: OriginMachine["units"], roots: readonly string[]): string[] {
  const instances = units.flatMap(({ unit }) => /@(\w.*)\./.exec(unit)?.[1] ?? []);
  const folders = roots.filter((path) => instances.some((name) => path.includes(name)))
    .flatMap((path) => /^\/etc\/[^/]+(?=\/)/.exec(path)?.[0] ?? []);
  return [...new Set(folders)].filter((path) => !roots.includes(path) && !isCommonFolder(path));
}

/** Such a link has often replaced a directory of a package, which the package would not bring along. */
async function linksToData(paths: readonly string[], view: FileView): Promise<string[]> {
  const links = [];
  for (const path of paths) if (view.isMounted((await view.resolve(path)).path)) links.push(path);
  return links;
}

/** The processes are found through their units, because the profile of an agent may come from the network. */
async function observe(
  { resources }: GroupConfig,
  node: string,
  signal: AbortSignal,
): Promise<
  & { profile: Profile; loaded: string[]; started: string[]; unexamined: Set<string> }
  & Pick<OriginMachine, "units">
> {
  const listening = new Map(await listeningSockets());
  const [services, pids] = [[], []] as [Profile["services"][number][], number[]];
  const units: OriginMachine["units"][number][] = [];
  const started: string[] = [];
  for (const resource of hasSystemd() ? resources : []) {
    const unit = gatedUnitOf(resource);
    if (unit === undefined) continue;
    const state = await showUnit(unit, signal);
    const all = [state, ...await showParts(state, signal)];
    units.push(...all.map(({ Id }) => ({ main: unit, unit: Id })));
    for (const { Id } of all) started.push(...startedPaths(await showSettings(Id, signal)));
    const own = all.filter((it) => it.ControlGroup !== "")
      .flatMap(({ ControlGroup }) => cgroupDirectory(ControlGroup) ?? []).flatMap(pidsBelow);
    services.push(
      await observeService(resource.id, own.flatMap((it) => identityOf(it) ?? []), listening),
    );
    pids.push(...own.slice(0, MAX_EXAMINED));
  }
  const data = resources.flatMap((each) => mountPointOf(each) ?? [])
    .filter((path) => statIfExists(path) !== undefined);
  const owners = data.length > 0 ? await ownersIn(data, signal) : { users: [], groups: [] };
  const profile = { node, edition: 0, changed: 0, services, owners };
  const unexamined = new Set<string>();
  return { profile, units, started, unexamined, loaded: await loadedFiles(pids, unexamined) };
}

/** The executables and shared libraries of processes, which include the modules of other packages. */
async function loadedFiles(pids: readonly number[], warnings: Set<string>): Promise<string[]> {
  const found = new Set(pids.flatMap((pid) => executableOf(pid) ?? []));
  for (const pid of pids) {
    const maps =
      await Deno.readTextFile(`/proc/${pid}/maps`).catch(warnUnlessGone(pid, warnings)) ?? "";
    for (const [, path] of maps.matchAll(/ (\/\S+\.so[.\d]*)( \(deleted\))?$/gm)) found.add(path!);
  }
  return [...found];
}

/** The owners of configuration files only have to exist, because files are copied by name. */
function needsOf({ items, accounts = [] }: Inventory, files: readonly ServiceFile[]): Need[] {
  const named = (kind: Need["kind"], name: string | number) =>
    typeof name === "string" && name !== "root" ? [{ kind, name, isFixed: false }] : [];
  return [
    ...[...items, ...accounts].flatMap(({ kind, name, value, hasAnyId }) =>
      kind === "user" || kind === "group"
        ? { kind, name, isFixed: !hasAnyId && value !== "exists" }
        : []
    ),
    ...files.flatMap(({ user, group, acls = {} }) => [
      ...named("user", user),
      ...named("group", group),
      ...Object.values(acls).flat()
        .flatMap(({ tag, account }) => named(tag === ACL_USER ? "user" : "group", account)),
    ]),
  ];
}
