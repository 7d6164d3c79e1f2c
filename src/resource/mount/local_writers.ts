/**
 * Finds the processes that work on the node's own files in a mount point. Such
 * a process keeps those files after the mount, so it would serve data that is not replicated. This
 * recognizes a stray copy however it was started, even if its resource's status does not.
 */
import { dirname } from "node:path";
import { readFromProcess } from "../../os/process/process.ts";
import { hasDropIn } from "../process/unit_mark.ts";
import { type FileUser, type OpenLink, openLinks, othersAmong } from "./file_users.ts";
import { isWithin, type Mount, mountTable } from "../../os/disk/mount_table.ts";

/** The state of a socket that waits for clients, in each table of /proc/net. */
const WAITING = { tcp: "0A", tcp6: "0A", udp: "07", udp6: "07" } as const;
/** The mode of a link in /proc/PID/fd shows how the file was opened. */
const WRITABLE = 0o200;

let latest: Promise<unknown> = Promise.resolve();
let next: { readonly paths: string[]; readonly links: Promise<OpenLink[]> } | null = null;

/** The mounts that start together share one search of /proc. */
async function linksInto(path: string): Promise<OpenLink[]> {
  if (next === null) {
    const paths: string[] = [];
    const links = latest.then(() => {
      next = null;
      return openLinks(paths);
    });
    [next, latest] = [{ paths, links }, links.catch(() => {})];
  }
  next.paths.push(path);
  return (await next.links).filter(({ target }) => isWithin(target, path));
}

/**
 * Returns the processes that have a file below `path` open for writing, and the network servers
 * whose working directory is there. A shell or a reader is harmless. Rejects if the search fails.
 */
export function localWriters(path: string): Promise<FileUser[]> {
  // In a container, the same path leads to a different file.
  return writersIn(path, path, isVisible);
}

/** Like {@linkcode localWriters}, for the files that a mount has already hidden. */
export function coveredWriters(mount: Mount): Promise<FileUser[]> {
  const { path, device, root } = mount;
  return writersIn(path, dirname(path), async (link) => {
    const table = await mountTable(link.pid);
    const top = table.findLast((each) => each.path !== "/" && isWithin(link.target, each.path));
    if (top?.path !== path || top.device !== device || top.root !== root) return false;
    // A bind mount can show another part of the node's own file system.
    const isSameDevice = table.some((each) =>
      each.device === device && isWithin(dirname(path), each.path)
    );
    if (!isSameDevice) return true;
    return !link.target.endsWith(" (deleted)") && !await isVisible(link).catch(() => false) &&
      await Deno.readLink(link.link) === link.target;
  });
}

/** Only the files on the device of `local` are examined, because any other may not respond. */
async function writersIn(
  path: string,
  local: string,
  isMeant: (link: OpenLink) => Promise<boolean>,
): Promise<FileUser[]> {
  const device = (await Deno.stat(local).catch(() => null))?.dev;
  if (device === undefined) return [];
  const pids = new Set<number>();
  for (const each of await linksInto(path)) {
    if (each.device !== device || each.pid === 1 || pids.has(each.pid)) continue;
    try {
      if (await isMeant(each) && await isWriter(each)) pids.add(each.pid);
    } catch {
      // The process has exited, or has closed the file.
    }
  }
  return othersAmong(pids);
}

async function isVisible({ link, target }: OpenLink): Promise<boolean> {
  return (await Deno.stat(link)).ino === (await Deno.stat(target)).ino;
}

async function isWriter({ pid, link }: OpenLink): Promise<boolean> {
  if (link.endsWith("/cwd")) return await isServer(pid);
  return link.includes("/fd/") && ((await Deno.lstat(link)).mode! & WRITABLE) !== 0;
}

async function isServer(pid: number): Promise<boolean> {
  const sockets = new Set<string>();
  for await (const { name } of Deno.readDir(`/proc/${pid}/fd`)) {
    const target = await Deno.readLink(`/proc/${pid}/fd/${name}`).catch(() => "");
    if (target.startsWith("socket:")) sockets.add(target);
  }
  for (const [table, state] of sockets.size === 0 ? [] : Object.entries(WAITING)) {
    const text = await Deno.readTextFile(`/proc/${pid}/net/${table}`).catch(() => "");
    const rows = text.split("\n").map((line) => line.trim().split(/ +/));
    if (rows.some((row) => row[3] === state && sockets.has(`socket:[${row[9]}]`))) return true;
  }
  return false;
}

/**
 * Leaves out the processes of running resources, such as one that is listed before the mount. The
 * others are named with their units, which an administrator may have to start again.
 */
export async function unmanaged(users: readonly FileUser[]): Promise<FileUser[]> {
  const found = [];
  for (const user of users) {
    const names = (await Deno.readTextFile(`/proc/${user.pid}/cgroup`).catch(() => "")).split(
      /[/\n]/,
    );
    if (names.some((name) => /^bascule-.+-[0-9a-f]{12}$/.test(name) || hasDropIn(name))) continue;
    if (/(^|\0)BASCULE_GUARD=/.test(await readFromProcess(user.pid, "environ"))) continue;
    const unit = names.findLast((name) => name.endsWith(".service"));
    found.push(unit === undefined ? user : { ...user, program: `${user.program} in ${unit}` });
  }
  return found;
}
