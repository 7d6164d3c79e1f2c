/**
 * Finds the processes that have files open, as fuser(1) does. The search runs in a child process,
 * because reading the memory mappings of a process that is blocked on a dead disk can block too.
 */

import { errorMessage } from "../../base/errors.ts";
import { identityOf, parentOf, type ProcessIdentity } from "../../os/process/process.ts";
import { socketDevices } from "../../os/net/unix_diag.ts";
import { fallbackFor } from "../process/busybox.ts";
import { sharedJobs } from "../process/shared_jobs.ts";
import { isWithin, majorAndMinor, type Mount, mountTable } from "../../os/disk/mount_table.ts";
import {
  confirmedUsers,
  isOnDevice,
  isThrough,
  type LinkTest,
  pidOfLink,
} from "./confirmed_users.ts";
import { runUntilBlocked } from "./until_blocked.ts";

/** A process, and the name of its program. */
export interface FileUser extends ProcessIdentity {
  readonly program: string;
}

/** The maximum number of processes that an error message lists. */
const NAMED = 5;
/** The find(1) tests for the parts of /proc that contain no links to open files. */
const OTHERS = ["[!0-9]*", "*/task", "*/net", "*/attr", "*/ns", "*/fdinfo"]
  .flatMap((path) => ["-o", "-path", `/proc/${path}`]).slice(1);
/** For each link, prints the device number of its target and the name of the link. */
const STAT = ["stat", "-L", "-c", "%d %n"];
const PRINT_DEVICE = ["-exec", ...STAT, "{}", "+"];
/**
 * Limits for the check that follows a blocked search: the number of processes checked at a time,
 * and the number of links read per process.
 */
const RECHECK = { processes: 16, links: 1000 } as const;

/** A search among the links in /proc. */
interface Query {
  /** Each is "=" and the target of a link, or "^" and the beginning of a target. */
  readonly patterns: readonly string[];
  readonly prints: "targets" | "devices" | "both";
  /** Whether mapped files may be left out. They are most of the links. */
  readonly skipsMaps?: boolean;
}

/** A file, or a directory and all its contents. */
export interface Place {
  readonly path: string;
  /**
   * The mount namespace in which the path applies, as /proc names it. If absent, any namespace
   * matches.
   */
  readonly namespace?: string;
  /** A process in that namespace. The default is the current process. */
  readonly pid?: number;
}

/**
 * Finds the other processes that have one of these places open or mapped, or use it as their
 * current or root directory. Files are matched by path first, to avoid accessing unrelated file
 * systems, which may hang. If the search fails, `complain` receives the reason.
 *
 * @param others MAJOR:MINOR of file systems to exclude. Their files can have the same paths if a
 * mount covers them.
 * @param mountIds the mounts through which a file must have been opened. They are required if the
 * processes will be signalled.
 */
export async function usersOf(
  places: readonly Place[],
  complain: (text: string) => void,
  others: ReadonlySet<string> = new Set(),
  mountIds?: ReadonlySet<string>,
): Promise<FileUser[]> {
  /** Maps the paths of symbolic links in /proc to the pids that they belong to. */
  const links = new Map<string, number>();
  const paths = [...new Set(places.map(({ path }) => path))];
  const sockets = await socketsIn(places, others);
  const what: Query = {
    patterns: [...paths.flatMap(linksTo), ...sockets.keys().map((socket) => `=${socket}`)],
    prints: others.size === 0 ? "targets" : "both",
  };
  const isComplete = await search(paths.join(", "), what, complain, (line) => {
    const covered = linkTo(others, line);
    if (covered !== null) return void links.delete(covered);
    const [, link, pid = "", target = ""] = /^(\/proc\/(\d+)\/\S+) (.*)$/.exec(line) ?? [];
    if (link === undefined) return;
    const file = target.replace(/ \(deleted\)$/, "");
    const found = sockets.get(target) ?? places.filter(({ path }) => isWithin(file, path));
    // The same path means a different file in another namespace. In a container, for example, "/"
    // is the container's root.
    const isMeant = ({ namespace }: Place) =>
      namespace === undefined || namespace === namespaceOf(pid);
    if (found.some(isMeant)) links.set(link, Number(pid));
  });
  const suspects = othersAmong(
    isComplete || others.size === 0 ? links.values() : await recheck(links, others),
  );
  if (mountIds === undefined) return suspects;
  const isOnMount = isThrough(mountIds);
  const test: LinkTest = async (link) =>
    await isOnMount(link) || sockets.has(await Deno.readLink(link));
  return await confirmedUsers(suspects, links.keys(), test);
}

function confirmedOwners(links: readonly string[], test: LinkTest): Promise<FileUser[]> {
  return confirmedUsers(othersAmong(links.map(pidOfLink)), links, test);
}

/** A link in /proc to a file that a process has open, or to its working directory. */
export interface OpenLink {
  readonly pid: number;
  readonly link: string;
  readonly target: string;
  readonly device: number;
}

/** Lists the links to these paths and below, in any namespace. Rejects if the search fails. */
export async function openLinks(paths: readonly string[]): Promise<OpenLink[]> {
  const [targets, devices] = [new Map<string, string>(), new Map<string, number>()];
  const what: Query = { patterns: paths.flatMap(linksTo), prints: "both", skipsMaps: true };
  const fail = (text: string) => {
    throw new Error(text);
  };
  await search(paths.join(", "), what, fail, (line) => {
    const [, first = "", rest = ""] = /^(\S+) (.*)$/.exec(line) ?? [];
    if (first.startsWith("/proc/")) targets.set(first, rest);
    else devices.set(rest, Number(first));
  });
  return [...targets].flatMap(([link, target]) => {
    const device = devices.get(link);
    return device === undefined ? [] : [{ pid: pidOfLink(link), link, target, device }];
  });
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
 * Finds the processes that have files open on a block device, regardless of their paths, which are
 * meaningless after a lazy unmount. This accesses every file system in use, so call it only if
 * {@linkcode usersOf} has found nothing.
 *
 * @param shown the device number that the files report, if it is a virtual one, as with btrfs
 */
export async function holdersOf(
  device: string,
  complain: (text: string) => void,
  shown?: number,
): Promise<FileUser[]> {
  const { rdev } = await Deno.stat(device).catch(() => ({ rdev: null }));
  const links: string[] = [];
  await search(device, { patterns: ["^/"], prints: "devices" }, complain, (line) => {
    const [, on, link] = /^(\d+) (\/proc\/\d+\/.*)$/.exec(line) ?? [];
    if (Number(on) === rdev || Number(on) === shown) links.push(link!);
  });
  return await confirmedOwners(links, isOnDevice([rdev, shown]));
}

/** Finds the processes that still have files open on a mount that was unmounted lazily. */
export async function detachedUsers(
  { id, device, path }: Mount,
  complain: (text: string) => void,
): Promise<FileUser[]> {
  const devices = new Set([device]);
  const what: Query = { patterns: ["^/"], prints: "devices", skipsMaps: true };
  const links: string[] = [];
  await search(path, what, complain, (line) => void links.push(linkTo(devices, line) ?? ""));
  const isOwn = (link: string) => namespaceOf(`${pidOfLink(link)}`) === namespaceOf("self");
  const descriptors = links.filter((link) => link.includes("/fd/") && isOwn(link));
  const users = await confirmedOwners(descriptors, isThrough(new Set([id])));
  // If the mount has ended, its id and its device number may belong to a new one.
  return (await mountTable()).some((each) => each.id === id) ? [] : users;
}

async function commandFor({ patterns, prints, skipsMaps }: Query): Promise<string[]> {
  const launcher = await fallbackFor("find");
  if (launcher !== null) return [launcher, "--links", prints, ...patterns];
  const globs = patterns.map((each) => quote(each.slice(1)) + (each.startsWith("^") ? "*" : ""));
  const maps = skipsMaps ? ["-o", "-name", "map_files"] : [];
  return [
    ...["find", "/proc", "-maxdepth", "3", "(", ...OTHERS, ...maps, ")", "-prune", "-o"],
    ...["(", ...globs.flatMap((glob) => ["-o", "-lname", glob]).slice(1), ")"],
    ...prints === "devices" ? [] : ["-printf", "%p %l\\n"],
    ...prints === "targets" ? [] : PRINT_DEVICE,
  ];
}

/** Searches the links of all processes. Returns whether the search finished. */
async function search(
  where: string,
  what: Query,
  complain: (text: string) => void,
  onLine: (line: string) => void,
): Promise<boolean> {
  try {
    await runUntilBlocked(await commandFor(what), onLine);
    return true;
  } catch (error) {
    complain(
      `cannot determine which processes use ${where}: ` +
        `${errorMessage(error)}`,
    );
    return false;
  }
}

/**
 * Excludes this process and its ancestors, because killing them could kill the agent, and the jobs
 * that other groups need.
 */
export function othersAmong(found: Iterable<number>): FileUser[] {
  const pids = new Set(found).difference(sharedJobs);
  for (let pid = Deno.pid; pid > 1; pid = parentOf(pid)) pids.delete(pid);
  return [...pids].flatMap((pid) => {
    const identity = identityOf(pid);
    return identity === undefined ? [] : [{ ...identity, program: programOf(pid) }];
  });
}

/** Returns the patterns that match symbolic links to this path or to anything below it. */
function linksTo(path: string): string[] {
  // Every path is below a container's "/", so its processes are matched by their root directory
  // alone. For other paths, deleted files must match too.
  return path === "/" ? ["=/"] : [`=${path}`, `=${path} (deleted)`, `^${path}/`];
}

/** Escapes the special characters of a shell pattern. */
function quote(text: string): string {
  return text.replace(/[\\*?[]/g, "\\$&");
}

/**
 * Finds the listening and datagram Unix sockets at these places, keyed by their link text in /proc.
 * They keep a file system busy although their owners have no file open on it.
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
      // An example line: `0000000000000000: 00000002 00000000 00010000 0001 01 652004 /srv/socket`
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

/**
 * Returns undefined if the kernel does not report the devices, in which case sockets are matched by
 * path only.
 */
function knownSocketDevices(): Map<number, string> | undefined {
  try {
    return socketDevices();
  } catch {
    return undefined;
  }
}

/** Returns the mount namespace of a process, or undefined if the process has exited. */
function namespaceOf(pid: string): string | undefined {
  try {
    return Deno.readLinkSync(`/proc/${pid}/ns/mnt`);
  } catch {
    return undefined;
  }
}

/** Formats a list such as `pid 123 (bash), pid 124 (tail)`. */
export function nameUsers(users: readonly Pick<FileUser, "pid" | "program">[]): string {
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
