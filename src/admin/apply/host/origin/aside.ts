/** Moves the original directories out of the reach of their services, and back. */
import { basename, dirname } from "node:path";
import { CommandError } from "../../../../base/exit.ts";
import { namesIn } from "../../../../os/best_effort.ts";
import { syncFolderOf } from "../../../../os/disk/durable_file.ts";
import { statIfExists } from "../../../../os/disk/file_errors.ts";
import { parseFstab } from "../../../host_checks/fstab.ts";
import { editFstab, escaped, isMounted } from "../plain_system.ts";
import { runProgram } from "../programs.ts";
import type { Original } from "../copy_record.ts";

/** A script that fails only if the directory `$0` has the immutable flag, and keeps it. */
const CLEAR_IMMUTABLE = `! lsattr -d "$0" 2>/dev/null | grep -q '^[^ ]*i' || chattr -i "$0"`;

/** The directory, which only root can enter, that receives an original. */
export const shelterOf = (path: string): string => `${path}.before-bascule`;

/** The place of an original after it has been set aside. */
export const keptPath = (path: string): string => `${shelterOf(path)}/${basename(path)}`;

/** Whether a path leads to the original. */
export async function isAt({ inode, isMount }: Original, path: string): Promise<boolean> {
  return statIfExists(path)?.ino === inode && isMount === await isMounted(path);
}

/**
 * Leaves an empty directory as the mount point. It is immutable until the run has ended, because the
 * mount would hide whatever a stray program has written to it. A repetition changes nothing.
 */
export async function setAside(original: Original): Promise<void> {
  const { path } = original;
  Deno.mkdirSync(shelterOf(path), { recursive: true, mode: 0o700 });
  await relocate(original, path, keptPath(path));
  if (statIfExists(path) === undefined) {
    const { uid, gid, mode } = Deno.statSync(keptPath(path));
    Deno.mkdirSync(path, { mode: 0 });
    Deno.chownSync(path, uid, gid);
    Deno.chmodSync(path, mode! & 0o7777);
  }
  // Not every file system has this flag. The agent reports hidden files in any case.
  await runProgram("sh", "-c", 'chattr +i "$0" || :', path);
  syncFolderOf(path);
}

/** Reverts {@link setAside}, however far it had come. */
export async function putBack(original: Original): Promise<void> {
  const { path, isMount } = original;
  await runProgram("sh", "-c", CLEAR_IMMUTABLE, path);
  if (!isMount && namesIn(path).length > 0 && await isAt(original, keptPath(path))) {
    throw new CommandError(`${path} is no longer empty. Move its files away`);
  }
  await relocate(original, keptPath(path), path);
  for (const each of [keptPath(path), shelterOf(path)]) {
    if (statIfExists(each) && namesIn(each).length === 0) Deno.removeSync(each);
  }
}

/** Makes the directory underneath a mount writable again, as the upgrades of packages require. */
export async function releaseMountPoint(path: string): Promise<void> {
  await runProgram("unshare", "--mount", "sh", "-c", `umount -l "$0"; ${CLEAR_IMMUTABLE}`, path);
}

async function relocate(original: Original, from: string, to: string): Promise<void> {
  if (original.isMount) {
    Deno.mkdirSync(to, { recursive: true });
    syncFolderOf(to);
    await editFstab((lines) => lines.map((line) => retargeted(line, from, to)));
    if (await isMounted(from)) await runProgram("umount", from);
    if (!await isMounted(to)) await runProgram("mount", to);
  } else if (await isAt(original, from)) {
    Deno.renameSync(from, to);
    for (const each of [from, to]) syncFolderOf(each);
  }
  if (await isAt(original, to)) return;
  throw new CommandError(
    `the original directory ${original.path} is neither there nor in ${
      dirname(keptPath(original.path))
    }. Move it back to one of these places`,
  );
}

/** Whether a line of /etc/fstab mounts a file system on a path. */
export function mountsOn(line: string, path: string): boolean {
  return parseFstab(line)[0]?.target.replace(/\/+$/, "") === path;
}

function retargeted(line: string, from: string, to: string): string {
  if (!mountsOn(line, from)) return line;
  return line.replace(/^(\s*\S+\s+)\S+/, (_, source) => source + escaped(to));
}
