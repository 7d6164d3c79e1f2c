/** Reads the attributes of block devices from sysfs. */
import { isWithin, parseMountTable } from "../os/disk/mount_table.ts";

/** The sysfs `queue` directory of a device. For a partition, this is the directory of its disk. */
export function queueDirectory(device: number): string | undefined {
  const directory = sysfsDirectory(device);
  return [`${directory}/queue`, `${directory}/../queue`].find(isDirectory);
}

/** The readahead of a device or file in bytes, or NaN if it is unknown, as on btrfs and NFS. */
export function readaheadOf(path: string): number {
  const { isFile, dev, rdev } = Deno.statSync(path);
  return 1024 * Number(readAttribute(queueDirectory(isFile ? dev : rdev ?? 0), "read_ahead_kb"));
}

/**
 * Returns a function that counts the operations, of all processes, that the underlying device has
 * completed. The count stays 0 if the kernel has no statistics for it.
 */
export function ioCounters(path: string, { withReads = true } = {}): () => number {
  const { isFile, dev, rdev } = Deno.statSync(path);
  const directory = sysfsDirectory(isFile ? deviceUnder(path, dev) : rdev ?? 0);
  return () => {
    const fields = (readAttribute(directory, "stat") ?? "").split(/\s+/).map(Number);
    // These fields count the completed reads, writes, discards and flushes.
    return [0, 4, 11, 15].slice(withReads ? 0 : 1).reduce(
      (sum, field) => sum + (fields[field] ?? 0),
      0,
    );
  };
}

/** A number that grows whenever a disk is written. */
export interface WriteStamp {
  /** Two stamps can be compared only if this is the same in both. */
  readonly device: string;
  /** Sectors written to or discarded on a device, or the modification time of a file. */
  readonly writes: number;
  /** `writes` was zero when the disk appeared in this boot. */
  readonly sinceBoot: boolean;
}

/** The present stamp of a file or block device. */
export function writeStamp(path: string, bootId: string): WriteStamp {
  const { isFile, ino, size, mtime, rdev, uid } = Deno.statSync(path);
  if (isFile) {
    const writes = [0, uid].includes(Deno.uid()) ? mtime?.getTime() ?? 0 : 0;
    // Stamps are comparable only for the same inode and size, because copying or enlarging the file
    // sets its modification time without changing the data.
    return { device: `file ${ino} ${size}`, writes, sinceBoot: false };
  }
  const directory = sysfsDirectory(rdev ?? 0);
  const fields = (readAttribute(directory, "stat") ?? "").split(/\s+/).map(Number);
  const instance = readAttribute(directory, "diskseq") ?? readAttribute(directory, "../diskseq");
  // Loop and NBD devices keep their counters when they are reattached, so the counts may include
  // writes to another disk.
  const isReused = /\/(loop|nbd)\d/.test(directory ?? "");
  // In a container, the counters do not start at its boot, because it has its own boot id but sees
  // the counters of its host.
  const isContainer = readAttribute("/proc/self", "mountinfo")?.includes("/random/boot_id ");
  return {
    device: `device ${bootId} ${rdev} ${instance ?? ""}`,
    writes: (fields[6] ?? 0) + (fields[13] ?? 0),
    sinceBoot: !isReused && isContainer === false,
  };
}

/** Reads a sysfs attribute. Returns undefined if this kernel or device does not provide it. */
export function readAttribute(directory: string | undefined, name: string): string | undefined {
  if (directory === undefined) return undefined;
  try {
    return Deno.readTextFileSync(`${directory}/${name}`).trim();
  } catch {
    // The attributes differ between kernel versions, and some are readable only while the device
    // responds.
    return undefined;
  }
}

/** The device that holds a file, or one of them if its file system spans several. */
function deviceUnder(path: string, dev: number): number {
  // Lower numbers are anonymous devices with major 0, as on btrfs. The mount table then names a
  // real device.
  if (dev >= 256) return dev;
  const file = Deno.realPathSync(path);
  const source = parseMountTable(Deno.readTextFileSync("/proc/self/mountinfo"))
    .filter((mount) => isWithin(file, mount.path))
    .reduce((a, b) => b.path.length >= a.path.length ? b : a).source;
  try {
    return Deno.statSync(source).rdev || dev;
  } catch {
    // Some file systems have no source device, such as tmpfs, ZFS and NFS.
    return dev;
  }
}

/** The directory of a block device in sysfs, by its number. */
export function sysfsDirectory(device: number): string | undefined {
  const major = Math.floor(device / 256) % 4096;
  const minor = (device % 256) + (Math.floor(device / 2 ** 20) % 4096) * 256;
  try {
    return Deno.realPathSync(`/sys/dev/block/${major}:${minor}`);
  } catch (error) {
    // Without sysfs, the callers fall back to safe defaults.
    if (error instanceof Deno.errors.NotFound) return undefined;
    throw error;
  }
}

function isDirectory(path: string): boolean {
  try {
    return Deno.statSync(path).isDirectory;
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return false;
    throw error;
  }
}
