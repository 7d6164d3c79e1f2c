/** Finds the files and directories in /etc that the packages of a service use. */
import { basename } from "node:path";
import { isWithin } from "../../os/disk/mount_table.ts";
import { isCommonFolder, isForOtherProgram } from "./exclusions.ts";
import type { FileView } from "./file_view.ts";
import type { Package, PackageManager } from "./packages.ts";

/** A service and its packages. */
export interface Packaged {
  /** The name of its unit or program. */
  readonly name: string;
  readonly instance: string | undefined;
  readonly packages: readonly Package[];
  /** The paths that are already known, such as those on its command line. */
  readonly known: ReadonlySet<string>;
}

/**
 * Returns the packaged files, and the directories that belong to the service as a whole. Those also
 * contain the files that an installation script, the daemon or the administrator has written.
 */
export async function packageRoots(
  service: Packaged,
  manager: PackageManager,
  view: FileView,
): Promise<string[]> {
  const { instance, packages } = service;
  const names = packages.map(({ name }) => name);
  const paths = (names.length > 0 ? await manager.paths(names) : [])
    .filter((path) => path.startsWith("/etc/") && !isForOtherProgram(path)).sort();
  const roots: string[] = [];
  const folders: string[] = [];
  for (const path of new Set(paths)) {
    if (folders.some((folder) => isWithin(path, folder))) continue;
    if (!(await view.resolve(path)).info?.isDirectory) roots.push(path);
    else if (await belongsTo(service, path, manager)) folders.push(path);
  }
  // The other files of a template's package may belong to instances outside the cluster.
  const own = instance && await filesOfInstance(instance, folders, service.known, view);
  return own || [...folders, ...roots];
}

/** Other packages put their modules into a directory such as /etc/apache2, so its name also counts. */
async function belongsTo(
  { name, packages }: Packaged,
  folder: string,
  manager: PackageManager,
): Promise<boolean> {
  if (isCommonFolder(folder)) return false;
  const stem = (name: string) => /^[a-z]*/.exec(basename(name).toLowerCase())![0];
  const names = packages.map(({ name }) => name);
  const isTop = folder.lastIndexOf("/") === "/etc".length;
  const isNamed = [name, ...names].some((each) => stem(each) === stem(folder));
  if (isTop && isNamed) return true;
  // Other packages write into a directory such as /etc/apparmor.d/local without containing it.
  if (!isTop && !isNamed) return false;
  const others = (await manager.sharers(folder))
    .filter((each) => !names.includes(each) && /^\w[\w.+-]*$/.test(each));
  return others.length === 0 || (await manager.describe(others))
    .every((other) => packages.some(({ source }) => source === other.source));
}

/**
 * Returns where the files of an instance may be, such as wg0.conf, server/office.conf, or 15/main for
 * `15-main`. Returns null if it has none, and therefore uses those of its package, like `postfix@-`.
 */
async function filesOfInstance(
  instance: string,
  folders: readonly string[],
  known: ReadonlySet<string>,
  view: FileView,
): Promise<string[] | null> {
  if (!/^\w[\w.-]*$/.test(instance) || instance.includes("..")) return null;
  const candidates = folders.flatMap((folder) => [
    ...[instance, instance.replace("-", "/"), `${instance}.conf`].map((it) => `${folder}/${it}`),
    ...["server", "client"].map((role) => `${folder}/${role}/${instance}.conf`),
    // Such as /etc/apache2-shop and /etc/postfix-out, whose instance is `postfix-out`.
    `${folder}-${instance.replace(`${basename(folder)}-`, "")}`,
  ]);
  const named = [...known].filter((path) => path.includes(instance) && !path.includes("/systemd/"));
  for (const path of [...named, ...candidates]) {
    if ((await view.resolve(path)).info) return candidates;
  }
  return null;
}
