/** Reads how much of a disk its content claims, from the superblock or the partition table. */
import { Buffer } from "node:buffer";

const KIB = 1024;
const SECTOR = 512;

/** Returns a number of bytes from the beginning of the disk, or 0 if none is recorded. */
type Measure = (head: Buffer) => number;

/**
 * The keys are the names in `signatures.ts`. The other formats there either fill whatever device
 * they are on, as LUKS does, or do not have their size in a fixed place.
 */
const MEASURES: Readonly<Record<string, Measure>> = {
  "an ext2, ext3 or ext4 file system": (head) => {
    const high = head.readUInt32LE(KIB + 0x60) & 0x80 ? head.readUInt32LE(KIB + 0x150) : 0;
    return (head.readUInt32LE(KIB + 4) + high * 2 ** 32) * KIB * 2 ** head.readUInt32LE(KIB + 24);
  },
  "an XFS file system": (head) => Number(head.readBigUInt64BE(8)) * head.readUInt32BE(4),
  // This is the size of the one device. The file system may span several.
  "a Btrfs file system": (head) => uint64(head, 64 * KIB + 0xd1),
  "an F2FS file system": (head) => uint64(head, KIB + 36) * 2 ** head.readUInt32LE(KIB + 16),
  "a ReiserFS file system": (head) => {
    const at = locate(head, "ReIsEr", [64 * KIB + 52, 8 * KIB + 52]) - 52;
    return head.readUInt32LE(at) * head.readUInt16LE(at + 44);
  },
  "a JFS file system": (head) => {
    // The work area of fsck and the journal follow the blocks that the size field counts.
    const ends = [32 * KIB + 72, 32 * KIB + 80].map((at) =>
      head.readUIntLE(at, 3) + head.readUInt8(at + 3) * 2 ** 32 + head.readUInt32LE(at + 4)
    );
    return Math.max(...ends) * head.readUInt32LE(32 * KIB + 16);
  },
  "a NILFS2 file system": (head) => head.readUInt32LE(KIB) === 2 ? uint64(head, KIB + 32) : 0,
  "an OCFS2 file system": (head) => {
    const at = locate(head, "OCFSV2", [KIB, 2 * KIB, 4 * KIB, 8 * KIB]);
    return head.readUInt32LE(at + 20) * 2 ** head.readUInt32LE(at + 0xfc);
  },
  "a SquashFS file system": (head) => head.readUInt16LE(28) === 4 ? uint64(head, 40) : 0,
  "an ISO 9660 file system": (head) =>
    head.readUInt32LE(32 * KIB + 80) * head.readUInt16LE(32 * KIB + 128),
  // A copy of the boot sector follows the last counted sector.
  "an NTFS file system": (head) => (uint64(head, 40) + 1) * head.readUInt16LE(11),
  "an exFAT file system": (head) => uint64(head, 72) * 2 ** head.readUInt8(108),
  "a FAT file system": (head) =>
    (head.readUInt16LE(19) || head.readUInt32LE(32)) * head.readUInt16LE(11),
  "an APFS container": (head) => uint64(head, 40) * head.readUInt32LE(36),
  "swap space": (head) => {
    const page = locate(head, "SWAPSPACE2", [4, 8, 16, 32, 64].map((kib) => kib * KIB - 10)) + 10;
    return (head.readUInt32LE(KIB + 4) + 1) * page;
  },
  "an LVM2 physical volume": (head) => {
    const label = locate(head, "LABELONE", [0, SECTOR, 2 * SECTOR, 3 * SECTOR]);
    return uint64(head, label + head.readUInt32LE(label + 20) + 32);
  },
  // The header is in the second sector, and points to its copy in the last one.
  "a GPT partition table": (head) => {
    const sector = locate(head, "EFI PART", [SECTOR, 4 * KIB]);
    return (uint64(head, sector + 32) + 1) * sector;
  },
  "an MBR partition table": (head) => {
    const ends = [446, 462, 478, 494].filter((at) => head[at + 4] !== 0)
      .map((at) => head.readUInt32LE(at + 8) + head.readUInt32LE(at + 12));
    return Math.max(...ends) * SECTOR;
  },
};

/** The bytes that the content with this signature occupies, or null if they cannot be read. */
export function recordedSize(signature: string, head: Uint8Array): number | null {
  try {
    const bytes = MEASURES[signature]?.(Buffer.from(head.buffer, head.byteOffset, head.length));
    return bytes && Number.isSafeInteger(bytes) ? bytes : null;
  } catch (error) {
    // A magic number can occur by chance, and the other fields may then hold anything.
    if (error instanceof RangeError) return null;
    throw error;
  }
}

function uint64(head: Buffer, at: number): number {
  return Number(head.readBigUInt64LE(at));
}

function locate(head: Buffer, magic: string, offsets: readonly number[]): number {
  const found = offsets.find((at) => head.toString("latin1", at, at + magic.length) === magic);
  if (found === undefined) throw new RangeError(`${magic} is not at the beginning of the disk`);
  return found;
}
