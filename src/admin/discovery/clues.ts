/** Collects the signs of where a service keeps its files. It changes nothing. */
import { dirname, join } from "node:path";
import { schemesOfService } from "../../base/known_services.ts";
import { namesIn, readTextOrEmpty } from "../../os/best_effort.ts";
import { descriptorInfo } from "../../os/process/held_file.ts";
import { showProperty, unitsIn } from "../../resource/systemd/systemctl.ts";
import type { Clue, ForeignTest } from "./directories.ts";
import type { Service } from "./service.ts";
import { pathsIn, usesHomes } from "./settings.ts";

/** The accounts that many services share. Their files say nothing about one of them. */
const SHARED_ACCOUNTS = ["root", "daemon", "nobody", "bin", "sys"];
const FIRST_PERSON = 1000;
/** The directories whose entries are searched for the files of an account, besides unusual ones. */
const AREAS = ["/var", "/var/lib", "/var/spool", "/var/cache", "/var/www", "/srv", "/opt", "/mnt"];
const USUAL =
  /^\/(s?bin|boot|dev|etc|home|lib\w*|lost\+found|media|mnt|opt|proc|root|run|srv|sys|tmp|usr|var)$/;

/** The directories that the servers of a protocol use without a setting. */
const MAILBOXES = uses("/var/mail", "it holds the mailboxes of local users");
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

/** A foreign file system is never entered, because it may not respond. */
export async function cluesOf(
  service: Service,
  whyForeign: ForeignTest,
  signal: AbortSignal,
): Promise<Clue[]> {
  const { name, packaged, settings } = service;
  const all: Clue[] = [
    ...await ofProcesses(service),
    ...await ofUnits(service, signal),
    ...ofAccounts(service, whyForeign),
    ...BUILT_IN[schemesOfService(name)[0] ?? ""] ?? [],
    ...settings.flatMap((file) =>
      pathsIn(file).map((path) => ({ path, kind: "named", why: `${file.path} names it` } as const))
    ),
    ...ofHomes(service),
    ...packaged.filter((path) => /^\/(var|srv)\//.test(path))
      .map((
        path,
      ) => ({ path, kind: "packaged", why: `a package of ${name} contains it` } as const)),
  ];
  return all.flatMap((clue) => {
    const path = whyForeign(clue.path) === undefined ? directoryOf(clue.path) : clue.path;
    return path === undefined ? [] : [{ ...clue, path }];
  });
}

function uses(path: string, why: string): Clue {
  return { path, kind: "uses", why };
}

/** The real path of a directory, or of the directory of a file. */
function directoryOf(path: string): string | undefined {
  try {
    const real = Deno.realPathSync(path);
    const { isDirectory, isFile } = Deno.statSync(real);
    return isDirectory ? real : isFile ? dirname(real) : undefined;
  } catch {
    return undefined;
  }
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
  const each = (paths: Set<string>, why: string) =>
    [...paths].filter((path) => path.startsWith("/")).map((path) => uses(path, why));
  return [...each(written, `${name} writes to it`), ...each(entered, `${name} works in it`)];
}

async function ofUnits({ name, units }: Service, signal: AbortSignal): Promise<Clue[]> {
  const ids = units.map(({ Id }) => Id).filter((id) => id.endsWith(".service"));
  const clues: Clue[] = [];
  const bases = { StateDirectory: "/var/lib/", ReadWritePaths: "", WorkingDirectory: "" };
  for (const [key, base] of Object.entries(bases)) {
    for (const word of (await showProperty(key, ids, signal)).flatMap(unitsIn)) {
      const path = base + word.replace(/^[-+!]+/, "");
      if (path.startsWith("/")) clues.push(uses(path, `it is in ${key}= of ${name}`));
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
function ofAccounts({ name, users }: Service, whyForeign: ForeignTest): Clue[] {
  const all = accounts();
  const own = all.filter((each) =>
    [...users, name].includes(each.name) && !SHARED_ACCOUNTS.includes(each.name)
  );
  if (own.length === 0) return [];
  const isOwnGroup = (gid: number) => all.filter((each) => each.gid === gid).length === 1;
  const isLocal = (path: string) => whyForeign(path) === undefined;
  const unusual = entriesOf("/").filter((path) => !USUAL.test(path) && isLocal(path));
  const entries = [...unusual, ...[...AREAS, ...unusual].filter(isLocal).flatMap(entriesOf)];
  return entries.filter(isLocal).flatMap((path) => {
    const info = lstatOf(path);
    const owner = info?.isDirectory &&
      own.find(({ uid, gid }) =>
        uid === info.uid || gid === info.gid && isOwnGroup(gid) && (info.mode! & 0o020) !== 0
      );
    return owner ? [uses(path, `it belongs to the account ${owner.name}`)] : [];
  });
}

function lstatOf(path: string): Deno.FileInfo | undefined {
  try {
    return Deno.lstatSync(path);
  } catch {
    return undefined;
  }
}

/** The whole parent directory is proposed, so that the homes of later users are replicated too. */
function ofHomes({ settings }: Service): Clue[] {
  const file = settings.find(usesHomes);
  if (file === undefined) return [];
  return accounts().filter(({ uid, home }) => uid >= FIRST_PERSON && /^\/[^/]+\/./.test(home))
    .map(({ home }) => ({
      path: home.startsWith("/home/") ? "/home" : home,
      kind: "named",
      why: `${file.path} refers to the home directories of users`,
    }));
}
