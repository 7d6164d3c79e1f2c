/** Finds out what the disks of a replica hold, without writing to them. */
import { createHash } from "node:crypto";
import { basename, dirname, join } from "node:path";
import { errorMessage } from "../../../base/errors.ts";
import { shellLine } from "../../../base/quote.ts";
import type { Config, ReplicaConfig, VolumeConfig } from "../../../config/types.ts";
import { checkAdoption, fileSystemSize } from "../../../disk/adoption.ts";
import { checkSize, DiskError, lockDisk, releaseDisk } from "../../../disk/disk.ts";
import {
  beginsBlank,
  BLANK_CHECK_BYTES,
  describeContent,
  measure,
  type Place,
  readAt,
  readsAsZeroes,
  volumeAtEnd,
} from "../../../disk/disk_content.ts";
import { isDispensable, isReplacementDue } from "../../../disk/replacement.ts";
import { HEAD_BYTES } from "../../../disk/signatures.ts";
import { type Examined, examineReplica, lacksDataDisk } from "../../../disk/wrong_disk.ts";
import { ownerOf } from "../../../disk/store_file.ts";
import { metadataSize } from "../../../volume/disk/layout.ts";
import type { Superblock } from "../../../volume/disk/superblock.ts";
import { hasContinuedAlone } from "../../../volume/history/own_writes.ts";
import { statIfExists } from "../../../os/disk/file_errors.ts";
import { offsiteImageAt } from "../../../backup/offsite/adoption.ts";
import type { DiskFacts, ReplicaFacts } from "../facts.ts";
import { whyUnformattable } from "./file_system.ts";
import { hasOpened, recall } from "./memory.ts";
import { copyStateOf } from "./copy_record.ts";
import { mountOf } from "../../../config/groups/mounts.ts";
import { formatSize } from "../../../config/syntax/units.ts";
import { holdersOf } from "../../../disk/holders.ts";

/** Records that a disk was blank when a run began to format it. */
export interface FormatMark {
  readonly disk: string;
  /** The result of {@link digestOf} directly after mkfs, or null until then. */
  readonly digest: string | null;
}

/** Hashes the beginning of a disk, which changes when a file system on it is used. */
export function digestOf(disk: string, { size }: VolumeConfig): string {
  const beginning = readAt(disk, 0, Math.min(size, BLANK_CHECK_BYTES));
  return `${size} ${createHash("sha256").update(beginning).digest("hex")}`;
}

/** Inspects the local side of a volume. Any doubt makes the disk `unusable`. */
export async function inspectReplica(
  config: Config,
  volume: VolumeConfig,
  replica: ReplicaConfig,
): Promise<ReplicaFacts> {
  const unformattable = await whyUnformattable(config, volume.name);
  const facts = { volume: volume.name, unformattable, needsStore: false, unadoptable: null };
  try {
    requireDistinct(config, replica);
    const disk = inspectDisk(config, volume, replica);
    const unadoptable = "content" in disk ? whyUnadoptable(volume, replica.disk) : null;
    return { ...facts, disk, unadoptable, needsStore: needsStore(config, volume, replica) };
  } catch (error) {
    return { ...facts, disk: { holds: "unusable", why: errorMessage(error) } };
  }
}

function inspectDisk(config: Config, volume: VolumeConfig, replica: ReplicaConfig): DiskFacts {
  const disk = placeOf(config, replica.disk);
  const meta = replica.metaDisk === "internal" ? disk : placeOf(config, replica.metaDisk);
  const examined = examineReplica(config, volume, replica.node);
  if (examined?.proof.is === "wrong") return inspectWrongDisk(examined, examined.proof.why, disk);
  if (examined?.location.metaDisk === "internal") refuseOldCopy(examined);
  const found = examined?.superblock;
  if (disk?.block && !found && meta === disk) requireRoomForMetadata(config, volume, disk);
  if (disk?.block && found?.size !== volume.size) {
    checkSize(disk, { ...volume, ...replica, volume: volume.name });
  }
  if (meta && found && found.size < volume.size) {
    requireGrowable(volume, found, meta === disk ? null : meta);
  }
  const mark = recall<FormatMark>(config, `format-${volume.name}`);
  const digest = mark?.disk === replica.disk ? mark.digest : undefined;
  const isAsFormatted = () => !!digest && digest === digestOf(replica.disk, volume);
  if (found && disk) {
    const isBlank = beginsBlank(disk, Math.min(found.size, HEAD_BYTES));
    const facts = { holds: "replica", size: found.size, isBlank } as const;
    const doubt = examined.proof.is === "proven" ? {} : { doubt: examined.proof.why };
    const isPartial = found.inconsistent || found.rollback !== undefined;
    if (found.epoch > 0) {
      const isAhead = hasContinuedAlone(found);
      return { ...facts, use: "served", isAhead, ...doubt, ...(isPartial && { isPartial }) };
    }
    const isUnopened = !hasOpened(config, volume.name);
    if (found.blank === "no") {
      return { ...facts, use: isUnopened && isAsFormatted() ? "formatted" : "adopted" };
    }
    const isZero = beginsBlank(disk, found.size) &&
      (disk.block || readsAsZeroes(disk.path, 0, found.size));
    return { ...facts, isBlank: isZero, use: isUnopened && isZero ? "untouched" : "empty" };
  }
  const other = meta && volumeAtEnd(meta.path, meta.size);
  if (other) {
    throw new DiskError(
      other === volume.name
        ? `${meta.path} holds metadata of this volume for a different size or disk. Correct the ` +
          "size or the path"
        : `${meta.path} holds a replica of volume ${other}. Correct the path, or keep the name ` +
          `${other}, because a volume cannot be renamed`,
    );
  }
  if (meta && meta !== disk) requireBlank(meta);
  if (disk === undefined) return { holds: "nothing" };
  if (isMountedInPlace(config, volume, disk)) {
    return { holds: "data", content: describeContent(disk) ?? "a file system", isMounted: true };
  }
  releaseDisk(lockDisk(disk.path, { direct: false }).fd);
  const content = describeContent(disk);
  if (content === null) return { holds: "nothing" };
  const copy = copyStateOf(config, replica.disk);
  if (copy !== "none") return { holds: "data", content: `a ${copy} copy of local files`, copy };
  if (digest !== null) return { holds: isAsFormatted() ? "formatted" : "data", content };
  // The remains of an interrupted mkfs cannot be told from data that was written afterwards.
  const erase = disk.block ? ["blkdiscard", "--zeroout", "--force"] : ["truncate", "-s", "0"];
  throw new DiskError(
    `the ${
      recall(config, `restore-${volume.name}`) ? "restore to" : "formatting of"
    } ${disk.path} was interrupted, and it holds ${content}. To DESTROY its ` +
      `content, run "${shellLine(...erase, disk.path)}". To keep it, configure a different disk`,
  );
}

/** Whether the only use of a disk is a mount of the whole disk, at the place of the volume's mount. */
function isMountedInPlace({ groups }: Config, { name }: VolumeConfig, disk: Place): boolean {
  const [first, ...others] = holdersOf(disk.path);
  const path = mountOf(groups, name)?.path;
  if (path === undefined || first?.mountPoint !== path) return false;
  // A file is mounted through a loop device, which is a second holder.
  const isOnly = others.length === Number(!disk.block) && others.every((it) => !it.mountPoint);
  return isOnly && fileSystemSize(disk) !== null;
}

/** No value of `size` suits a file system that fills its disk. */
function requireRoomForMetadata(
  { paths }: Config,
  { name, alExtents }: VolumeConfig,
  disk: Place,
): void {
  const used = fileSystemSize(disk);
  if (used === null || used + metadataSize(used, alExtents) <= disk.size) return;
  throw new DiskError(
    `the file system on ${disk.path} fills the disk, so the metadata does not fit behind it. To ` +
      `keep that data, set size = "${formatSize(used)}", and add meta_disk = ` +
      `"${paths.state}/${name}.meta" to the replicas. Otherwise correct the path`,
  );
}

/** A disk that the agent would refuse can become a replica only if it is blank. */
function inspectWrongDisk(examined: Examined, why: string, disk: Place | undefined): DiskFacts {
  const { location, superblock } = examined;
  if (disk && isReplacementDue(examined, superblock)) {
    return { holds: "replica", size: superblock.size, isBlank: true, use: "empty" };
  }
  if (!lacksDataDisk(examined) || disk && describeContent(disk) !== null) {
    throw new DiskError(`${why}. Correct the path, or configure a blank disk`);
  }
  if (!isDispensable(examined, superblock)) {
    throw new DiskError(
      `${location.disk} is blank, but the previous disk holds the only up-to-date replica. ` +
        "Correct the path, or reattach that disk",
    );
  }
  if (disk?.block) checkSize(disk, location);
  if (disk) releaseDisk(lockDisk(disk.path, { direct: false }).fd);
  return { holds: "nothing" };
}

/** A copy of an open replica becomes an old one when the agent closes the original. */
function refuseOldCopy({ proof, stateFile, detector, head }: Examined): void {
  if (proof.is === "proven") return;
  stateFile.check(head);
  if (proof.is !== "changed" || !detector.sectors.wasLeftOpen) return;
  throw new DiskError(`${proof.why}. Correct the path, or configure a blank disk`);
}

/** The agent checks this only after the push, when the size can no longer be lowered. */
function requireGrowable({ size }: VolumeConfig, found: Superblock, metaDisk: Place | null): void {
  const end = found.size + metadataSize(found.size, found.alExtents);
  if (metaDisk === null && size < end) {
    throw new DiskError(
      "the new size must extend past the current metadata. " +
        `Set size to at least ${Math.ceil(end / 2 ** 20)}MiB`,
    );
  }
  const needed = metadataSize(size, found.alExtents);
  if (!metaDisk?.block || metaDisk.size >= needed) return;
  throw new DiskError(`the new size needs ${needed} bytes on ${metaDisk.path}. Enlarge it`);
}

/** A blank disk that is configured under two names would pass every other check twice. */
function requireDistinct({ volumes }: Config, replica: ReplicaConfig): void {
  const pathsOf = ({ disk, metaDisk, store }: ReplicaConfig) =>
    [disk, metaDisk === "internal" ? [] : metaDisk, store ?? []].flat();
  const own = new Map(pathsOf(replica).map((path) => [identityOf(path), path]));
  const all = volumes.flatMap(({ replicas }) => replicas).filter((it) => it.node === replica.node);
  for (const path of all.flatMap(pathsOf)) {
    const twin = own.get(identityOf(path)) ?? path;
    if (twin === path) continue;
    throw new DiskError(`${twin} and ${path} are the same disk. Correct one of the paths`);
  }
}

function identityOf(path: string): string {
  const info = statIfExists(path);
  if (info === undefined) return join(identityOf(dirname(path)), basename(path));
  return info.isBlockDevice ? `device ${info.rdev}` : `${info.dev}:${info.ino}`;
}

/** Returns undefined for a file that does not exist and can be created. */
function placeOf({ paths }: Config, path: string): Place | undefined {
  if (statIfExists(path) !== undefined) return measure(path);
  const needed = path.startsWith("/dev/") ? path : dirname(path);
  if (needed === paths.state || statIfExists(needed) !== undefined) return undefined;
  throw new DiskError(`${needed} does not exist. Create it, or correct the path`);
}

function requireBlank(place: Place): void {
  const content = describeContent(place);
  if (content === null) return;
  throw new DiskError(`${place.path} holds ${content}. Configure a blank disk or a new file`);
}

function needsStore(config: Config, { name }: VolumeConfig, { store }: ReplicaConfig): boolean {
  if (store === undefined) return false;
  const place = placeOf(config, store);
  if (place === undefined) return true;
  if (ownerOf(store) === name) return false;
  requireBlank(place);
  return true;
}

function whyUnadoptable(volume: VolumeConfig, path: string): string | null {
  try {
    checkAdoption(measure(path), volume, false, offsiteImageAt(path));
    return null;
  } catch (error) {
    if (error instanceof DiskError) return error.message;
    throw error;
  }
}
