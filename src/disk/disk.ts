/** Opens the backing file or block device of a replica for exclusive use. */
import { type Fault, FaultError } from "../base/causes.ts";
import { errorMessage } from "../base/errors.ts";
import { ERRNO, errnoText } from "../os/errno.ts";
import { diskSize, extentAt, openDisk, sectorSize } from "../os/disk/files.ts";
import { closeQuietly, lastErrno, libc, OsError } from "../os/libc.ts";
import { BLOCK_BYTES, metadataSize } from "../volume/disk/layout.ts";
import { queueDirectory, readAttribute } from "./block_device.ts";

const LOCK_EXCLUSIVE_NOW = 2 | 4;
const FALLOC_KEEP_SIZE = 1;
const FALLOC_PUNCH_HOLE = 2;
const FALLOC_ZERO_RANGE = 16;
const EXTENT_ALIGNMENT = 65536;
const MAX_EXTENT_BYTES = 2 ** 32 - EXTENT_ALIGNMENT;
/**
 * The number of attempts to claim or lock a disk, 50 ms apart. udev briefly locks a device after a
 * writer has closed it. An agent that retries a failed disk, and a command that inspects a disk, both
 * claim it briefly.
 */
const LOCK_TRIES = 40;

/** A disk cannot be used. The message names the disk, the problem and the fix. */
export class DiskError extends FaultError {
  override readonly name = "DiskError";
}

/** A disk is not proven to be the replica. It may hold other data, so no remedy may erase it. */
export class WrongDisk extends DiskError {
  override readonly fault = "wrong-disk";
}

/** An open and locked disk. */
export interface Disk {
  readonly path: string;
  readonly fd: number;
  /** In bytes. */
  readonly size: number;
  readonly block: boolean;
  /** Reads and writes must be aligned to this many bytes. It is 1 for buffered I/O. */
  readonly alignment: number;
  /** Discarded and zeroed ranges must be aligned to this many bytes. */
  readonly zeroUnit: number;
  /** Whether a power failure can lose writes that have completed but have not been flushed. */
  readonly volatileCache: boolean;
  readonly rotational: boolean;
  /** Whether the disk can zero a range faster than by writing zeroes to it. */
  readonly fastZero: boolean;
  /** Like `fastZero`, but for a range that must stay allocated. */
  readonly fastZeroAllocated: boolean;
}

/** The location of a replica's data and metadata. */
export interface ReplicaLocation {
  readonly volume: string;
  /** The configured size in bytes. */
  readonly size: number;
  readonly alExtents: number | "auto";
  readonly disk: string;
  /** The path of the metadata, or `internal` if it follows the data on the same disk. */
  readonly metaDisk: string;
  /** The nodes with the other replicas. */
  readonly peers?: readonly { readonly node: string }[];
}

/**
 * Opens a disk for reading and writing, and locks it. flock(2) excludes other bascule processes. On
 * a block device, O_EXCL also excludes users in the kernel, such as mounts, md and LVM.
 *
 * @throws {DiskError}
 */
export function lockDisk(path: string, options: { readonly direct: boolean }): Disk {
  const { block, device } = statDisk(path);
  const fd = open(path, { direct: options.direct, exclusive: block });
  try {
    lock(fd, path);
    const size = diskSize(fd, path);
    const queue = block ? queueDirectory(device) : undefined;
    const deviceZeroes = Number(readAttribute(queue, "write_zeroes_max_bytes") ?? 0) > 0;
    const sector = sectorSize(fd);
    const alignment = options.direct ? sector : 1;
    if (alignment > BLOCK_BYTES) {
      // Refuse larger sectors, because the end of the data and the start of the metadata could
      // share one.
      throw new DiskError(
        `${path} has sectors of ${sector} bytes, which are too large for direct I/O. Set io ` +
          '= "buffered" for this volume',
        { fault: "no-direct-io" },
      );
    }
    const writeThrough = readAttribute(queue, "write_cache") === "write through";
    return {
      path,
      fd,
      size,
      block,
      alignment,
      zeroUnit: block ? sector : alignment,
      // A regular file always counts as volatile, because its file system may cache writes.
      volatileCache: !(options.direct && writeThrough),
      rotational: readAttribute(queue, "rotational") === "1",
      ...block
        ? { fastZero: deviceZeroes, fastZeroAllocated: deviceZeroes }
        : fileZeroing(path, fd, size),
    };
  } catch (error) {
    closeQuietly(fd);
    throw error;
  }
}

/** Truncates a file or extends it with a hole. The path may be a symbolic link. */
export function setFileSize(path: string, bytes: number): void {
  const file = Deno.openSync(path, { write: true });
  try {
    file.truncateSync(bytes);
  } finally {
    file.close();
  }
}

/** Opens a second descriptor, for buffered I/O, on a disk that is already locked. */
export function openBuffered(path: string): number {
  return open(path, { direct: false, exclusive: false });
}

/** Closes a descriptor. If it came from {@linkcode lockDisk}, this also releases the lock. */
export function releaseDisk(fd: number): void {
  closeQuietly(fd);
}

/**
 * Returns whether the path is a block device, and its device number. Throws a {@linkcode DiskError}
 * unless it is a block device or a regular file.
 */
export function statDisk(path: string): { block: boolean; device: number } {
  let info: Deno.FileInfo;
  try {
    info = Deno.statSync(path);
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) {
      throw new DiskError(
        path.startsWith("/dev/")
          ? `the device ${path} does not exist. Create it, or correct the disk in the ` +
            "configuration file"
          : `${path} does not exist. Create it with "bascule volume create", or correct the ` +
            "disk in the configuration file",
        { fault: "disk-missing" },
      );
    }
    throw new DiskError(
      `cannot access ${path}: ${errorMessage(error)}`,
      { cause: error },
    );
  }
  if (!info.isFile && info.isBlockDevice !== true) {
    throw new DiskError(
      `${path} is neither a regular file nor a block device. Correct the disk in the ` +
        "configuration file",
    );
  }
  return { block: info.isBlockDevice === true, device: info.rdev ?? 0 };
}

/** Throws a {@linkcode DiskError} if the disk is too small for the volume. */
export function checkSize(disk: { path: string; size: number }, location: ReplicaLocation): void {
  const { volume, size, alExtents, metaDisk } = location;
  const needed = size + (metaDisk === "internal" ? metadataSize(size, alExtents) : 0);
  if (disk.size >= needed) return;
  const what = metaDisk === "internal"
    ? `${size} of data and ${needed - size} of metadata`
    : `${size} of data`;
  throw new DiskError(
    `${disk.path} has ${disk.size} bytes, but volume ${volume} needs ${needed} (${what}). ` +
      "Enlarge the disk, or reduce size in the configuration file on every node",
    { fault: "disk-unusable" },
  );
}

/**
 * Maps the holes in `[offset, offset + length)`. Fills `extents` with up to `maxExtents`
 * consecutive pairs of a length and a flag, which is `hole` or 0, and returns the number of pairs.
 * If `fd` is null, the whole range is reported as allocated.
 */
export function allocationOf(
  fd: number | null,
  offset: number,
  length: number,
  extents: Uint32Array,
  maxExtents: number,
  hole: number,
): number {
  const end = offset + length;
  let count = 0;
  for (let at = offset; at < end && count < maxExtents; count++) {
    const extent = fd === null ? { hole: false, end } : extentAt(fd, at, end);
    // A length must fit in 32 bits. Split a longer extent at a block boundary.
    const stop = Math.min(extent.end, at - at % EXTENT_ALIGNMENT + MAX_EXTENT_BYTES);
    extents[2 * count] = stop - at;
    extents[2 * count + 1] = extent.hole ? hole : 0;
    at = stop;
  }
  return count;
}

function open(path: string, options: { direct: boolean; exclusive: boolean }): number {
  for (let tries = 0;; tries++) {
    try {
      return openDisk(path, options);
    } catch (error) {
      if (!(error instanceof OsError)) throw error;
      if (error.errno === ERRNO.EBUSY && tries < LOCK_TRIES) {
        awaitNextTry();
        continue;
      }
      const { cause: fault, text } = openProblem(path, error.errno, options.direct);
      throw new DiskError(text, { fault, cause: error });
    }
  }
}

function openProblem(path: string, errno: number, direct: boolean): Fault {
  if (errno === ERRNO.EBUSY) {
    const text =
      `${path} is in use: it is mounted, or part of a RAID array or volume group. Find its ` +
      "user with findmnt and lsblk, and release the disk";
    return { cause: "disk-in-use", text };
  }
  if (errno === ERRNO.EINVAL && direct) {
    const text = `${path} does not support direct I/O. Set io = "buffered" for this volume`;
    return { cause: "no-direct-io", text };
  }
  if (errno === ERRNO.EACCES || errno === ERRNO.EPERM) {
    const text = `permission to open ${path} was denied. Run bascule as root, or change the ` +
      "permissions of the disk";
    return { cause: "disk-denied", text };
  }
  if (errno === ERRNO.EROFS) {
    return { cause: "unknown", text: `${path} is read-only. Make it writable` };
  }
  return { cause: "unknown", text: `cannot open ${path}: ${errnoText(errno)}` };
}

function lock(fd: number, path: string): void {
  for (let tries = 0; libc.flock(fd, LOCK_EXCLUSIVE_NOW) < 0; tries++) {
    const errno = lastErrno();
    if (errno !== ERRNO.EAGAIN && errno !== ERRNO.EINTR) throw new OsError("flock", errno, path);
    if (tries >= LOCK_TRIES) {
      throw new DiskError(
        `${path} is in use by another process or another volume. Find the process with ` +
          `"fuser ${path}" and stop it, or give each volume its own disk. If no process is ` +
          "listed, the disk hangs and has not completed the I/O of the previous agent process",
        { fault: "disk-locked" },
      );
    }
    awaitNextTry();
  }
}

function awaitNextTry(): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 50);
}

/**
 * Probes how the file can be zeroed, and then restores its modification time, so that the probes
 * are not mistaken for another program's writes.
 */
function fileZeroing(
  path: string,
  fd: number,
  size: number,
): Pick<Disk, "fastZero" | "fastZeroAllocated"> {
  const { atime, mtime } = Deno.statSync(path);
  const found = { fastZero: canPunch(fd, size), fastZeroAllocated: canZeroRange(fd, size) };
  try {
    Deno.utimeSync(path, atime!, mtime!);
  } catch {
    // Only the file's owner may set its times. That is harmless, because `writeStamp` ignores the
    // times of other users' files.
  }
  return found;
}

/**
 * Tests whether the file system can punch holes. It probes beyond the end of the file, where no
 * data can be lost.
 */
function canPunch(fd: number, size: number): boolean {
  const beyond = Math.ceil(size / 4096) * 4096;
  return libc.fallocate(fd, FALLOC_KEEP_SIZE | FALLOC_PUNCH_HOLE, beyond, 4096) === 0;
}

/**
 * Tests whether the file system can zero a range and keep it allocated. It probes beyond the end of
 * the file, and frees that space again.
 */
function canZeroRange(fd: number, size: number): boolean {
  const beyond = Math.ceil(size / 4096) * 4096;
  const can = libc.fallocate(fd, FALLOC_KEEP_SIZE | FALLOC_ZERO_RANGE, beyond, 4096) === 0;
  if (can) libc.fallocate(fd, FALLOC_KEEP_SIZE | FALLOC_PUNCH_HOLE, beyond, 4096);
  return can;
}
