/** Finds what an installation has created in /etc. These paths become equal to those of the origin. */
import { dirname } from "node:path";
import { isWithin } from "../../../../os/disk/mount_table.ts";
import {
  isCommonFolder,
  isForOtherProgram,
  isMachineFile,
  isMaintained,
  matcherOf,
} from "../../../../resource/comparison/exclusions.ts";
import type { OriginMachine } from "../../blueprint.ts";

const inEtc = (names: string) => matcherOf(names.split(/\s+/).map((name) => `/etc/${name}`));

/** Even if a package creates these, their content is the administrator's: keys, jobs and privileges. */
const isAdministrators = inEtc(
  "ssl pki ssh letsencrypt crontab anacrontab sudoers selinux systemd apt yum.repos.d zypp",
);
/** Every package may put a file into these. */
const isOpenToAll = inEtc("sudoers.d apparmor.d pam.d security");

/** Whether a file in this directory need not concern the package that has brought the directory. */
export function isSharedFolder(path: string): boolean {
  return [isCommonFolder, isForOtherProgram, isOpenToAll, isAdministrators].some((is) => is(path));
}

/** Maps each entry below a directory to whether it is a directory. Links are not followed. */
export function entriesBelow(
  folder: string,
  enters: (path: string) => boolean,
  found = new Map<string, boolean>(),
): Map<string, boolean> {
  try {
    for (const { name, isDirectory } of Deno.readDirSync(folder)) {
      const path = `${folder}/${name}`;
      found.set(path, isDirectory);
      if (isDirectory && enters(path)) entriesBelow(path, enters, found);
    }
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
  }
  return found;
}

/**
 * The topmost new paths. Of a directory that is shared with other software, such as one with cron jobs,
 * only the new entries count, so that the other entries of the origin are not copied.
 *
 * @param installed the packages of this node after the installation
 */
export function createdRoots(
  before: ReadonlySet<string>,
  after: ReadonlyMap<string, boolean>,
  { files, instanceFolders }: Pick<OriginMachine, "files" | "instanceFolders">,
  installed: ReadonlySet<string>,
): string[] {
  const foreign = files.filter(({ owner }) => owner !== undefined && !installed.has(owner));
  const isShared = (path: string) =>
    after.get(path) === true &&
    (isSharedFolder(path) || foreign.some((each) => isWithin(each.path, path)));
  const isLeftOut = (path: string) =>
    isMaintained(path) || isAdministrators(path) || isMachineFile(path, []) ||
    instanceFolders.some((folder) => isWithin(path, folder));
  const isOpen = (folder: string): boolean =>
    folder === "/etc" || before.has(folder) || isShared(folder) && isOpen(dirname(folder));
  const roots = [...after.keys()].filter((path) =>
    !before.has(path) && isOpen(dirname(path)) && !isLeftOut(path) && !isShared(path)
  );
  const additions = files.map(({ path }) => path).filter((path) =>
    !after.has(path) && after.has(dirname(path)) && roots.includes(amendedProfile(path))
  );
  return [...roots, ...additions].sort();
}

/**
 * The AppArmor profile to which a file adds rules, or else the path itself. Older packages create that
 * file, but newer ones only include it if it exists.
 */
export function amendedProfile(path: string): string {
  return path.replace(/^\/etc\/apparmor\.d\/local\//, "/etc/apparmor.d/");
}
