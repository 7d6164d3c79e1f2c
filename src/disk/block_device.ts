/** Reads the attributes of block devices from sysfs. */
import { isWithin, parseMountTable } from "../resource/mount/mount_table.ts";

/** What tells a disk from others, by the attribute that says so; empty: nothing does. */
export type DiskIdentity = Readonly<Record<string, string>>;

/** Attributes that stay the same for as long as it is the same disk, logical volume or array. */
const IDENTITIES = ["wwid", "device/wwid", "serial", "device/serial", "dm/uuid", "md/uuid"];

/** `queue` of a device; a partition's is that of its disk. */
export function queueDirectory(device: number): string | undefined {
  const directory = sysfsDirectory(device);
  return [`${directory}/queue`, `${directory}/../queue`].find(isDirectory);
}

/** Which disk this is: of a file its inode, of a device what the hardware or the kernel call it. */
export function diskIdentity(path: string): DiskIdentity {
  const { isFile, ino, rdev } = Deno.statSync(path);
  if (isFile) return { inode: String(ino) };
  const directory = sysfsDirectory(rdev ?? 0);
  const start = readAttribute(directory, "start");
  const disk = start === undefined ? directory : `${directory}/..`;
  const known = IDENTITIES.map((name) => [name, readAttribute(disk, name) ?? ""] as const)
    .filter(([, value]) => value !== "");
  if (known.length === 0) return {};
  return { ...Object.fromEntries(known), ...(start !== undefined && { start }) };
}

/**
 * Tells how many operations the device under a disk has carried out, for whomever; always 0 where the
 * kernel does not say.
 */
export function ioCounters(path: string, { withReads = true } = {}): () => number {
  const { isFile, dev, rdev } = Deno.statSync(path);
  const directory = sysfsDirectory(isFile ? deviceUnder(path, dev) : rdev ?? 0);
  return () => {
    const fields = (readAttribute(directory, "stat") ?? "").split(/\s+/).map(Number);
    // Reads, writes, discards, flushes.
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
    // Copying or enlarging the file sets the time without changing the data.
    return { device: `file ${ino} ${size}`, writes, sinceBoot: false };
  }
  const directory = sysfsDirectory(rdev ?? 0);
  const fields = (readAttribute(directory, "stat") ?? "").split(/\s+/).map(Number);
  const instance = readAttribute(directory, "diskseq") ?? readAttribute(directory, "../diskseq");
  // These devices keep their counters when they are attached to something else.
  const isReused = /\/(loop|nbd)\d/.test(directory ?? "");
  // A container has a boot id of its own, but the counters are those of its host.
  const isContainer = readAttribute("/proc/self", "mountinfo")?.includes("/random/boot_id ");
  return {
    device: `device ${bootId} ${rdev} ${instance ?? ""}`,
    writes: (fields[6] ?? 0) + (fields[13] ?? 0),
    sinceBoot: !isReused && isContainer === false,
  };
}

/** The content of an attribute; undefined where this kernel or device has none. */
export function readAttribute(directory: string | undefined, name: string): string | undefined {
  if (directory === undefined) return undefined;
  try {
    return Deno.readTextFileSync(`${directory}/${name}`).trim();
  } catch {
    // Attributes come and go with kernel versions, and some can only be read while a device answers.
    return undefined;
  }
}

/** The device that a file is on, or one of several. */
function deviceUnder(path: string, dev: number): number {
  // Numbers below this have major 0: btrfs makes them up, the table of mounts names a device of its own.
  if (dev >= 256) return dev;
  const file = Deno.realPathSync(path);
  const source = parseMountTable(Deno.readTextFileSync("/proc/self/mountinfo"))
    .filter((mount) => isWithin(file, mount.path))
    .reduce((a, b) => b.path.length >= a.path.length ? b : a).source;
  try {
    return Deno.statSync(source).rdev || dev;
  } catch {
    // A file system of another make names no device: tmpfs, or a pool, or a server.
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
    // Without sysfs nothing is known, and the careful answer is taken.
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
