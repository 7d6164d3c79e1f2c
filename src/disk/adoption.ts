/**
 * Checks the data that `--keep-data` adopts. If it were larger than the volume, the metadata would be
 * written into it, and a later resize would overwrite the rest with zeroes.
 */
import { basename, dirname } from "node:path";
import { BLOCK_BYTES } from "../volume/disk/layout.ts";
import { recordedSize } from "./content_size.ts";
import { type Disk, DiskError } from "./disk.ts";
import { readAt, signaturesOf } from "./disk_content.ts";
import { DRBD_METADATA, HEAD_BYTES } from "./signatures.ts";

const FILE_SYSTEM = /file system$/;

type Place = Pick<Disk, "path" | "size">;

interface Volume {
  readonly name: string;
  readonly size: number;
}

/** What the state file of an off-site copy records about its image. */
export interface OffsiteImage {
  /** The size of the original volume in bytes. */
  readonly size: number;
  readonly finished: boolean;
  /** No replica has been created on the image since it was finished. */
  readonly unused: boolean;
  /** Records that the image has become a replica, whose metadata must be protected again. */
  markUsed(): void;
}

/** Throws a {@linkcode DiskError} unless the content fits. `force` accepts an unknown size. */
export function checkAdoption(
  disk: Place,
  volume: Volume,
  force: boolean,
  copy: OffsiteImage | null = null,
): void {
  const { path } = disk;
  if (copy?.finished === false && !force) {
    throw new DiskError(
      `${path} is an off-site copy that may be in the middle of an update. Run "bascule offsite ` +
        `finish ${basename(path, ".img")} ${dirname(path)}" first`,
    );
  }
  const refuseLarger = (content: string, bytes: number) => {
    if (bytes <= volume.size) return;
    throw new DiskError(
      `${path} holds ${content} of ${bytes} bytes, but volume ${volume.name} has only ` +
        `${volume.size}. ${enlargement(bytes)}`,
    );
  };
  refuseLarger("an off-site copy", copy?.size ?? 0);
  const [signatures, head] = [signaturesOf(path, disk.size), readAt(path, 0, HEAD_BYTES)];
  for (const each of signatures) refuseLarger(each, recordedSize(each, head) ?? 0);
  if (force || copy?.unused) return;
  const unknown = signatures.find((each) =>
    recordedSize(each, head) === null && (each !== DRBD_METADATA || signatures.length === 1)
  );
  const room = signatures.includes(DRBD_METADATA) ? drbdSize(disk) : disk.size;
  if (unknown === undefined || room - room % BLOCK_BYTES <= volume.size) return;
  throw new DiskError(
    `${path} holds ${unknown} whose size is unknown. It may use ${room} bytes, but volume ` +
      `${volume.name} has only ${volume.size}. ${enlargement(room - room % BLOCK_BYTES)}. If you ` +
      "are sure that the content fits, add --force to --keep-data",
  );
}

/** The smallest volume that holds the file system at the start of a disk, or null if it has none. */
export function fileSystemSize({ path, size }: Place): number | null {
  const head = readAt(path, 0, HEAD_BYTES);
  const sizes = signaturesOf(path, size).filter((each) => FILE_SYSTEM.test(each))
    .flatMap((each) => recordedSize(each, head) ?? []);
  return sizes.length === 0 ? null : Math.ceil(Math.max(...sizes) / BLOCK_BYTES) * BLOCK_BYTES;
}

function enlargement(bytes: number): string {
  return `Set size to at least ${Math.ceil(bytes / BLOCK_BYTES) * BLOCK_BYTES} on every node`;
}

/** DRBD's superblock begins with the number of sectors that its device last had. */
function drbdSize({ path, size }: Place): number {
  const field = readAt(path, size - size % 4096 - 4096, 8);
  return Number(new DataView(field.buffer).getBigUint64(0)) * 512;
}
