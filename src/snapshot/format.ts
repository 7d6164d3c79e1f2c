/**
 * The layout and the header of a snapshot store. All numbers are big-endian.
 *
 * A store has two copies of the header, then the slot table (`slot_table.ts`), and from the next
 * multiple of 64 KiB the slots. Each slot holds the former content of one chunk of the volume.
 *
 * ```
 * offset size  header
 *  0     8     magic "BSCSTORE"
 *  8     4     version
 * 12     4     CRC-32 of the bytes from offset 16 to the end of the content
 * 16     8     sequence number
 * 24     4     n: bytes of the content
 * 28     n     content: JSON, UTF-8
 * ```
 */
import { crc32 } from "node:zlib";
import { count, list, object, optional, text } from "../wire/shape.ts";
import { labelShape } from "../wire/snapshot_frames.ts";

/** The unit in which the volume is copied. */
export const CHUNK_BYTES = 64 * 1024;
/** The size of one copy of the header. */
export const HEADER_BYTES = 32 * 1024;
/** Where the slot table begins. */
export const TABLE_OFFSET = 2 * HEADER_BYTES;
/** The unit in which the slot table is written. */
export const PAGE_BYTES = 4096;
/** The entries in one page of the slot table. */
export const PAGE_SLOTS = 336;
/** The most snapshots in one store. */
export const MAX_SNAPSHOTS = 64;
/** Only the first TiB of a store is used, which bounds the memory of the slot table. */
const MAX_SLOTS = 2 ** 24;

const MAGIC = new TextEncoder().encode("BSCSTORE");
const VERSION = 1;
const CONTENT_OFFSET = 28;

const headerShape = object({
  volume: text(1, 255),
  /** The cluster that last used the store. An older version drops it. */
  cluster: optional(text(1, 255)),
  slots: count,
  /** The snapshots are valid only if the replica's superblock holds one of these. */
  tokens: list(text(1, 128)),
  /** The highest serial number that a snapshot has had. */
  serial: count,
  snapshots: list(object({ serial: count, label: labelShape }, "drop")),
}, "drop");

/** The content of a header. */
export type StoreHeader = ReturnType<typeof headerShape>;

/** The newest intact copy of the header. */
export interface FoundHeader {
  readonly header: StoreHeader;
  readonly sequence: number;
  /** 0 or 1. This copy must be overwritten last, because the other one may be damaged. */
  readonly copy: number;
}

/** The number of pages in a table with the given number of slots. */
export function tablePages(slots: number): number {
  return Math.ceil(slots / PAGE_SLOTS);
}

/** Where a slot begins in a store that has `slots` of them. */
export function slotOffset(slots: number, slot: number): number {
  const tableEnd = TABLE_OFFSET + tablePages(slots) * PAGE_BYTES;
  return (Math.ceil(tableEnd / CHUNK_BYTES) + slot) * CHUNK_BYTES;
}

/** The number of slots in a store of this size. */
export function slotsIn(bytes: number): number {
  const chunks = Math.min(MAX_SLOTS, Math.floor(bytes / CHUNK_BYTES));
  return Math.max(0, chunks - slotOffset(chunks, 0) / CHUNK_BYTES);
}

/** Returns one copy of the header. */
export function encodeHeader(header: StoreHeader, sequence: number): Uint8Array {
  const content = new TextEncoder().encode(JSON.stringify(header));
  const bytes = new Uint8Array(HEADER_BYTES);
  const view = new DataView(bytes.buffer);
  bytes.set(MAGIC);
  view.setUint32(8, VERSION);
  view.setBigUint64(16, BigInt(sequence));
  view.setUint32(24, content.length);
  bytes.set(content, CONTENT_OFFSET);
  view.setUint32(12, crc32(bytes.subarray(16, CONTENT_OFFSET + content.length)));
  return bytes;
}

/** Returns the bytes that turn a file or a device into an empty store when it begins with them. */
export function emptyStore(volume: string): Uint8Array {
  const header = encodeHeader({ volume, slots: 0, tokens: [], serial: 0, snapshots: [] }, 0);
  const bytes = new Uint8Array(TABLE_OFFSET);
  for (const offset of [0, HEADER_BYTES]) bytes.set(header, offset);
  return bytes;
}

/** Finds the header in the first bytes of a store. Returns null if neither copy is intact. */
export function findHeader(start: Uint8Array): FoundHeader | null {
  const copies = [0, 1].flatMap((copy) => decodeCopy(start, copy) ?? []);
  return copies.sort((one, other) => other.sequence - one.sequence)[0] ?? null;
}

function decodeCopy(start: Uint8Array, copy: number): FoundHeader | null {
  const bytes = start.slice(copy * HEADER_BYTES, (copy + 1) * HEADER_BYTES);
  if (bytes.length < HEADER_BYTES || MAGIC.some((byte, at) => bytes[at] !== byte)) return null;
  const view = new DataView(bytes.buffer);
  const end = CONTENT_OFFSET + view.getUint32(24);
  if (view.getUint32(8) !== VERSION) return null;
  if (view.getUint32(12) !== crc32(bytes.subarray(16, end))) return null;
  try {
    const json = JSON.parse(new TextDecoder().decode(bytes.subarray(CONTENT_OFFSET, end)));
    return { header: headerShape(json, "header"), sequence: Number(view.getBigUint64(16)), copy };
  } catch {
    return null;
  }
}
