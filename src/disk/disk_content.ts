/**
 * Inspects the content of a disk without changing it.
 *
 * @module
 */
import { Buffer } from "node:buffer";
import { closeDisk, extentAt, openDisk } from "../os/disk/files.ts";
import { META_PAGE_BYTES } from "../volume/disk/layout.ts";
import { decodeSuperblock } from "../volume/disk/superblock.ts";
import { type Disk, DiskError } from "./disk.ts";
import { findSignatures, HEAD_BYTES, TAIL_BYTES } from "./signatures.ts";

/** A file or block device, which need not be open. */
export type Place = Pick<Disk, "path" | "size" | "block">;

/** A device without a signature is blank if it begins with this many bytes of zeroes. */
export const BLANK_CHECK_BYTES = 32 << 20;
/** The size of each read when a disk is scanned. */
const SCAN_BYTES = 1 << 20;
/**
 * How much of the end of a device is searched for the metadata of a volume of unknown size. The
 * metadata directly follows the data, and a volume usually fills almost all of its disk.
 */
const REPLICA_TAIL_BYTES = 256 << 20;

/**
 * Reads a range of a file or device. The result is shorter only if the range extends past the end.
 */
export function readAt(
  path: string,
  offset: number,
  length: number,
  into = new Uint8Array(length),
): Uint8Array<ArrayBuffer> {
  const file = Deno.openSync(path, { read: true });
  try {
    return into.subarray(0, fill(file, offset, into.subarray(0, length)));
  } finally {
    file.close();
  }
}

/** Like {@linkcode readAt}, but returns null if the range is unreadable. */
export function tryReadAt(path: string, offset: number, length: number): Uint8Array | null {
  try {
    return readAt(path, offset, length);
  } catch {
    return null;
  }
}

/** Names the formats whose magic numbers are found on a disk of `size` bytes. */
export function signaturesOf(path: string, size: number): string[] {
  const head = readAt(path, 0, Math.min(size, HEAD_BYTES));
  const tailStart = Math.max(0, size - TAIL_BYTES);
  return findSignatures(head, readAt(path, tailStart, size - tailStart), size);
}

/**
 * Describes the content of a disk, or returns null if it appears to be empty. A file is empty only
 * if every byte is zero. A device would take too long to scan, so only its signatures are checked.
 */
export function contentOf(disk: { path: string; size: number; block: boolean }): string | null {
  const found = signaturesOf(disk.path, disk.size);
  if (found.length > 0) return found.join(" and ");
  const volume = disk.block ? volumeAtEnd(disk.path, disk.size) : null;
  if (volume !== null) return `a replica of bascule volume ${volume}`;
  return disk.block || readsAsZeroes(disk.path, 0, disk.size) ? null : "data";
}

/** Like {@linkcode contentOf}, but data without a signature counts too. It may be encrypted. */
export function describeContent(disk: Place): string | null {
  return contentOf(disk) ?? (beginsBlank(disk, disk.size) ? null : "unrecognized data");
}

/** Whether the first `size` bytes, but at most {@linkcode BLANK_CHECK_BYTES}, are zero. */
export function beginsBlank({ path }: Place, size: number): boolean {
  const beginning = readAt(path, 0, Math.min(size, BLANK_CHECK_BYTES));
  return Buffer.alloc(beginning.length).equals(beginning);
}

/** Determines the size and the kind of a disk. */
export function measure(path: string): Place {
  const { isFile, isBlockDevice } = Deno.statSync(path);
  if (!isFile && !isBlockDevice) throw new DiskError(`${path} is not a file or a block device`);
  using file = Deno.openSync(path);
  return { path, size: file.seekSync(0, Deno.SeekMode.End), block: !isFile };
}

/** Returns the name of the volume whose internal metadata is near the end of a disk, or null. */
export function volumeAtEnd(path: string, size: number): string | null {
  const file = Deno.openSync(path, { read: true });
  try {
    const piece = new Uint8Array(SCAN_BYTES);
    const first = Math.max(0, size - REPLICA_TAIL_BYTES);
    for (let at = first - first % META_PAGE_BYTES; at < size; at += SCAN_BYTES) {
      const bytes = piece.subarray(0, fill(file, at, piece));
      for (let page = 0; page + META_PAGE_BYTES <= bytes.length; page += META_PAGE_BYTES) {
        if (bytes[page] !== 0x42) continue;
        const { superblock } = decodeSuperblock(bytes.subarray(page));
        if (superblock !== undefined) return superblock.volume;
      }
    }
    return null;
  } finally {
    file.close();
  }
}

/** Whether `[start, end)` contains only zeroes. Holes are skipped without being read. */
export function readsAsZeroes(path: string, start: number, end: number): boolean {
  const fd = openDisk(path, { readOnly: true });
  const file = Deno.openSync(path, { read: true });
  try {
    const bytes = new Uint8Array(SCAN_BYTES);
    for (let at = start; at < end;) {
      const extent = extentAt(fd, at, end);
      for (; !extent.hole && at < extent.end;) {
        const piece = bytes.subarray(0, Math.min(SCAN_BYTES, extent.end - at));
        const count = fill(file, at, piece);
        if (count === 0) return true;
        if (piece.subarray(0, count).some((byte) => byte !== 0)) return false;
        at += count;
      }
      at = extent.end;
    }
    return true;
  } finally {
    file.close();
    closeDisk(fd);
  }
}

function fill(file: Deno.FsFile, offset: number, bytes: Uint8Array): number {
  // Unlike a file, a device does not allow seeking past its end.
  if (offset >= file.seekSync(0, Deno.SeekMode.End)) return 0;
  file.seekSync(offset, Deno.SeekMode.Start);
  let got = 0;
  while (got < bytes.length) {
    const count = file.readSync(bytes.subarray(got));
    if (count === null || count === 0) break;
    got += count;
  }
  return got;
}
