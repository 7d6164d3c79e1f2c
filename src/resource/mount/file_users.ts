/**
 * Finds the processes that have files open, as fuser(1) does. The search runs in a child process,
 * because reading the memory mappings of a process that is blocked on a dead disk can block too.
 */

import { errorMessage } from "../../base/errors.ts";
import { identityOf, parentOf, type ProcessIdentity } from "../../os/process/process.ts";
import { socketDevices } from "../../os/net/unix_diag.ts";
import { isWithin, majorAndMinor } from "./mount_table.ts";
import { runUntilBlocked } from "./until_blocked.ts";

/** A process, and the name of its program. */
export interface FileUser extends ProcessIdentity {
  readonly program: string;
}

/** How many users an error names. */
const NAMED = 5;
/** What of /proc has no links to files that processes use. */
const OTHERS = ["[!0-9]*", "*/task", "*/net", "*/attr", "*/ns", "*/fdinfo"]
  .flatMap((path) => ["-o", "-path", `/proc/${path}`]).slice(1);
/** Prints the device of the file that a link leads to, and the link. */
const STAT = ["stat", "-L", "-c", "%d %n"];
const PRINT_DEVICE = ["-exec", ...STAT, "{}", "+"];
/** After a blocked search, so many processes are checked at a time, each by so many links at most. */
const RECHECK = { processes: 16, links: 1000 } as const;

/** A file, or a directory with all that is below it. */
export interface Place {
  readonly path: string;
  /** The mount namespace that has it there, as /proc names it; absent: any. */
  readonly namespace?: string;
  /** A process there; absent: this one. */
  readonly pid?: number;
}

/**
 * Processes that have one of these places open, mapped, or as their current or root directory. Found by
 * their paths first, for no other file system is to be asked: it may hang. This process is left out. If they cannot be
 * looked for, nobody is found, and `complain` hears why.
 *
 * @param others MAJOR:MINOR of other file systems: where a mount covers them, their files have the same paths
 */
export async function usersOf(
  places: readonly Place[],
  complain: (text: string) => void,
  others: ReadonlySet<string> = new Set(),
): Promise<FileUser[]> {
  /** Links in /proc, with the process of each. */
  const links = new Map<string, number>();
  const paths = [...new Set(places.map(({ path }) => path))];
  const sockets = await socketsIn(places, others);
  const tests = [...paths.flatMap(linksTo), ...[...sockets.keys()].flatMap(linkNamed)];
  const what = [
    ...["(", ...tests.slice(1), ")", "-printf", "%p %l\\n"],
    ...(others.size === 0 ? [] : PRINT_DEVICE),
  ];
  const isComplete = await search(paths.join(", "), what, complain, (line) => {
    const covered = linkTo(others, line);
    if (covered !== null) return void links.delete(covered);
    const [, link, pid = "", target = ""] = /^(\/proc\/(\d+)\/\S+) (.*)$/.exec(line) ?? [];
    if (link === undefined) return;
    const file = target.replace(/ \(deleted\)$/, "");
    const found = sockets.get(target) ?? places.filter(({ path }) => isWithin(file, path));
    // Elsewhere other files have the same names: in a container, "/" is no more than its root.
    const isMeant = ({ namespace }: Place) =>
      namespace === undefined || namespace === namespaceOf(pid);
    if (found.some(isMeant)) links.set(link, Number(pid));
  });
  return othersAmong(
    isComplete || others.size === 0 ? links.values() : await recheck(links, others),
  );
}

/** The link that a line of {@linkcode STAT} names, if it leads to one of these devices. */
function linkTo(devices: ReadonlySet<string>, line: string): string | null {
  const [, device, link] = /^(\d+) (.*)$/.exec(line) ?? [];
  return link !== undefined && devices.has(majorAndMinor(Number(device))) ? link : null;
}

/**
 * A blocked search has matched paths but may not have compared devices. Each process is therefore
 * checked separately, and one whose files do not answer is not reported: it could be killed although
 * it uses only the covered file system.
 */
async function recheck(
  links: ReadonlyMap<string, number>,
  others: ReadonlySet<string>,
): Promise<number[]> {
  const waiting = [...Map.groupBy(links.keys(), (link) => links.get(link)!)];
  const users: number[] = [];
  while (waiting.length > 0) {
    await Promise.all(
      waiting.splice(0, RECHECK.processes).map(async ([pid, all]) => {
        const left = new Set(all.slice(0, RECHECK.links));
        const onLine = (line: string) => void left.delete(linkTo(others, line) ?? "");
        await runUntilBlocked([...STAT, ...left], onLine).catch(() => left.clear());
        if (left.size > 0) users.push(pid);
      }),
    );
  }
  return users;
}

/**
 * Processes with files on a block device, whatever their paths: those of a detached file system say nothing. Asks
 * every file system that anybody uses, so it is for when {@linkcode usersOf} has found nobody.
 *
 * @param shown the device that its files show, where that is one of its own make, as with btrfs
 */
export async function holdersOf(
  device: string,
  complain: (text: string) => void,
  shown?: number,
): Promise<FileUser[]> {
  const { rdev } = await Deno.stat(device).catch(() => ({ rdev: null }));
  const pids: number[] = [];
  await search(device, ["-lname", "/*", ...PRINT_DEVICE], complain, (line) => {
    const [, on, pid] = /^(\d+) \/proc\/(\d+)\//.exec(line) ?? [];
    if (Number(on) === rdev || Number(on) === shown) pids.push(Number(pid));
  });
  return othersAmong(pids);
}

/** Lets find(1) do `what` with the links of all processes. Returns whether it got to the end. */
async function search(
  where: string,
  what: readonly string[],
  complain: (text: string) => void,
  onLine: (line: string) => void,
): Promise<boolean> {
  const command = ["find", "/proc", "-maxdepth", "3", "(", ...OTHERS, ")", "-prune", "-o", ...what];
  try {
    await runUntilBlocked(command, onLine);
    return true;
  } catch (error) {
    complain(
      `cannot determine which processes use ${where}: ` +
        `${errorMessage(error)}`,
    );
    return false;
  }
}

/** Without this process, and those that it was started by: their end may be its own. */
function othersAmong(found: Iterable<number>): FileUser[] {
  const pids = new Set(found);
  for (let pid = Deno.pid; pid > 1; pid = parentOf(pid)) pids.delete(pid);
  return [...pids].flatMap((pid) => {
    const identity = identityOf(pid);
    return identity === undefined ? [] : [{ ...identity, program: programOf(pid) }];
  });
}

/** Tests of find(1) for links to this path, or to what is below it. */
function linksTo(path: string): string[] {
  // All links lead to below a container's "/": its processes show by their root directories. Elsewhere an open
  // file may have been removed since.
  if (path === "/") return linkNamed(path);
  return [
    ...linkNamed(path),
    ...linkNamed(`${path} (deleted)`),
    "-o",
    "-lname",
    `${quote(path)}/*`,
  ];
}

function linkNamed(name: string): string[] {
  return ["-o", "-lname", quote(name)];
}

/** For a pattern of the shell. */
function quote(text: string): string {
  return text.replace(/[\\*?[]/g, "\\$&");
}

/**
 * Sockets that wait for others at these places, as links name them: they keep a file system busy, though their
 * owners have no file of it open.
 */
async function socketsIn(
  places: readonly Place[],
  others: ReadonlySet<string>,
): Promise<Map<string, Place[]>> {
  const found = new Map<string, Place[]>();
  const devices = others.size === 0 ? undefined : knownSocketDevices();
  for (const place of places) {
    const table = await Deno.readTextFile(`/proc/${place.pid ?? "self"}/net/unix`).catch(() => "");
    for (const line of table.split("\n")) {
      // 0000000000000000: 00000002 00000000 00010000 0001 01 652004 /srv/socket
      const [, flags, type, inode, name] =
        /^\S+ \S+ \S+ (\S+) (\S+) \S+ +(\d+) (\/.*)$/.exec(line) ?? [];
      const waits = flags === "00010000" || type === "0002";
      if (name === undefined || !waits || !isWithin(name, place.path)) continue;
      if (others.has(devices?.get(Number(inode)) ?? "")) continue;
      const link = `socket:[${inode}]`;
      found.set(link, [...found.get(link) ?? [], place]);
    }
  }
  return found;
}

/** Undefined: the kernel does not tell, and names have to do. */
function knownSocketDevices(): Map<number, string> | undefined {
  try {
    return socketDevices();
  } catch {
    return undefined;
  }
}

/** The mount namespace of a process; undefined: it has ended. */
function namespaceOf(pid: string): string | undefined {
  try {
    return Deno.readLinkSync(`/proc/${pid}/ns/mnt`);
  } catch {
    return undefined;
  }
}

/** `pid 123 (bash), pid 124 (tail)`. */
export function nameUsers(users: readonly FileUser[]): string {
  const names = users.slice(0, NAMED).map(({ pid, program }) => `pid ${pid} (${program})`);
  if (users.length > NAMED) names.push(`${users.length - NAMED} more`);
  return names.join(", ");
}

function programOf(pid: number): string {
  try {
    return Deno.readTextFileSync(`/proc/${pid}/comm`).trim();
  } catch {
    return "exited";
  }
}
