/** Collects the signs of where a service keeps its files. It changes nothing. */
import { dirname, join } from "node:path";
import { builtInDirectory } from "../../base/known_services.ts";
import { pathsIn } from "../../base/settings_file.ts";
import { namesIn } from "../../os/best_effort.ts";
import { descriptorInfo } from "../../os/process/held_file.ts";
import type { FileView } from "../../resource/comparison/file_view.ts";
import { showProperty, unitsIn } from "../../resource/systemd/systemctl.ts";
import { filesBelow, writtenFile } from "./contents.ts";
import type { Clue } from "./directories.ts";
import { type Account, accounts, homeClues, ownAccounts } from "./homes.ts";
import { warnUnlessGone } from "../scan_errors.ts";
import type { Service } from "./service.ts";
import { documentRootsIn } from "./settings.ts";

/** The directories whose entries are searched for the files of an account, besides unusual ones. */
const AREAS = [
  "/var",
  "/var/lib",
  "/var/spool",
  "/var/cache",
  "/var/log",
  "/var/www",
  "/srv",
  "/opt",
  "/mnt",
];
const USUAL =
  /^\/(s?bin|boot|dev|etc|home|lib(x?32|64)?|lost\+found|media|mnt|opt|proc|root|run|srv|sys|tmp|usr|var)$/;
/** Their existence does not show that anybody has prepared them for a service. */
const ON_EVERY_SYSTEM = ["/home", "/srv", "/var/lib/misc"];

/** The view keeps the search out of the file systems that may not respond. */
export async function cluesOf(
  service: Service,
  hasVolume: boolean,
  view: FileView,
  warnings: Set<string>,
  signal: AbortSignal,
): Promise<Clue[]> {
  const { name, packaged, settings } = service;
  const own = ownAccounts(service);
  const builtIn = builtInDirectory(name);
  const all: Clue[] = [
    ...await ofProcesses(service, warnings),
    ...await ofUnits(service, signal),
    ...await ofAccounts(own, view),
    ...builtIn ? [uses(builtIn.path, `it holds ${builtIn.content}`)] : [],
    ...settings.flatMap((file) => [
      ...documentRootsIn(file).map((path) => uses(path, `${file.path} serves files from it`)),
      ...pathsIn(file).map((
        path,
      ) => ({ path, kind: "named", why: `${file.path} names it` } as const)),
    ]),
    ...await homeClues(service, hasVolume, view),
    ...packaged.filter((path) => /^\/(var|srv)\//.test(path))
      .map((
        path,
      ) => ({ path, kind: "packaged", why: `a package of ${name} contains it` } as const)),
  ];
  const found = await located(all, own, view);
  found.push(...await located(await ofLogs(name, found, view), own, view));
  // The instance `-` of Postfix is its default one.
  return /@[^-]/.test(name) ? found.map((it) => ({ ...it, isOfInstance: true })) : found;
}

/** A service may keep records among its logs, in files that it opens only for a moment. */
async function ofLogs(name: string, clues: readonly Clue[], view: FileView): Promise<Clue[]> {
  const folders = new Set(clues.flatMap(({ path }) => /^\/var\/log\/[^/]+/.exec(path)?.[0] ?? []));
  const files = [];
  for (const folder of folders) files.push(...await filesBelow(folder, view));
  return files.map((path) => uses(path, `${name} keeps files in it`));
}

function uses(path: string, why: string): Clue {
  return { path, kind: "uses", why };
}

/** Replaces each path by its real directory, and drops those that do not exist. */
async function located(
  clues: readonly Clue[],
  own: readonly Account[],
  view: FileView,
): Promise<Clue[]> {
  const found: Clue[] = [];
  for (const clue of clues) {
    const { path, info } = await view.resolve(clue.path);
    if (!info?.isDirectory && !info?.isFile && !view.isMounted(path)) continue;
    const link = path === clue.path ? undefined : await firstLinkIn(clue.path, view);
    const folder = info?.isFile ? dirname(path) : path;
    const isOwn = path.startsWith("/var/") && own.some(({ uid }) => uid === info?.uid);
    found.push({
      ...clue,
      path: await withOwnParents(folder, view),
      ...(link && { link }),
      ...(info?.isFile && (clue.kind === "uses" || isOwn) && { file: writtenFile(path) }),
      ...(info?.isDirectory && ON_EVERY_SYSTEM.includes(path) && namesIn(path).length === 0 &&
        { isUnused: true }),
    });
  }
  return found;
}

async function firstLinkIn(path: string, view: FileView): Promise<string | undefined> {
  let start = "/";
  for (const name of path.split("/")) {
    start = join(start, name);
    if ((await view.resolve(start)).path !== start) return start;
  }
  return undefined;
}

/** An open file may be one of many below a directory that was made for the service. */
async function withOwnParents(folder: string, view: FileView): Promise<string> {
  if (/^\/(home|opt|usr|var)\//.test(folder)) return folder;
  const ownerOf = async (path: string) => (await view.resolve(path)).info?.uid;
  const owner = await ownerOf(folder);
  const isPart = owner && dirname(folder) !== "/" && await ownerOf(dirname(folder)) === owner;
  return isPart ? await withOwnParents(dirname(folder), view) : folder;
}

function entriesOf(folder: string): string[] {
  return namesIn(folder).map((name) => join(folder, name));
}

async function ofProcesses({ name, processes }: Service, warnings: Set<string>): Promise<Clue[]> {
  const [written, entered] = [new Set<string>(), new Set<string>()];
  for (const { pid } of processes) {
    const warn = warnUnlessGone(pid, warnings);
    const targetOf = async (link: string) => await Deno.readLink(link).catch(warn) ?? "";
    entered.add(await targetOf(`/proc/${pid}/cwd`)).add(await targetOf(`/proc/${pid}/root`));
    for (const link of entriesOf(`/proc/${pid}/fd`)) {
      const info = await descriptorInfo(link).catch(warn);
      if (info?.isWritable) written.add(await targetOf(link));
    }
    const maps = await Deno.readTextFile(`/proc/${pid}/maps`).catch(warn) ?? "";
    for (const [, path] of maps.matchAll(/^\S+ .w.s \S+ \S+ \S+ +(\/.*)$/gm)) written.add(path!);
  }
  return [
    ...[...written].map((path) => uses(path, `${name} writes to it`)),
    ...[...entered].map((path) => ({ path, kind: "named", why: `${name} works in it` } as const)),
  ].filter(({ path }) => path.startsWith("/"));
}

async function ofUnits({ name, units }: Service, signal: AbortSignal): Promise<Clue[]> {
  const ids = units.map(({ Id }) => Id).filter((id) => id.endsWith(".service"));
  const clues: Clue[] = [];
  const bases = { StateDirectory: "/var/lib/", ReadWritePaths: "", WorkingDirectory: "" };
  for (const [key, base] of Object.entries(bases)) {
    const kind = key === "WorkingDirectory" ? "named" : "uses";
    for (const word of (await showProperty(key, ids, signal)).flatMap(unitsIn)) {
      const path = base + word.replace(/^[-+!]+/, "");
      if (path.startsWith("/")) clues.push({ path, kind, why: `it is in ${key}= of ${name}` });
    }
  }
  return clues;
}

async function ofAccounts(own: readonly Account[], view: FileView): Promise<Clue[]> {
  if (own.length === 0) return [];
  const all = accounts();
  const isOwnGroup = (gid: number) => all.filter((each) => each.gid === gid).length === 1;
  const unusual = entriesOf("/").filter((path) => !USUAL.test(path));
  const paths = [...unusual, ...own.map(({ home }) => home).filter((it) => it.startsWith("/"))];
  for (const area of [...AREAS, ...unusual]) {
    if ((await view.resolve(area)).info?.isDirectory) paths.push(...entriesOf(area));
  }
  const clues: Clue[] = [];
  for (const path of paths) {
    const { info } = await view.resolve(path);
    const owner = info && (info.isDirectory || path.startsWith("/var/")) &&
      own.find(({ uid, gid }) =>
        uid === info.uid || gid === info.gid && isOwnGroup(gid) && (info.mode! & 0o020) !== 0
      );
    if (owner) clues.push(uses(path, `it belongs to the account ${owner.name}`));
  }
  return clues;
}
