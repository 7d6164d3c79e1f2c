/** Inspects a local disk for `init`, without writing to it. */
import { contentOf } from "../../disk/disk_content.ts";
import { parseIp } from "../../config/values/address.ts";
import { formatSize } from "../../config/syntax/units.ts";
import { metadataSize } from "../../volume/disk/layout.ts";
import { statIfExists } from "../../os/disk/file_errors.ts";
import { hasOneOf } from "../../admin/own_addresses.ts";
import { type Answers, machineOf } from "./answers.ts";
import { DEFAULT_PATHS } from "../../config/values/default_paths.ts";
import { fileSystemSize } from "../../disk/adoption.ts";

const MIB = 1 << 20;

/** A file or a block device. */
export interface InspectedDisk {
  readonly path: string;
  readonly size: number;
  readonly block: boolean;
  /** A description of the existing content, or null if none was detected. */
  readonly content: string | null;
}

/** Returns undefined if the path is missing, unreadable, or neither a file nor a block device. */
export function inspectLocalDisk(path: string): InspectedDisk | undefined {
  const info = statIfExists(path);
  if (!info?.isFile && !info?.isBlockDevice) return undefined;
  let file: Deno.FsFile | undefined;
  try {
    file = Deno.openSync(path);
    const disk = { path, size: file.seekSync(0, Deno.SeekMode.End), block: !info.isFile };
    return { ...disk, content: contentOf(disk) };
  } catch {
    return undefined;
  } finally {
    file?.close();
  }
}

function localDevice({ servers, disks }: Answers): InspectedDisk | undefined {
  const own = servers.slice(0, 2)
    .findIndex((text) =>
      hasOneOf(machineOf(text).hosts.flatMap((host) => parseIp(host)?.text ?? []))
    );
  const disk = own < 0 ? undefined : inspectLocalDisk(disks[own] ?? disks[0] ?? "");
  return disk?.block ? disk : undefined;
}

/** A file for the metadata, if the file system on the local device leaves no room for it. */
export function neededMetaDisk(answers: Answers): string | undefined {
  const disk = localDevice(answers);
  const used = disk && fileSystemSize(disk);
  if (!used || used + metadataSize(used, "auto") <= disk.size) return undefined;
  return `${answers.paths.state ?? DEFAULT_PATHS.state}/data.meta`;
}

/**
 * Returns the size of the file system on the local device, or the largest volume that fits if it is
 * empty. Other content has no result, because it may extend to the end of the device.
 */
export function sizeThatFits(answers: Answers): string | undefined {
  const disk = localDevice(answers);
  const used = disk && fileSystemSize(disk);
  if (used) return formatSize(used);
  if (disk?.content !== null || disk.size < MIB) return undefined;
  const whole = (bytes: number) => Math.floor(bytes / MIB) * MIB;
  const size = whole(disk.size - metadataSize(whole(disk.size), "auto"));
  return size > 0 ? formatSize(size) : undefined;
}
