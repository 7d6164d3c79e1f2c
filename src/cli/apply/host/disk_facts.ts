/** Finds out what the disks of a replica hold, without writing to them. */
import { Buffer } from "node:buffer";
import { dirname } from "node:path";
import { errorMessage } from "../../../base/errors.ts";
import { shellLine } from "../../../base/quote.ts";
import type { Config, ReplicaConfig, VolumeConfig } from "../../../config/types.ts";
import { checkAdoption } from "../../../disk/adoption.ts";
import { checkSize, type Disk, DiskError, lockDisk, releaseDisk } from "../../../disk/disk.ts";
import { contentOf, readAt, signaturesOf, volumeAtEnd } from "../../../disk/disk_content.ts";
import { ReplicaStateFile } from "../../../disk/replica_state_file.ts";
import { HEAD_BYTES } from "../../../disk/signatures.ts";
import { findHeader, TABLE_OFFSET } from "../../../snapshot/format.ts";
import { META_PAGE_BYTES, SUPERBLOCK_OFFSETS } from "../../../volume/disk/layout.ts";
import { locateRegion } from "../../../volume/disk/locate.ts";
import { newestSuperblock, type Superblock } from "../../../volume/disk/superblock.ts";
import { statIfExists } from "../../base/file_errors.ts";
import { offsiteImageAt } from "../../volume/offsite_image.ts";
import { BLANK_CHECK_BYTES } from "../../volume/volume_file_system.ts";
import type { DiskFacts, ReplicaFacts } from "../facts.ts";
import { whyUnformattable } from "./file_system.ts";
import { hasOpened, recall } from "./memory.ts";

type Place = Pick<Disk, "path" | "size" | "block">;

/** Records that a disk was blank when a run began to format it. */
export interface FormatMark {
  readonly disk: string;
  readonly done: boolean;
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
  const found = meta && superblockOf(config, volume, replica, meta.path);
  if (disk?.block && found?.size !== volume.size) {
    checkSize(disk, { ...volume, ...replica, volume: volume.name });
  }
  if (found && disk) {
    const isBlank = beginsBlank(disk, Math.min(found.size, HEAD_BYTES));
    const isUntouched = () => !hasOpened(config, volume.name) && beginsBlank(disk, found.size);
    const unused = () => found.blank === "no" ? "adopted" : isUntouched() ? "untouched" : "empty";
    return {
      holds: "replica",
      use: found.epoch > 0 ? "served" : unused(),
      size: found.size,
      isBlank,
    };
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
  releaseDisk(lockDisk(disk.path, { direct: false }).fd);
  const mark = recall<FormatMark>(config, `format-${volume.name}`);
  const content = describeContent(disk);
  if (content === null) return { holds: "nothing" };
  if (mark?.disk !== disk.path) return { holds: "data", content };
  if (mark.done) return { holds: "formatted", content };
  // A file system that an interrupted mkfs has left may be incomplete, or may have been used since.
  if (signaturesOf(disk.path, disk.size).length === 0) return { holds: "nothing" };
  throw new DiskError(
    `the formatting of ${disk.path} was interrupted, and it holds ${content}. Unless you have ` +
      `stored data on it since, run "${shellLine("wipefs", "--all", disk.path)}"`,
  );
}

/** Returns undefined for a file that does not exist and can be created. */
function placeOf({ paths }: Config, path: string): Place | undefined {
  if (statIfExists(path) !== undefined) return measure(path);
  const needed = path.startsWith("/dev/") ? path : dirname(path);
  if (needed === paths.state || statIfExists(needed) !== undefined) return undefined;
  throw new DiskError(`${needed} does not exist. Create it, or correct the path`);
}

function measure(path: string): Place {
  const { isFile, isBlockDevice } = Deno.statSync(path);
  if (!isFile && !isBlockDevice) throw new DiskError(`${path} is not a file or a block device`);
  using file = Deno.openSync(path);
  return { path, size: file.seekSync(0, Deno.SeekMode.End), block: !isFile };
}

function superblockOf(
  { paths }: Config,
  volume: VolumeConfig,
  replica: ReplicaConfig,
  path: string,
): Superblock | undefined {
  const read = (offset: number) => readAt(path, offset, SUPERBLOCK_OFFSETS[1] + META_PAGE_BYTES);
  const location = { ...volume, ...replica, volume: volume.name };
  const sizes = [volume.size, ...new ReplicaStateFile(paths.state, location, false).sizes];
  const start = replica.metaDisk === "internal" ? locateRegion(volume.name, sizes, read) : 0;
  const found = start === null ? undefined : newestSuperblock(read(start)).superblock;
  return found?.volume === volume.name ? found : undefined;
}

function beginsBlank({ path }: Place, size: number): boolean {
  const beginning = readAt(path, 0, Math.min(size, BLANK_CHECK_BYTES));
  return Buffer.alloc(beginning.length).equals(beginning);
}

/** Data without a signature counts too, because it may be encrypted or a damaged file system. */
function describeContent(disk: Place): string | null {
  return contentOf(disk) ?? (beginsBlank(disk, disk.size) ? null : "unrecognized data");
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
  if (findHeader(readAt(store, 0, TABLE_OFFSET))?.header.volume === name) return false;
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
