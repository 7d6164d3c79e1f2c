/**
 * The dirty bitmap for one peer: one bit for each 4 KiB block that the peer may be missing.
 *
 * In memory, the bitmap takes 32 MiB per TiB. On disk, it is a sequence of 4 KiB pages, each of
 * which covers 31 extents (31 744 blocks):
 *
 * ```
 * offset size
 *  0     4   magic "BMAP"
 *  4     4   CRC-32 of the page with this field as zero
 *  8     4   peer
 * 12     4   page
 * 16    93   the stamps of the extents (stamps.ts)
 * 109    3   zero
 * 112    4   the term of the confirmations, or 0
 * 116    4   bit n is set if the stamp of extent n of the page is confirmed
 * 120    8   zero
 * 128 3968   bits: block b of the page is bit (b mod 32) of big-endian word (b div 32)
 * ```
 *
 * A page with a wrong checksum, whether torn or corrupted, is read as entirely dirty. A resync may
 * then copy too much, but never too little.
 */

import { crc32 } from "node:zlib";
import {
  BITMAP_PAGE_BLOCKS,
  BITMAP_PAGE_HEADER,
  bitmapPageOffset,
  type Geometry,
  META_PAGE_BYTES,
} from "./layout.ts";
import { Stamps } from "./stamps.ts";

const MAGIC = 0x424d4150;
const PAGE_WORDS = BITMAP_PAGE_BLOCKS / 32;

/** The blocks that one peer may lack. Blocks are numbered from 0. */
export class DirtyBitmap {
  /** A dirty bit may stand for the write that an unconfirmed stamp has missed, so it removes it. */
  readonly stamps: Stamps;
  #layout: Geometry;
  readonly #peer: number;
  #words: Uint32Array;
  /** A 1 for each page that has changed since it was last written to disk. */
  #changed: Uint8Array;
  #changedPages = 0;
  #count = 0;

  /** An empty bitmap for the peer with this index. */
  constructor(layout: Geometry, peer: number) {
    this.#layout = layout;
    this.#peer = peer;
    this.#words = new Uint32Array(layout.bitmapPages * PAGE_WORDS);
    this.#changed = new Uint8Array(layout.bitmapPages);
    this.stamps = new Stamps(layout.bitmapPages, (page) => this.#touch(page * PAGE_WORDS));
  }

  /**
   * Extends the bitmap after the volume has grown. The new blocks are clean, and their pages must
   * already be on disk.
   */
  grow(layout: Geometry): void {
    const words = new Uint32Array(layout.bitmapPages * PAGE_WORDS);
    words.set(this.#words);
    const changed = new Uint8Array(layout.bitmapPages);
    changed.set(this.#changed);
    this.#words = words;
    this.#changed = changed;
    this.stamps.grow(this.#layout.size, layout.bitmapPages);
    this.#layout = layout;
  }

  /** The memory usage in bytes. */
  get memory(): number {
    return this.#words.byteLength + this.#changed.byteLength + this.stamps.memory;
  }

  /** The number of dirty blocks. */
  get count(): number {
    return this.#count;
  }

  /** Whether the block is dirty. */
  has(block: number): boolean {
    return ((this.#words[wordOf(block)]! >>> (block & 31)) & 1) === 1;
  }

  /** Marks `blocks` blocks as dirty, starting at `first`. */
  set(first: number, blocks: number): void {
    this.#change(first, blocks, true);
  }

  /** Marks `blocks` blocks as clean, starting at `first`. */
  clear(first: number, blocks: number): void {
    this.#change(first, blocks, false);
  }

  /**
   * Merges `words` words of `map`, starting at index `from`, into the bitmap at block `first`,
   * which must be a multiple of 32.
   */
  setMap(first: number, map: Uint32Array, from: number, words: number): void {
    for (let i = 0; i < words; i++) {
      const bits = map[from + i]!;
      const at = wordOf(first) + i;
      const before = this.#words[at]!;
      const after = (before | bits) >>> 0;
      if (after === before) continue;
      this.stamps.dropUnconfirmed(at * 32);
      this.#words[at] = after;
      this.#count += countBits(after) - countBits(before);
      this.#touch(at);
    }
  }

  /** Marks the whole volume as dirty. */
  fill(): void {
    this.#change(0, this.#layout.blocks, true);
  }

  /** First dirty block at or after `from`; -1 if there is none. */
  next(from: number): number {
    const words = this.#words;
    let at = wordOf(from);
    if (at >= words.length) return -1;
    let bits = (words[at]! & (0xffff_ffff << (from & 31))) >>> 0;
    while (bits === 0) {
      at++;
      if (at >= words.length) return -1;
      bits = words[at]!;
    }
    return at * 32 + 31 - Math.clz32(bits & -bits);
  }

  /** Length of the run of dirty blocks that starts at `first`, at most `maxBlocks`. */
  runLength(first: number, maxBlocks: number): number {
    const end = Math.min(this.#layout.blocks, first + maxBlocks);
    let block = first;
    while (block < end) {
      const at = wordOf(block);
      const rest = (~this.#words[at]! & (0xffff_ffff << (block & 31))) >>> 0;
      if (rest !== 0) return Math.min(end, at * 32 + 31 - Math.clz32(rest & -rest)) - first;
      block = (at + 1) * 32;
    }
    return end - first;
  }

  /**
   * Returns the number of a changed page, or -1. The page then counts as unchanged, so the caller
   * must write it.
   */
  takeChangedPage(): number {
    if (this.#changedPages === 0) return -1;
    const page = this.#changed.indexOf(1);
    this.#changed[page] = 0;
    this.#changedPages--;
    return page;
  }

  /** Offset of a page in the metadata region. */
  pageOffset(page: number): number {
    return bitmapPageOffset(this.#layout, this.#peer, page);
  }

  /** Encodes a page in its disk format. */
  encodePage(page: number, into: Uint8Array): void {
    const view = new DataView(into.buffer, into.byteOffset, META_PAGE_BYTES);
    into.fill(0, 0, BITMAP_PAGE_HEADER);
    view.setUint32(0, MAGIC);
    view.setUint32(8, this.#peer);
    view.setUint32(12, page);
    this.stamps.encode(page, view);
    const from = page * PAGE_WORDS;
    for (let i = 0; i < PAGE_WORDS; i++) {
      view.setUint32(BITMAP_PAGE_HEADER + 4 * i, this.#words[from + i]!);
    }
    view.setUint32(4, crc32(into.subarray(0, META_PAGE_BYTES)));
  }

  /**
   * Loads a page that was read from disk. If it is damaged, marks all its blocks dirty and returns
   * false.
   */
  loadPage(page: number, bytes: Uint8Array): boolean {
    const copy = bytes.slice(0, META_PAGE_BYTES);
    const view = new DataView(copy.buffer);
    const stated = view.getUint32(4);
    view.setUint32(4, 0);
    const first = page * BITMAP_PAGE_BLOCKS;
    const blocks = Math.min(BITMAP_PAGE_BLOCKS, this.#layout.blocks - first);
    if (
      view.getUint32(0) !== MAGIC || crc32(copy) !== stated ||
      view.getUint32(8) !== this.#peer || view.getUint32(12) !== page
    ) {
      this.set(first, blocks);
      return false;
    }
    this.stamps.load(page, view);
    const from = page * PAGE_WORDS;
    for (let i = 0; i < PAGE_WORDS; i++) {
      const rest = blocks - 32 * i;
      const bits = view.getUint32(BITMAP_PAGE_HEADER + 4 * i);
      const valid = rest >= 32 ? bits : rest <= 0 ? 0 : (bits & ((2 ** rest) - 1)) >>> 0;
      this.#words[from + i] = valid;
      this.#count += countBits(valid);
    }
    return true;
  }

  #change(first: number, blocks: number, dirty: boolean): void {
    const end = first + blocks;
    if (first < 0 || end > this.#layout.blocks) {
      throw new Error(`blocks ${first} to ${end} are outside a volume of ${this.#layout.blocks}`);
    }
    if (dirty) this.stamps.dropUnconfirmed(first, end);
    let block = first;
    while (block < end) {
      const at = wordOf(block);
      const bit = block & 31;
      const many = Math.min(32 - bit, end - block);
      const mask = (many === 32 ? 0xffff_ffff : ((2 ** many) - 1) << bit) >>> 0;
      const before = this.#words[at]!;
      const after = (dirty ? before | mask : before & ~mask) >>> 0;
      if (after !== before) {
        this.#words[at] = after;
        this.#count += countBits(after) - countBits(before);
        this.#touch(at);
      }
      block += many;
    }
  }

  #touch(word: number): void {
    const page = Math.floor(word / PAGE_WORDS);
    if (this.#changed[page] === 0) {
      this.#changed[page] = 1;
      this.#changedPages++;
    }
  }
}

/**
 * The index of a block's word. A bit shift would overflow for block 2^32, the end of a 16 TiB
 * volume.
 */
function wordOf(block: number): number {
  return Math.floor(block / 32);
}

function countBits(word: number): number {
  let x = word - ((word >>> 1) & 0x5555_5555);
  x = (x & 0x3333_3333) + ((x >>> 2) & 0x3333_3333);
  return (((x + (x >>> 4)) & 0x0f0f_0f0f) * 0x0101_0101) >>> 24;
}
