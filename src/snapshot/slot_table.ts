/**
 * Records which chunk each slot of a store holds, and for which snapshots.
 *
 * Snapshots have increasing serial numbers. An entry has the highest serial number at the time of
 * its copy. A snapshot reads a chunk from the entry with the lowest serial number that is not below
 * its own, and from the volume's disk if there is none. One copy thus serves all older snapshots.
 *
 * On disk, a sector of 512 bytes has 42 entries (chunk, serial number or 0, CRC-32 of the data), its
 * own number, and a CRC-32. A sector is assumed to be written atomically.
 */
import { crc32 } from "node:zlib";
import { BLOCK_BYTES } from "../volume/disk/layout.ts";
import { CHUNK_BYTES, PAGE_BYTES, PAGE_SLOTS, tablePages } from "./format.ts";

const SECTOR_BYTES = 512;
const PAGE_SECTORS = PAGE_BYTES / SECTOR_BYTES;
const SECTOR_SLOTS = PAGE_SLOTS / PAGE_SECTORS;
const ENTRY_BYTES = 12;
const NUMBER_AT = 504;
const SUM_AT = 508;
/** The entries that are examined without returning to the event loop. */
const SCAN_STEPS = 32_768;

/** The mask with one bit for each block of a chunk. */
export const ALL_BLOCKS = 0xffff;

/** A hash table in typed arrays, with 19 bytes for each slot. */
export class SlotTable {
  readonly slots: number;
  /** The number of slots that have an entry. */
  used = 0;
  /** The highest serial number of any entry so far. */
  highestSerial = 0;
  readonly #chunks: Uint32Array;
  readonly #serials: Uint32Array;
  readonly #sums: Uint32Array;
  /**
   * For each slot, a mask of the chunk's blocks that were written between this copy and the next.
   * After a restart, all blocks count as written.
   */
  readonly #written: Uint16Array;
  /** The chains hold slot numbers plus one, so that memory that was never touched is empty. */
  readonly #heads: Uint32Array;
  readonly #next: Uint32Array;
  /** No slot below this one is free. */
  #firstFree = 0;
  /** The entries that have been examined since the latest scan began. */
  #steps = 0;

  constructor(slots: number) {
    this.slots = slots;
    const entries = tablePages(slots) * PAGE_SLOTS;
    this.#chunks = new Uint32Array(entries);
    this.#serials = new Uint32Array(entries);
    this.#sums = new Uint32Array(entries);
    this.#next = new Uint32Array(entries);
    this.#written = new Uint16Array(entries);
    this.#heads = new Uint32Array(slots >> 2 | 1);
  }

  /** The slot from which the snapshot with this serial number reads a chunk, or -1. */
  find(chunk: number, serial: number): number {
    let best = -1;
    for (let slot = this.#first(chunk); slot >= 0; slot = this.#next[slot]! - 1) {
      this.#steps++;
      if (this.#chunks[slot] !== chunk || this.#serials[slot]! < serial) continue;
      if (best < 0 || this.#serials[slot]! < this.#serials[best]!) best = slot;
    }
    return best;
  }

  /** The chunk that the snapshot with this serial number reads from a slot, or -1. */
  chunkFor(serial: number, slot: number): number {
    const chunk = this.#chunks[slot]!;
    return this.#serials[slot]! >= serial && this.find(chunk, serial) === slot ? chunk : -1;
  }

  /** Records a write to a range of bytes that is preserved for the newest snapshot, `serial`. */
  markWritten(offset: number, end: number, serial: number): void {
    for (let at = offset; at < end;) {
      const chunk = Math.floor(at / CHUNK_BYTES);
      const start = chunk * CHUNK_BYTES;
      const first = Math.floor((at - start) / BLOCK_BYTES);
      at = Math.min(end, start + CHUNK_BYTES);
      const after = Math.ceil((at - start) / BLOCK_BYTES);
      this.#written[this.find(chunk, serial)]! |= (1 << after) - (1 << first);
    }
  }

  /** The mask of the blocks of a chunk that may have been written between two snapshots. */
  writtenBetween(chunk: number, one: number, other: number): number {
    let mask = 0;
    for (let slot = this.#first(chunk); slot >= 0; slot = this.#next[slot]! - 1) {
      const serial = this.#serials[slot]!;
      const isBetween = serial >= Math.min(one, other) && serial < Math.max(one, other);
      if (this.#chunks[slot] === chunk && isBetween) mask |= this.#written[slot]!;
    }
    return mask;
  }

  /** Whether this is the data that was written to the slot, with or without gaps (`gaps.ts`). */
  matches(slot: number, data: Uint8Array, hasGaps = false): boolean {
    return sumOf(data, hasGaps) === this.#sums[slot];
  }

  /** Takes a free slot, which must exist. Its entry is not found until it is published. */
  reserve(chunk: number, serial: number, data: Uint8Array, hasGaps = false): number {
    const slot = this.#serials.indexOf(0, this.#firstFree);
    this.#firstFree = slot + 1;
    this.#set(slot, chunk, serial, sumOf(data, hasGaps));
    this.#written[slot] = 0;
    return slot;
  }

  /** Makes an entry visible. The entry and its data must be durable. */
  publish(slot: number): void {
    const bucket = this.#bucket(this.#chunks[slot]!);
    this.#next[slot] = this.#heads[bucket]!;
    this.#heads[bucket] = slot + 1;
  }

  /**
   * Visits slots for a few milliseconds, and returns the slot at which to continue. The number of
   * slots would not limit the time, because each snapshot can lengthen every chain.
   */
  scan(from: number, visit: (slot: number) => void): number {
    let slot = from;
    for (this.#steps = 0; slot < this.slots && this.#steps < SCAN_STEPS; this.#steps++) {
      visit(slot++);
    }
    return slot;
  }

  /**
   * A `scan` that frees the slots that none of the snapshots reads. `serials` must be ascending. The
   * entries may remain on disk, because no later snapshot can read them either.
   */
  sweep(from: number, serials: readonly number[]): number {
    const existing = new Set(serials);
    return this.scan(from, (slot) => {
      const own = this.#serials[slot]!;
      if (own === 0 || existing.has(own)) return;
      const reader = serials.findLast((serial) => serial <= own);
      const kept = reader === undefined ? -1 : this.find(this.#chunks[slot]!, reader);
      if (kept === slot) return;
      if (kept >= 0) this.#written[kept]! |= this.#written[slot]!;
      this.#free(slot);
    });
  }

  /** Fills `bytes` with the table from this page on. */
  encode(page: number, bytes: Uint8Array): void {
    const view = new DataView(bytes.buffer, bytes.byteOffset);
    for (let start = 0; start < bytes.length; start += SECTOR_BYTES) {
      const sector = page * PAGE_SECTORS + start / SECTOR_BYTES;
      for (let i = 0, at = start; i < SECTOR_SLOTS; i++, at += ENTRY_BYTES) {
        const slot = sector * SECTOR_SLOTS + i;
        view.setUint32(at, this.#chunks[slot]!);
        view.setUint32(at + 4, this.#serials[slot]!);
        view.setUint32(at + 8, this.#sums[slot]!);
      }
      view.setUint32(start + NUMBER_AT, sector);
      view.setUint32(start + SUM_AT, crc32(bytes.subarray(start, start + SUM_AT)));
    }
  }

  /** Adds the entries in `bytes`, which begin with this page. Returns false if they are damaged. */
  decode(page: number, bytes: Uint8Array): boolean {
    const view = new DataView(bytes.buffer, bytes.byteOffset);
    for (let start = 0; start < bytes.length; start += SECTOR_BYTES) {
      const sector = page * PAGE_SECTORS + start / SECTOR_BYTES;
      const sum = crc32(bytes.subarray(start, start + SUM_AT));
      if (view.getUint32(start + SUM_AT) !== sum) return false;
      if (view.getUint32(start + NUMBER_AT) !== sector) return false;
      for (let i = 0, at = start; i < SECTOR_SLOTS; i++, at += ENTRY_BYTES) {
        const serial = view.getUint32(at + 4);
        if (serial === 0) continue;
        const slot = sector * SECTOR_SLOTS + i;
        this.#set(slot, view.getUint32(at), serial, view.getUint32(at + 8));
        this.#written[slot] = ALL_BLOCKS;
        this.publish(slot);
      }
    }
    return true;
  }

  #set(slot: number, chunk: number, serial: number, sum: number): void {
    this.#chunks[slot] = chunk;
    this.#serials[slot] = serial;
    this.#sums[slot] = sum;
    this.highestSerial = Math.max(this.highestSerial, serial);
    this.used++;
  }

  #free(slot: number): void {
    const bucket = this.#bucket(this.#chunks[slot]!);
    let before = this.#heads[bucket]! - 1;
    if (before === slot) this.#heads[bucket] = this.#next[slot]!;
    else {
      for (; this.#next[before] !== slot + 1; this.#steps++) before = this.#next[before]! - 1;
      this.#next[before] = this.#next[slot]!;
    }
    this.#serials[slot] = 0;
    this.#firstFree = Math.min(this.#firstFree, slot);
    this.used--;
  }

  #first(chunk: number): number {
    return this.#heads[this.#bucket(chunk)]! - 1;
  }

  #bucket(chunk: number): number {
    return chunk % this.#heads.length;
  }
}

function sumOf(data: Uint8Array, hasGaps: boolean): number {
  return hasGaps ? ~crc32(data) >>> 0 : crc32(data);
}
