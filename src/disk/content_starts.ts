/** Where file systems may begin in a volume. A writable mount changes their superblocks. */
import { readAt } from "./disk_content.ts";

const MIB = 1 << 20;
const SECTOR = 512;
/**
 * The usual offsets of a file system: at the start of the volume, in its first partition, and
 * inside LUKS1 or LUKS2.
 */
const USUAL_STARTS = [0, MIB, 2 * MIB, 16 * MIB];
/**
 * The number of offsets is limited, because each costs a read whenever the disk is opened or
 * closed.
 */
const MAX_STARTS = 64;

/**
 * Byte offsets below `size`, ascending: the usual ones, and those of LVM's logical volumes. If LVM's
 * sectors are unreadable, `ifUnreadable` selects between the error and the usual offsets.
 */
export function contentStarts(
  path: string,
  size: number,
  ifUnreadable: "throw" | "usual" = "throw",
): number[] {
  const starts = new Set(USUAL_STARTS);
  try {
    for (const start of logicalVolumeStarts(path)) starts.add(start);
  } catch (error) {
    if (ifUnreadable === "throw") throw error;
  }
  return [...starts].filter((start) => start < size && start % SECTOR === 0)
    .sort((one, other) => one - other).slice(0, MAX_STARTS);
}

/**
 * The first bytes of all segments in the metadata of an LVM2 physical volume
 * (lib/format_text/layout.h in LVM's sources). Segments on other physical volumes are included,
 * which does no harm.
 */
function logicalVolumeStarts(path: string): number[] {
  try {
    const areas = areasOf(readAt(path, 0, 4 * SECTOR));
    if (areas === null) return [];
    const text = metadataText(path, areas.metadata);
    const extent = Number(/^\s*extent_size = (\d+)/m.exec(text)?.[1] ?? 0) * SECTOR;
    return [...text.matchAll(/"pv\d+", (\d+)/g)].map(([, first]) =>
      areas.data + Number(first) * extent
    );
  } catch (error) {
    // Clients write the volume's content, so these structures may hold anything.
    if (error instanceof RangeError) return [];
    throw error;
  }
}

/**
 * Returns the offsets of the data area and the first metadata area, or null if the disk has no LVM
 * label.
 */
function areasOf(head: Uint8Array): { data: number; metadata: number } | null {
  const label = [0, 1, 2, 3].map((sector) => sector * SECTOR)
    .find((at) => new TextDecoder().decode(head.subarray(at, at + 8)) === "LABELONE");
  if (label === undefined) return null;
  // After the UUID and the size come two lists of (offset, size), each ended by zeroes.
  const list = label + new DataView(head.buffer).getUint32(label + 20, true) + 40;
  let end = list;
  while (offsetAt(head, end) !== 0) end += 16;
  return { data: offsetAt(head, list), metadata: offsetAt(head, end + 16) };
}

/** The current text in a metadata area, which is a ring buffer after a header of one sector. */
function metadataText(path: string, area: number): string {
  const header = readAt(path, area, SECTOR);
  const [size, at] = [offsetAt(header, 32), offsetAt(header, 40)];
  const length = Math.min(offsetAt(header, 48), MIB);
  const first = Math.max(0, Math.min(length, size - at));
  const parts = [readAt(path, area + at, first), readAt(path, area + SECTOR, length - first)];
  return parts.map((part) => new TextDecoder().decode(part)).join("");
}

function offsetAt({ buffer, length }: Uint8Array, at: number): number {
  const offset = Number(new DataView(buffer, 0, length).getBigUint64(at, true));
  if (offset > 2 ** 50) throw new RangeError("the offset is too large for any disk");
  return offset;
}
