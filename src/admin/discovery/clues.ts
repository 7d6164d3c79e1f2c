/** Collects the signs of where a service keeps its files. It changes nothing. */
import { dirname, join } from "node:path";
import { schemesOfService } from "../../base/known_services.ts";
import { pathsIn } from "../../base/settings_file.ts";
import { namesIn, readTextOrEmpty } from "../../os/best_effort.ts";
import { descriptorInfo } from "../../os/process/held_file.ts";
import type { FileView } from "../../resource/comparison/file_view.ts";
import { showProperty, unitsIn } from "../../resource/systemd/systemctl.ts";
import type { Clue } from "./directories.ts";
import type { Service } from "./service.ts";
import { documentRootsIn, usesHomes } from "./settings.ts";

/** The accounts that many services share. Their files say nothing about one of them. */
const SHARED_ACCOUNTS = ["root", "daemon", "nobody", "bin", "sys"];
/** The ids of people. Debian gives higher ones to some daemons. */
const PEOPLE = { first: 1000, last: 59_999 } as const;
/** The directories whose entries are searched for the files of an account, besides unusual ones. */
const AREAS = ["/var", "/var/lib", "/var/spool", "/var/cache", "/var/www", "/srv", "/opt", "/mnt"];
const USUAL =
  /^\/(s?bin|boot|dev|etc|home|lib(x?32|64)?|lost\+found|media|mnt|opt|proc|root|run|srv|sys|tmp|usr|var)$/;
/** Limits the search for symbolic links in a data directory. */
const WALK = { levels: 4, entries: 20_000 } as const;

const MAILBOXES = uses("/var/mail", "it holds the mailboxes of local users");
/** The directories that the servers of a protocol use without a setting. */
const BUILT_IN: Readonly<Record<string, readonly Clue[]>> = {
  smtp: [MAILBOXES],
  imap: [MAILBOXES],
  ftp: [uses("/srv/ftp", "it holds the files of anonymous users")],
};

interface Account {
  readonly name: string;
  readonly uid: number;
  readonly gid: number;
  readonly home: string;
}

/** The view keeps the search out of the file systems that may not respond. */
export async function cluesOf(
  service: Service,
  view: FileView,
  signal: AbortSignal,
): Promise<Clue[]> {
  const { name, packaged, settings } = service;
  const all: Clue[] = [
    ...await ofProcesses(service),
    ...await ofUnits(service, signal),
    ...await ofAccounts(service, view),
    ...builtInClues(name),
    ...settings.flatMap((file) => [
      ...documentRootsIn(file).map((path) => uses(path, `${file.path} serves files from it`)),
      ...pathsIn(file).map((
        path,
      ) => ({ path, kind: "named", why: `${file.path} names it` } as const)),
    ]),
    ...ofHomes(service, view),
    ...packaged.filter((path) => /^\/(var|srv)\//.test(path))
      .map((
        path,
      ) => ({ path, kind: "packaged", why: `a package of ${name} contains it` } as const)),
  ];
  // The instance `-` of Postfix is its default one.
  return await located(
    /@[^-]/.test(name) ? all.map((it) => ({ ...it, isOfInstance: true })) : all,
    view,
  );
}

/** The clues that follow from the name of a service alone. */
export function builtInClues(service: string): readonly Clue[] {
  return BUILT_IN[schemesOfService(service)[0] ?? ""] ?? [];
}

/** The directories to which the symbolic links in the upper levels of a directory lead. */
export async function cluesBehindLinks(root: string, view: FileView): Promise<Clue[]> {
  const [found, waiting]: [Clue[], [string, number][]] = [[], [[root, 1]]];
  let left: number = WALK.entries;
  // The loop also visits the entries that it adds.
  for (const [folder, level] of waiting) {
    if (view.isMounted(folder)) continue;
    try {
      for await (const { name, isDirectory, isSymlink } of Deno.readDir(folder)) {
        if (--left < 0) return found;
        const path = join(folder, name);
        if (isDirectory && level < WALK.levels) waiting.push([path, level + 1]);
        const target = isSymlink ? await view.resolve(path) : undefined;
        if (!target?.info?.isDirectory) continue;
        found.push({ path: target.path, kind: "named", why: `${path} is a link to it` });
      }
    } catch (error) {
      if (!(error instanceof Deno.errors.NotFound)) throw error;
    }
  }
  return found;
}

function uses(path: string, why: string): Clue {
  return { path, kind: "uses", why };
}

/** Replaces each path by its real directory, and drops those that do not exist. */
async function located(clues: readonly Clue[], view: FileView): Promise<Clue[]> {
  const found: Clue[] = [];
  for (const clue of clues) {
    const { path, info } = await view.resolve(clue.path);
    if (!info?.isDirectory && !info?.isFile && !view.isMounted(path)) continue;
    const link = path === clue.path ? undefined : await firstLinkIn(clue.path, view);
    const folder = info?.isFile ? dirname(path) : path;
    found.push({ ...clue, path: await withOwnParents(folder, view), ...(link && { link }) });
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

async function ofProcesses({ name, processes }: Service): Promise<Clue[]> {
  const [written, entered] = [new Set<string>(), new Set<string>()];
  const targetOf = (link: string) => Deno.readLink(link).catch(() => "");
  for (const { pid } of processes) {
    entered.add(await targetOf(`/proc/${pid}/cwd`)).add(await targetOf(`/proc/${pid}/root`));
    for (const link of entriesOf(`/proc/${pid}/fd`)) {
      const info = await descriptorInfo(link).catch(() => undefined);
      if (info?.isWritable) written.add(await targetOf(link));
    }
    const maps = await Deno.readTextFile(`/proc/${pid}/maps`).catch(() => "");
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

function accounts(): Account[] {
  return readTextOrEmpty("/etc/passwd").split("\n").map((line) => line.split(":"))
    .map(([name = "", , uid, gid, , home = ""]) => ({
      name,
      uid: Number(uid),
      gid: Number(gid),
      home,
    }));
}

/** A daemon that runs as root, or is stopped, often has an account of its own name for its workers. */
async function ofAccounts({ name, users }: Service, view: FileView): Promise<Clue[]> {
  const all = accounts();
  const own = all.filter((each) =>
    [...users, name].includes(each.name) && !SHARED_ACCOUNTS.includes(each.name)
  );
  if (own.length === 0) return [];
  const isOwnGroup = (gid: number) => all.filter((each) => each.gid === gid).length === 1;
  const unusual = entriesOf("/").filter((path) => !USUAL.test(path));
  const paths = [...unusual, ...own.map(({ home }) => home).filter((it) => it.startsWith("/"))];
  for (const area of [...AREAS, ...unusual]) {
    if ((await view.resolve(area)).info?.isDirectory) paths.push(...entriesOf(area));
  }
  const clues: Clue[] = [];
  for (const path of paths) {
    const { info } = await view.resolve(path);
    const owner = info?.isDirectory &&
      own.find(({ uid, gid }) =>
        uid === info.uid || gid === info.gid && isOwnGroup(gid) && (info.mode! & 0o020) !== 0
      );
    if (owner) clues.push(uses(path, `it belongs to the account ${owner.name}`));
  }
  return clues;
}

/** All of /home is proposed, so that the homes of later users and of a directory service are included. */
function ofHomes({ settings }: Service, view: FileView): Clue[] {
  const file = settings.find(usesHomes);
  if (file === undefined) return [];
  const elsewhere = accounts().filter(({ uid }) => uid >= PEOPLE.first && uid <= PEOPLE.last)
    .map(({ home }) => home).filter((home) => /^\/(?!home\/)[^/]+\/./.test(home));
  const isUsed = view.isMounted("/home") || namesIn("/home").length > 0;
  const why = `${file.path} refers to the home directories of users`;
  return [...isUsed ? ["/home"] : [], ...elsewhere].map((path) => ({ path, kind: "home", why }));
}
