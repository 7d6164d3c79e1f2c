/** Inspects a local disk for a new volume, without writing to it. */
import { hasErrorCode } from "../../base/errors.ts";
import { CommandError } from "../../base/exit.ts";
import { contentOf } from "../../disk/disk_content.ts";
import { formatSize } from "../../config/syntax/units.ts";
import { metadataSize } from "../../volume/disk/layout.ts";
import { reasonOf, statIfExists } from "../../os/disk/file_errors.ts";

const MIB = 1 << 20;

/** A file or a block device. */
export interface InspectedDisk {
  readonly path: string;
  readonly size: number;
  readonly block: boolean;
  /** A description of the existing content, or null if none was detected. */
  readonly content: string | null;
}

/** Returns undefined if the path is missing, forbidden to this user, or neither a file nor a block device. */
export function inspectLocalDisk(path: string): InspectedDisk | undefined {
  const info = statIfExists(path);
  if (!info?.isFile && !info?.isBlockDevice) return undefined;
  let file: Deno.FsFile | undefined;
  try {
    file = Deno.openSync(path);
    const disk = { path, size: file.seekSync(0, Deno.SeekMode.End), block: !info.isFile };
    return { ...disk, content: contentOf(disk) };
  } catch (error) {
    // Any user may run `init`. A disk that cannot be read must otherwise not pass as an empty one.
    if (hasErrorCode(error, "EACCES", "EPERM")) return undefined;
    throw new CommandError(`cannot read ${path}: ${reasonOf(error)}`);
  } finally {
    file?.close();
  }
}

/** The size of the largest volume that fits on an empty block device. */
export function largestVolumeOn(disk: InspectedDisk | undefined): string | undefined {
  if (!disk?.block || disk.content !== null || disk.size < MIB) return undefined;
  const whole = (bytes: number) => Math.floor(bytes / MIB) * MIB;
  const size = whole(disk.size - metadataSize(whole(disk.size), "auto"));
  return size > 0 ? formatSize(size) : undefined;
}
