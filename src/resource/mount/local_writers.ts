/**
 * Finds the processes that work on the node's own files in a mount point that is not mounted. Such
 * a process keeps those files after the mount, so it would serve data that is not replicated. This
 * recognizes a stray copy however it was started, even if its resource's status does not.
 */
import { readFromProcess } from "../../os/process/process.ts";
import { hasDropIn } from "../process/unit_mark.ts";
import { type FileUser, type OpenLink, openLinks, othersAmong } from "./file_users.ts";
import { isWithin } from "./mount_table.ts";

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
export async function localWriters(path: string): Promise<FileUser[]> {
  const device = (await Deno.stat(path).catch(() => null))?.dev;
  if (device === undefined) return [];
  const pids = new Set<number>();
  for (const each of await linksInto(path)) {
    if (each.device !== device || each.pid === 1 || pids.has(each.pid)) continue;
    // The process may exit or close the file at any moment.
    if (await isWriter(each).catch(() => false)) pids.add(each.pid);
  }
  return othersAmong(pids);
}

async function isWriter({ pid, link, target }: OpenLink): Promise<boolean> {
  // In a container, the same path leads to a different file.
  if ((await Deno.stat(link)).ino !== (await Deno.stat(target)).ino) return false;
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

/** Whether a process belongs to a running resource, such as one that is listed before the mount. */
export async function isManaged({ pid }: FileUser): Promise<boolean> {
  const cgroups = await Deno.readTextFile(`/proc/${pid}/cgroup`).catch(() => "");
  const isClusters = (name: string) => /^bascule-.+-[0-9a-f]{12}$/.test(name) || hasDropIn(name);
  return cgroups.split(/[/\n]/).some(isClusters) ||
    /(^|\0)BASCULE_GUARD=/.test(await readFromProcess(pid, "environ"));
}
