/**
 * Finds the processes that work on the node's own files in a mount point. Such
 * a process keeps those files after the mount, so it would serve data that is not replicated. This
 * recognizes a stray copy however it was started, even if its resource's status does not.
 */
import { dirname } from "node:path";
import { hasErrorCode } from "../../base/errors.ts";
import { ignoreMissing } from "../../os/best_effort.ts";
import { descriptorInfo, type HeldFile, holdFile } from "../../os/process/held_file.ts";
import { isRunning, readFromProcess } from "../../os/process/process.ts";
import { isServer } from "../process/servers.ts";
import { isClusterCgroup } from "../process/unit_mark.ts";
import { type FileUser, type OpenLink, openLinks, othersAmong } from "./file_users.ts";
import { isWithin, type Mount, mountTable, visibleOn } from "../../os/disk/mount_table.ts";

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
export async function coveredWriters({ path, device, root }: Mount): Promise<FileUser[]> {
  const own = await mountTable();
  return await writersIn(path, dirname(path), async (file, pid) => {
    const table = own.some(({ id }) => id === file.mountId) ? own : await mountTable(pid);
    // A bind mount can show the node's own file system, so only the mount tells the files apart.
    const holder = table.find(({ id }) => id === file.mountId);
    if (holder === undefined || isWithin(holder.path, path)) return false;
    const top = visibleOn(path, table);
    if (top?.path !== path || top.device !== device || top.root !== root) return false;
    return holder.device !== device || !await isVisible(file).catch(ignoreMissing);
  });
}

type FileTest = (file: HeldFile, pid: number) => Promise<boolean>;

/** Only the files on the device of `local` are examined, because any other may not respond. */
async function writersIn(path: string, local: string, isMeant: FileTest): Promise<FileUser[]> {
  const device = (await Deno.stat(local).catch(ignoreMissing))?.dev;
  if (device === undefined) return [];
  const isLocal: FileTest = async (file, pid) =>
    isWithin(file.path, path) && await isMeant(file, pid) && (await file.stat()).dev === device;
  const writers = new Map<number, FileUser>();
  for (const each of await linksInto(path)) {
    if (each.device !== device || each.pid === 1 || writers.has(each.pid)) continue;
    const [user] = othersAmong([each.pid]);
    // The process may have exited, or may have closed the file.
    if (user && await isWriter(each, isLocal).catch(() => false) && isRunning(user)) {
      writers.set(each.pid, user);
    }
  }
  return [...writers.values()];
}

async function isVisible(file: HeldFile): Promise<boolean> {
  return (await file.stat()).ino === (await Deno.stat(file.path)).ino;
}

/**
 * The search has only suggested the link, which may lead to another file by now. It must lead to
 * one local file both before and after the process is found to be writing or serving.
 */
async function isWriter({ pid, link }: OpenLink, isLocal: FileTest): Promise<boolean> {
  const isDescriptor = link.includes("/fd/");
  if (isDescriptor ? !(await descriptorInfo(link)).isWritable : !link.endsWith("/cwd")) {
    return false;
  }
  await using file = await holdFile(link);
  if (file === null || !await isLocal(file, pid)) return false;
  if (isDescriptor) {
    const { isWritable, mountId, inode } = await descriptorInfo(link);
    if (!isWritable || mountId !== file.mountId || inode !== file.inode) return false;
  } else if (!await isServer(pid)) return false;
  await using again = await holdFile(link);
  return again?.mountId === file.mountId && (await again.stat()).ino === (await file.stat()).ino;
}

/**
 * Leaves out the processes of running resources, such as one that is listed before the mount. The
 * others are named with their units, which an administrator may have to start again. Rejects if
 * a process cannot be examined, because the caller would kill it.
 */
export async function unmanaged(users: readonly FileUser[]): Promise<FileUser[]> {
  const found = [];
  for (const user of users) {
    const cgroups = await Deno.readTextFile(`/proc/${user.pid}/cgroup`)
      .catch((error) => hasErrorCode(error, "ESRCH") ? "" : ignoreMissing(error));
    const names = cgroups?.split(/[/\n]/) ?? [];
    if (isClusterCgroup(names)) continue;
    if (/(^|\0)BASCULE_GUARD=/.test(await readFromProcess(user.pid, "environ"))) continue;
    const unit = names.findLast((name) => name.endsWith(".service"));
    found.push(unit === undefined ? user : { ...user, program: `${user.program} in ${unit}` });
  }
  return found;
}
