/** Finds the home directories of users, and those of administrators, which every node must keep. */
import { dirname, join, resolve } from "node:path";
import { errorMessage } from "../../base/errors.ts";
import { CommandError } from "../../base/exit.ts";
import { letsUsersLogIn } from "../../base/known_services.ts";
import { namesIn, readTextOrEmpty } from "../../os/best_effort.ts";
import { statIfExists } from "../../os/disk/file_errors.ts";
import { isWithin } from "../../os/disk/mount_table.ts";
import type { FileView } from "../../resource/comparison/file_view.ts";
import type { Query } from "../../resource/comparison/packages.ts";
import { missingPrograms } from "../../resource/process/program_needs.ts";
import { ADMINISTRATIVE_GROUPS, isPerson, MAIL_SPOOL } from "../../resource/profile/residents.ts";
import type { Administrator, Clue } from "./directories.ts";
import type { Service } from "./service.ts";
import { sudoersIn } from "./settings.ts";

/** The accounts that many services share. Their files say nothing about one of them. */
const SHARED_ACCOUNTS = ["root", "daemon", "nobody", "bin", "sys"];
/** The bit of CAP_SETUID, from include/uapi/linux/capability.h. */
const SETUID = 1n << 7n;

/** A row of passwd(5). */
export interface Account {
  readonly name: string;
  readonly uid: number;
  readonly gid: number;
  readonly home: string;
}

/** The local accounts. */
export function accounts(): Account[] {
  return readTextOrEmpty("/etc/passwd").split("\n").map(accountIn);
}

/** A daemon that runs as root, or is stopped, often has an account of its own name for its workers. */
export function ownAccounts({ name, users }: Service): Account[] {
  return accounts().filter((each) =>
    [...users, name].includes(each.name) && !SHARED_ACCOUNTS.includes(each.name)
  );
}

/** Reads a row of passwd(5). */
export function accountIn(line: string): Account {
  const [name = "", , uid, gid, , home = ""] = line.split(":");
  return { name, uid: Number(uid), gid: Number(gid), home };
}

/**
 * Root, the sudoers, and the accounts with which ssh logs in to `hosts`. A daemon that may use sudo is
 * no administrator, because its home holds its data.
 */
export async function findAdministrators(
  hosts: readonly string[],
  view: FileView,
  query: Query,
): Promise<Administrator[]> {
  const logins = ["root", Deno.env.get("SUDO_USER") ?? "root", ...await sshUsers(hosts, query)];
  const rows = await query(
    "getent",
    "passwd",
    "--",
    ...new Set([...logins, ...await sudoers(query)]),
  );
  const known = rows.map(accountIn);
  const all = [
    ...known.filter(({ name, uid, home }) =>
      logins.includes(name) || isPerson(uid) || isWithin(home, "/home")
    ),
    // A mount on /home would hide the home of an account that only the other node has.
    ...logins.filter((name) => !known.some((each) => each.name === name))
      .map((name) => ({ name, home: join("/home", name) })),
  ];
  const found = [];
  for (const { name, home } of all) found.push({ name, home: (await view.resolve(home)).path });
  return found;
}

/** With `-G`, ssh only prints its settings. A machine without ssh uses no account. */
async function sshUsers(hosts: readonly string[], query: Query): Promise<string[]> {
  if ((await missingPrograms([["ssh"]], [])).length > 0) return [];
  const lines = [];
  for (const host of hosts) {
    const settings = await query("ssh", "-G", "--", host).catch((error) => {
      throw new CommandError(`cannot read the ssh settings for ${host}: ${errorMessage(error)}`);
    });
    lines.push(...settings);
  }
  return lines.flatMap((line) => /^user (.+)/.exec(line)?.[1] ?? []);
}

/** The names or ids of the users. The members of a group may come from a directory service. */
async function sudoers(query: Query): Promise<string[]> {
  const [files, named] = [new Set(["/etc/sudoers"]), [] as string[]];
  // The loop also visits the entries that it adds.
  for (const file of files) {
    const { subjects, includes } = sudoersIn(readTextOrEmpty(file));
    named.push(...subjects);
    for (const path of includes.map((each) => resolve(dirname(file), each))) {
      for (const name of ["", ...namesIn(path)]) files.add(join(path, name));
    }
  }
  const wanted = named.flatMap((each) => each.startsWith("%") ? each.slice(1) : []);
  const groups = (await query("getent", "group", "--", ...ADMINISTRATIVE_GROUPS, ...wanted))
    .map((line) => line.split(":"));
  return [
    ...named.filter((each) => !each.startsWith("%")),
    ...groups.flatMap(([, , , members]) => members ? members.split(",") : []),
    ...accounts().filter(({ gid }) => groups.some(([, , id]) => Number(id) === gid))
      .map(({ name }) => name),
  ];
}

/** A daemon that has dropped its privileges regains them if its program has the set-user-ID bit. */
function canActAsUsers({ name, processes, users }: Service): boolean {
  if (processes.length === 0) return users.length === 0 && !name.endsWith(".timer");
  return processes.some(({ pid }) => {
    const permitted = /^CapPrm:\s*(\w+)/m.exec(readTextOrEmpty(`/proc/${pid}/status`))?.[1] ?? 0;
    const { mode, uid } = statIfExists(`/proc/${pid}/exe`) ?? {};
    return BigInt(`0x${permitted}`) & SETUID || uid === 0 && mode! & 0o4000;
  });
}

/** Whether one of these directories is a home, holds homes, or is a part of one. */
export function includesHome(paths: readonly string[]): boolean {
  const homes = accounts().filter(({ uid }) => isPerson(uid)).map(({ home }) => home);
  return paths.some((path) => isWithin(path, "/home") || homes.includes(path));
}

/**
 * Most daemons can act as any user. Those that serve the users also check their passwords, or have their
 * mailboxes or homes among the replicated directories `data`.
 */
export function mayUseHomes(service: Service, data: readonly string[]): boolean {
  // Red Hat's /var/mail is a symbolic link.
  const hasMailboxes = data.includes(MAIL_SPOOL) || data.includes("/var/spool/mail");
  const servesUsers = letsUsersLogIn(service.files) || hasMailboxes || includesHome(data);
  return servesUsers && canActAsUsers(service);
}

/**
 * All of /home is proposed, so that the homes of later users and of a directory service are included.
 * A group without a volume is meant to have no data, which is doubted only if users log in.
 */
export async function homeClues(
  service: Service,
  hasVolume: boolean,
  view: FileView,
): Promise<Clue[]> {
  const hasLogins = letsUsersLogIn(service.files);
  if (!hasVolume && !hasLogins || !canActAsUsers(service)) return [];
  const passwords = readTextOrEmpty("/etc/shadow").match(/^[^:\n]+(?=:\$)/gm) ?? [] as string[];
  const elsewhere = [];
  for (const { name, uid, home } of accounts()) {
    const isUser = isPerson(uid) || hasLogins && uid !== 0 && passwords.includes(name);
    if (isUser && !isWithin((await view.resolve(home)).path, "/home")) elsewhere.push(home);
  }
  const isUsed = view.isMounted("/home") || namesIn("/home").some((it) => it !== "lost+found");
  const why = `${service.name} can act as any user`;
  return [...isUsed ? ["/home"] : [], ...elsewhere].map((path) => ({ path, kind: "home", why }));
}

/** If /home cannot move as a whole, a clue about it applies to each home in it. */
export function withSingleHomes(
  clues: readonly Clue[],
  administrators: readonly Administrator[],
  view: FileView,
): Clue[] {
  const isShared = !view.isMounted("/home") &&
    administrators.some(({ home }) => isWithin(home, "/home"));
  return clues.flatMap((clue) => {
    if (!isShared || clue.path !== "/home" || clue.file) return clue;
    const homes = [...Deno.readDirSync("/home")]
      .filter(({ name, isDirectory }) => isDirectory && name !== "lost+found");
    return ["", ...homes.map(({ name }) => name)]
      .map((name) => ({ ...clue, path: join("/home", name), kind: "home" } as const));
  });
}
