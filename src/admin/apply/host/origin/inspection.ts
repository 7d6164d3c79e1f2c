/** Inspects the directories that the local node has to give to new volumes. */
import { posix } from "node:path";
import { CommandError } from "../../../../base/exit.ts";
import { readText } from "../../../../config/file.ts";
import {
  type DataDirectory,
  layoutOf,
  type OriginLayout,
} from "../../../../config/groups/origin.ts";
import { findVolume } from "../../../../config/selection.ts";
import type { Config } from "../../../../config/types.ts";
import { namesIn } from "../../../../os/best_effort.ts";
import { statIfExists } from "../../../../os/disk/file_errors.ts";
import { isWithin, type Mount, mountTable } from "../../../../os/disk/mount_table.ts";
import { runToEnd } from "../../../../os/process/run_program.ts";
import type { StatusDocument } from "../../../../status/types.ts";
import type { OpenCopy, OriginFacts, ReplicaFacts } from "../../facts.ts";
import { isAt, keptPath, mountsOn, shelterOf } from "./aside.ts";
import {
  copyStateOf,
  folderOf,
  type Original,
  readRecord,
  recordedDisks,
  UUID_OFFSETS,
} from "../copy_record.ts";
import { stopsExports, whyExported } from "./nfs_exports.ts";
import { foreignUsers, locate } from "./users.ts";

/** The sender waits 15 minutes for a survey. */
const MEASURE_TIMEOUT_MS = 840_000;
const SYSTEM = /^\/(etc|usr|var|var\/lib|root|(run|proc|sys|dev|boot)(\/.*)?)$/;
const TOOLS = "for each in bash awk cmp setpriv unshare; do command -v $each || exit; done; " +
  "find /dev/null -printf '' && comm -z /dev/null /dev/null";

/** The backing disk of a volume on a node. */
export function diskOf({ volumes }: Config, volume: string, node: string): string {
  return volumes.find(({ name }) => name === volume)!.replicas.find((it) => it.node === node)!.disk;
}

/** The directories to copy, with the root of the volume first. An empty mount point has no data. */
export function directoriesOf(
  { mount, binds }: OriginLayout,
  aside: readonly Original[] = [],
): DataDirectory[] {
  const hasData = binds.length === 0 || namesIn(mount.path).length > 0 ||
    aside.some(({ path }) => path === mount.path);
  return [...hasData ? [{ path: mount.path, place: "" }] : [], ...binds];
}

/** Lists every copy whose originals are aside. */
export async function openCopies(config: Config): Promise<OpenCopy[]> {
  const found = [];
  for (const disk of recordedDisks(config)) {
    const record = readRecord(config, disk);
    if (!record?.aside.length) continue;
    const { aside, isComplete, isAdopted, layout = [], volume = "" } = record;
    const isReturnable = volume !== "" && !isAdopted &&
      (!isComplete || copyStateOf(config, disk) === "complete") &&
      (await reused(aside, isComplete)).length === 0;
    const [folder, kept] = [folderOf(config, disk), aside.map(({ path }) => keptPath(path))];
    found.push({ disk, folder, isComplete, kept, layout, volume, isReturnable });
  }
  return found;
}

/** The facts for each volume whose origin is this node, unless the volume no longer needs them. */
export async function inspectOriginals(
  config: Config,
  node: string,
  replicas: readonly ReplicaFacts[],
  status: StatusDocument | null,
): Promise<OriginFacts[]> {
  const found: OriginFacts[] = [];
  for (const { volume, disk: facts } of replicas) {
    const layout = layoutOf(config.groups, volume);
    if (layout?.origin !== node) continue;
    const disk = diskOf(config, volume, node);
    const [copy, record] = [copyStateOf(config, disk), readRecord(config, disk)];
    const aside = record?.aside ?? [];
    const isServed = status?.volumes.some((it) => it.name === volume && it.upToDate.length > 0) ||
      facts.holds === "replica" && facts.use === "served";
    if (copy === "none" && isServed) continue;
    // The paths of a complete copy may lead to the volume, which must not be accessed.
    const all = copy === "complete" ? aside : directoriesOf(layout, aside);
    const directories = all.map(({ path }) => {
      const { uid, gid, mode } = statIfExists(copy === "complete" ? keptPath(path) : path) ?? {};
      const like = { uid: uid ?? 0, gid: gid ?? 0, mode: (mode ?? 0o755) & 0o7777 };
      return { path, kept: shelterOf(path), like };
    });
    const inPlace = all.filter(({ path }) => aside.every((it) => it.path !== path));
    const flaws = [
      ...await reused(aside, copy === "complete"),
      ...copy === "complete" ? [] : await flawsOf(config, layout, disk, inPlace),
    ];
    const isOutdated = copy === "partial" &&
      (record!.size !== findVolume(config, volume).size ||
        record!.type !== (layout.mount.type ?? "ext4"));
    const base = { volume, copy, isAside: aside.length > 0, directories, flaws, isOutdated };
    const measures = copy === "none" || isOutdated;
    if (copy === "complete" || flaws.length > 0) found.push(base);
    else found.push({ ...base, ...await inspectContent(layout, inPlace, measures) });
  }
  return found;
}

async function inspectContent(
  { group }: OriginLayout,
  directories: readonly DataDirectory[],
  measures: boolean,
): Promise<Pick<OriginFacts, "size" | "users" | "lacksRsync">> {
  const paths = directories.map(({ path }) => path).filter((path) => statIfExists(path));
  const users = await foreignUsers(group, paths);
  const { outcome } = await runToEnd(["rsync", "--version"], 60_000);
  return {
    ...(measures && { size: await measure(paths) }),
    ...(users !== null && { users }),
    lacksRsync: outcome !== "succeeded",
  };
}

/** Counts each inode once, and its blocks as a file system with blocks of 4 KiB stores them. */
export async function measure(paths: readonly string[]): Promise<{ bytes: number; files: number }> {
  if (paths.length === 0) return { bytes: 0, files: 0 };
  const script = String.raw`find "$@" -printf '%D:%i %n %y %b\n' | awk '
    $2 == 1 || $3 == "d" || !seen[$1]++ { files++; bytes += int(($4 + 7) / 8) * 4096 }
    END { printf "%.0f %.0f", bytes, files }'`;
  const { outcome, stdout } = await runToEnd(
    ["sh", "-c", script, "sh", ...paths],
    MEASURE_TIMEOUT_MS,
  );
  if (outcome !== "succeeded") throw new CommandError(`cannot measure ${paths.join(", ")}`);
  const [bytes = 0, files = 0] = stdout.split(" ").map(Number);
  return { bytes, files };
}

/** After an interrupted run, an administrator may have revived the service on local files. */
export async function reused(aside: readonly Original[], isComplete: boolean): Promise<string[]> {
  const [found, table]: [string[], Mount[]] = [[], await mountTable()];
  for (const original of aside) {
    const { path, isMount } = original;
    const isBack = !await isAt(original, keptPath(path)) && await isAt(original, path);
    const isFilled = !isMount && !isBack && table.every((it) => it.path !== path) &&
      namesIn(path).length > 0;
    if (!isFilled && !(isBack && isComplete)) continue;
    found.push(
      isComplete
        ? `${path} has local files again, which may be newer than the volume. To use the volume, ` +
          "move these files away. To use the files, give the volume a new name and blank disks"
        : `${path} has files again, although the original is in ${shelterOf(path)}. Move the ` +
          `files out of ${path}, and merge them into the original if you need them`,
    );
  }
  return found;
}

async function flawsOf(
  config: Config,
  { group, mount, binds }: OriginLayout,
  disk: string,
  directories: readonly DataDirectory[],
): Promise<string[]> {
  const table = await mountTable();
  const needed = [config.paths.state, config.file, disk].map((path) => posix.resolve(path));
  const flaws = directories.flatMap(({ path }) => {
    if (statIfExists(path) === undefined) {
      return path === mount.path ? [] : `${path} does not exist. Correct the path, or create it`;
    }
    return whyImmovable(path, needed) ?? whyMounted(path, table) ?? [];
  });
  const exported = whyExported(directories.map(({ path }) => path));
  if (exported !== null && !stopsExports(group)) flaws.push(exported);
  for (const { path, place } of binds) {
    const source = posix.join(mount.path, place);
    if (namesIn(source).length === 0) continue;
    flaws.push(`both ${path} and ${source} have files for the same place. Empty one of them`);
  }
  if (!((mount.type ?? "ext4") in UUID_OFFSETS)) {
    flaws.push(`data cannot be copied to ${mount.type}. Use ext4, xfs or btrfs`);
  }
  if ((await runToEnd(["sh", "-c", TOOLS], 60_000)).outcome !== "succeeded") {
    flaws.push("the copy requires bash, awk, util-linux and the GNU tools find, comm and cmp");
  }
  return flaws;
}

function whyImmovable(path: string, needed: readonly string[]): string | null {
  const [real, inner] = [Deno.realPathSync(path), needed.find((each) => isWithin(each, path))];
  if (real !== path) return `${path} resolves to ${real}. Use ${real} as the mount point`;
  if (!Deno.statSync(path).isDirectory) {
    return `${path} is not a directory. Bind the directory that contains it`;
  }
  if (SYSTEM.test(path) || inner !== undefined) {
    return `${path} cannot move to a volume, because the node needs ${inner ?? "it"}. Bind only ` +
      "the subdirectories of the service";
  }
  if (statIfExists(keptPath(path)) === undefined) return null;
  return `${shelterOf(path)} holds the originals of an earlier copy, which may be the only data. ` +
    `Rename it only if ${path} has the current data`;
}

/** Another mount of the same files would keep the originals in use. */
function whyMounted(path: string, table: readonly Mount[]): string | null {
  const inner = table.find((it) => it.path !== path && isWithin(it.path, path));
  if (inner !== undefined) {
    return `${path} contains the mount point ${inner.path}, which cannot be copied with it. ` +
      "Unmount it, or bind the directories beside it";
  }
  const { holder, shows } = locate(path, table);
  const twin = table.find((it) => it !== holder && shows(it));
  if (twin !== undefined) {
    return `files of ${path} are also mounted on ${twin.path}, which would keep showing the ` +
      "originals. Unmount it";
  }
  const lines = (readText("/etc/fstab") ?? "").split("\n").filter((line) => mountsOn(line, path));
  if (holder.path === path && lines.length === 0) {
    return `${path} is a mount point without a line in /etc/fstab, so it cannot be set aside. ` +
      "Add that line, or bind its subdirectories";
  }
  if (holder.path === path || lines.length === 0) return null;
  return `/etc/fstab mounts a file system on ${path}, but it is not mounted now. Mount it, or ` +
    "remove its line";
}
