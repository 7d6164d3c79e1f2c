/**
 * The *stamp* of a sealed extent is a hash of its checksums (see `seals.ts`), and 0 means that the
 * extent has no seal. Stamps are stored in the pages of the dirty bitmap. The removal of a stamp is
 * therefore durable, like a dirty bit, before the written extent leaves the activity log.
 */
import { BITMAP_PAGE_BLOCKS, EXTENT_BLOCKS, EXTENT_BYTES } from "./layout.ts";

/** The largest stamp. A stamp takes three bytes. */
export const STAMP_MAX = 0xff_ffff;
/** Set in memory while a scrub reads the extent, and cleared by any write. */
const WATCHED = 1 << 24;
const PAGE_EXTENTS = BITMAP_PAGE_BLOCKS / EXTENT_BLOCKS;
const FIRST_BYTE = 16;

/** The stamps of all extents of one replica. */
export class Stamps {
  /** The number of sealed extents. */
  count = 0;
  /** Whether a stamp has changed since the owner of this flag last cleared it. */
  hasChanged = false;
  #values: Uint32Array;
  readonly #touch: (page: number) => void;

  /** `touch` is told which page of the bitmap must be written. */
  constructor(pages: number, touch: (page: number) => void) {
    this.#values = new Uint32Array(pages * PAGE_EXTENTS);
    this.#touch = touch;
  }

  /** The memory usage in bytes. */
  get memory(): number {
    return this.#values.byteLength;
  }

  of(extent: number): number {
    return (this.#values[extent] ?? 0) & STAMP_MAX;
  }

  set(extent: number, stamp: number): void {
    const before = this.of(extent);
    this.#values[extent] = stamp;
    if (stamp === before) return;
    this.count += Math.sign(stamp) - Math.sign(before);
    this.hasChanged = true;
    this.#touch(Math.floor(extent / PAGE_EXTENTS));
  }

  /** Breaks the seals of a range of bytes whose content may change. */
  remove(offset: number, length: number): void {
    const end = offset + length;
    for (let extent = Math.floor(offset / EXTENT_BYTES); extent * EXTENT_BYTES < end; extent++) {
      if (this.#values[extent] !== 0) this.set(extent, 0);
    }
  }

  /** Begins to watch an extent for writes. */
  watch(extent: number): void {
    this.#values[extent]! |= WATCHED;
  }

  /** Whether no write has begun since `watch`. */
  isUnchanged(extent: number): boolean {
    return (this.#values[extent]! & WATCHED) !== 0;
  }

  /** Follows the growth of a volume that had `size` bytes. */
  grow(size: number, pages: number): void {
    this.remove(size - 1, 1);
    const before = this.#values;
    this.#values = new Uint32Array(pages * PAGE_EXTENTS);
    this.count = 0;
    // All stamps are written again, because moved metadata has only the pages with dirty bits.
    before.forEach((value, extent) => this.set(extent, value & STAMP_MAX));
  }

  encode(page: number, view: DataView): void {
    for (let i = 0; i < PAGE_EXTENTS; i++) {
      view.setUint32(FIRST_BYTE + 3 * i, this.of(page * PAGE_EXTENTS + i) << 8);
    }
  }

  load(page: number, view: DataView): void {
    for (let i = 0; i < PAGE_EXTENTS; i++) {
      const stamp = view.getUint32(FIRST_BYTE + 3 * i) >>> 8;
      this.#values[page * PAGE_EXTENTS + i] = stamp;
      this.count += Math.sign(stamp);
    }
  }
}
