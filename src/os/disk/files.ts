/** Opens disks and backing files, and queries their size, holes and cached pages. */
import { ERRNO } from "../errno.ts";
import { check, cString, lastErrno, libc, PAGE_SIZE, throwErrno } from "../libc.ts";

const TWO_32 = 4294967296;
const O_RDONLY = 0;
const O_RDWR = 2;
const O_EXCL = 0o200;
const O_PATH = 0o10000000;
const O_CLOEXEC = 0o2000000;
// These two differ between the architectures (asm-generic/fcntl.h, arch/arm64's own).
const O_DIRECT = Deno.build.arch === "x86_64" ? 0o40000 : 0o200000;
const O_NOFOLLOW = Deno.build.arch === "x86_64" ? 0o400000 : 0o100000;
const F_GETFL = 3;
const BLKGETSIZE64 = 0x80081272;
const BLKSSZGET = 0x1268;
const SEEK_END = 2;
const SEEK_DATA = 3;
const SEEK_HOLE = 4;

/** Whether a descriptor reads and writes through the page cache; false for one that is not open. */
export function isCached(fd: number): boolean {
  const flags = libc.fcntl(fd, F_GETFL, 0);
  return flags >= 0 && (flags & O_DIRECT) === 0;
}

const CACHESTAT = 451;
const range = new Uint32Array(4);
const cacheState = new Uint32Array(10);

/** Does the page cache hold all of this range? False where the kernel (before 6.5) cannot say. */
export function isCachedRange(fd: number, position: number, length: number): boolean {
  range[0] = position;
  range[1] = position / TWO_32;
  range[2] = length;
  range[3] = length / TWO_32;
  if (libc.cachestat(CACHESTAT, fd, range, cacheState, 0) < 0) return false;
  const pages = Math.ceil((position + length) / PAGE_SIZE) - Math.floor(position / PAGE_SIZE);
  return cacheState[0]! === pages;
}

const FADV_DONTNEED = 4;

/**
 * Has the kernel read everything from the disk anew. What it could not write stays in the page cache,
 * marked as if it were on the disk (Rebello et al., Can Applications Recover from fsync Failures?, 2020).
 */
export function forgetCached(fd: number): void {
  // Only what is written can be dropped. An error was told to whoever wrote.
  libc.fdatasync(fd);
  libc.posix_fadvise(fd, 0, 0, FADV_DONTNEED);
}

/** How {@link openDisk} opens. */
export interface OpenDiskOptions {
  /** Refuse writes. */
  readonly readOnly?: boolean;
  /** Bypass the page cache: offsets, lengths and memory aligned to {@link sectorSize}. */
  readonly direct?: boolean;
  /** Of a block device: refuse (EBUSY) what is mounted or part of something, and keep it so. */
  readonly exclusive?: boolean;
}

/** Open a file or block device for the I/O engine. Never creates one. Throws an OsError. */
export function openDisk(path: string, options: OpenDiskOptions = {}): number {
  return check(libc.open(cString(path), openFlags(options), 0), "open", path);
}

/** The flags of open(2) for these options. */
export function openFlags({ readOnly, direct, exclusive }: OpenDiskOptions): number {
  return (readOnly ? O_RDONLY : O_RDWR) | O_CLOEXEC | (direct ? O_DIRECT : 0) |
    (exclusive ? O_EXCL : 0);
}

/** Close what {@link openDisk} opened, unless an engine has closed it. */
export function closeDisk(fd: number): void {
  check(libc.close(fd), "close", `descriptor ${fd}`);
}

/** Size of an open file or block device, bytes. `subject` names it in the error. */
export function diskSize(fd: number, subject = `descriptor ${fd}`): number {
  const size = new BigUint64Array(1);
  if (libc.ioctl(fd, BLKGETSIZE64, size) >= 0) return Number(size[0]);
  if (lastErrno() !== ERRNO.ENOTTY && lastErrno() !== ERRNO.EINVAL) throwErrno("ioctl", subject);
  // Not a block device: a plain file ends where its end is.
  const end = libc.lseek(fd, 0, SEEK_END);
  if (end < 0n) throwErrno("lseek", subject);
  return Number(end);
}

/** Logical sector size: the alignment that `direct` asks for, and the unit of a torn write. */
export function sectorSize(fd: number): number {
  const size = new Int32Array(1);
  // A file has no sectors of its own; no disk in use has larger ones than a page of 4096 bytes.
  return libc.ioctl(fd, BLKSSZGET, size) >= 0 && size[0]! > 0 ? size[0]! : 4096;
}

/** A run of bytes of a file that is all data or all hole. */
export interface Extent {
  readonly hole: boolean;
  /** Byte after the last one of the run, at most the end that was asked for. */
  readonly end: number;
}

/**
 * What lies at byte `position`, up to `end`: data, or a hole that reads as zeroes. A block device, or
 * a file system without this knowledge, is all data.
 */
export function extentAt(fd: number, position: number, end: number): Extent {
  const data = Number(libc.lseek(fd, position, SEEK_DATA));
  if (data < 0) {
    // ENXIO: no data from here to the end of the file.
    const hole = lastErrno() === ERRNO.ENXIO && isPlainFile(fd);
    return { hole, end };
  }
  if (data > position) return { hole: true, end: Math.min(data, end) };
  const hole = Number(libc.lseek(fd, position, SEEK_HOLE));
  return { hole: false, end: hole > position ? Math.min(hole, end) : end };
}

function isPlainFile(fd: number): boolean {
  return libc.ioctl(fd, BLKGETSIZE64, new BigUint64Array(1)) < 0;
}

/**
 * Gives a socket an owner, a group and a mode; null leaves one as it is. Its directory may be a client's, who
 * must get no other file by putting a link in its place.
 */
export function setSocketAccess(
  path: string,
  uid: number | null,
  gid: number | null,
  mode: number,
): void {
  const fd = check(libc.open(cString(path), O_PATH | O_NOFOLLOW | O_CLOEXEC, 0), "open", path);
  try {
    const held = `/proc/self/fd/${fd}`;
    if (Deno.statSync(held).isSocket !== true) throw new Error(`${path} is not a socket`);
    Deno.chownSync(held, uid, gid);
    Deno.chmodSync(held, mode);
  } finally {
    libc.close(fd);
  }
}
