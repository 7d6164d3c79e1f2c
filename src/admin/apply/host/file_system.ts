/**
 * Creates the file system of a new volume directly on a backing disk, before the replica exists.
 * The volume's group therefore keeps running meanwhile, and never finds the volume unformatted.
 */
import { usersOf } from "../../../config/constraints/shared.ts";
import { mountOf } from "../../../config/groups/mounts.ts";
import { layoutOf } from "../../../config/groups/origin.ts";
import { isClusterFileSystem } from "../../../config/lock_types.ts";
import type { Config, VolumeConfig } from "../../../config/types.ts";
import { selinuxMode } from "../../../os/process/selinux.ts";
import { FILE_SYSTEMS, journalOptions, toolsOf } from "../../../resource/mount/file_systems.ts";
import { missingPrograms } from "../../../resource/process/program_needs.ts";
import { mountPointsWithin } from "./mount_points.ts";
import { runProgram } from "./programs.ts";

/** ext4 cannot add inodes later, and by default has one for this many bytes. */
const BYTES_PER_INODE = 16_384;

/** The type of a new volume's file system. */
export function typeOf(config: Config, volume: string): string {
  return mountFor(config, volume)?.type ?? "ext4";
}

function mountFor({ groups }: Config, volume: string) {
  return mountOf(groups, volume) ?? layoutOf(groups, volume)?.mount;
}

/** Why this node cannot create the volume's file system, or null if it can. */
export async function whyUnformattable(config: Config, volume: string): Promise<string | null> {
  const type = typeOf(config, volume);
  const tools = toolsOf(FILE_SYSTEMS.find((each) => each === type));
  if (tools === undefined) return `${type} cannot be created. Create it yourself, and use --adopt`;
  if ((await missingPrograms([tools.make], [])).length === 0) return null;
  return `${tools.make[0]} was not found. Install ${tools.package}`;
}

/** Creates a file system of the volume's size, which leaves room for the metadata after it. */
export async function makeFileSystem(
  config: Config,
  { name, size }: VolumeConfig,
  disk: string,
  files: number,
): Promise<void> {
  const type = typeOf(config, name) as typeof FILE_SYSTEMS[number];
  const blocks = `${size / 4096}`;
  const place = {
    ext4: [...2 * files > size / BYTES_PER_INODE ? ["-N", `${2 * files}`] : [], disk, blocks],
    xfs: ["-K", "-d", `size=${size}`, disk],
    btrfs: ["-b", `${size}`, disk],
    ocfs2: [disk, blocks],
    gfs2: ["-K", disk, blocks],
  }[type];
  const journals = journalOptions(type, usersOf(config.groups, name).length);
  await runProgram(...toolsOf(type)!.make, ...journals, ...place);
  if (!isClusterFileSystem(type)) await furnish(config, name, disk);
  using file = Deno.openSync(disk);
  file.syncSync();
}

/**
 * Creates the inner mount points of an empty file system, and gives it the SELinux labels of its
 * future path. Data arrive only afterwards, so their own labels are never replaced. If the policy
 * defines no label for that path, none is set, and `check --host` explains how to define one.
 */
async function furnish(config: Config, volume: string, disk: string): Promise<void> {
  // The private namespace hides the mount, and removes it even if the script is killed.
  const runMounted = (path: string, script: string, ...words: string[]) => {
    const all = `mount -t "$0" "$1" "$2"; at=$2; shift 2; (cd "$at"; ${script}); umount "$at"`;
    return runProgram(
      "unshare",
      "-m",
      "sh",
      "-ec",
      all,
      typeOf(config, volume),
      disk,
      path,
      ...words,
    );
  };
  const inner = mountPointsWithin(config, volume);
  if (inner.length > 0) await runMounted("/tmp", 'mkdir -p -- "$@"', ...inner);
  const path = mountFor(config, volume)?.path;
  if (path === undefined || selinuxMode() === "disabled") return;
  Deno.mkdirSync(path, { recursive: true });
  await runMounted(path, 'restorecon -R "$at"');
}
