/**
 * The *stamp* of a sealed extent is a hash of its checksums (see `seals.ts`), and 0 means that the
 * extent has no seal. Stamps are stored in the pages of the dirty bitmap. The removal of a stamp is
 * therefore durable, like a dirty bit, before the written extent leaves the activity log.
 *
 * A stamp is *confirmed* while it is certain that no write to this replica has followed the seal. A
 * page's confirmations count only if it states the current *term*. A replica that was not closed
 * cleanly begins a new term, and so voids all of them without writing a page.
 */
import { BITMAP_PAGE_BLOCKS, EXTENT_BLOCKS, EXTENT_BYTES } from "./layout.ts";

/** The largest stamp. A stamp takes three bytes. */
export const STAMP_MAX = 0xff_ffff;
/** Set in memory while a scrub or a resync reads the extent, and cleared by any write. */
const WATCHED = 1 << 24;
const CONFIRMED = 1 << 25;
const PAGE_EXTENTS = BITMAP_PAGE_BLOCKS / EXTENT_BLOCKS;
const FIRST_BYTE = 16;
const TERM_AT = 112;
const CONFIRMED_AT = 116;

/** The stamps of all extents of one replica. */
export class Stamps {
  /** The number of sealed extents. */
  count = 0;
  /** Whether a stamp has changed since the owner of this flag last cleared it. */
  hasChanged = false;
  /** It must be set before the pages are loaded. Nothing is confirmed in term 0. */
  term = 0;
  #values: Uint32Array;
  /** The confirmed stamps that writes have removed since `forgetBroken`. */
  #broken: Uint32Array | null = null;
  readonly #touch: (page: number) => void;

  /** `touch` is told which page of the bitmap must be written. */
  constructor(pages: number, touch: (page: number) => void) {
    this.#values = new Uint32Array(pages * PAGE_EXTENTS);
    this.#touch = touch;
  }

  /** The memory usage in bytes. */
  get memory(): number {
    return this.#values.byteLength + (this.#broken?.byteLength ?? 0);
  }

  of(extent: number): number {
    return (this.#values[extent] ?? 0) & STAMP_MAX;
  }

  isConfirmed(extent: number): boolean {
    return ((this.#values[extent] ?? 0) & CONFIRMED) !== 0;
  }

  /** The confirmed stamp that describes the chunks without a write since `forgetBroken`, or 0. */
  ofUnwritten(extent: number): number {
    return this.isConfirmed(extent) ? this.of(extent) : this.#broken?.[extent] ?? 0;
  }

  forgetBroken(): void {
    this.#broken = null;
  }

  set(extent: number, stamp: number, isConfirmed = false): void {
    const before = (this.#values[extent] ?? 0) & ~WATCHED;
    const value = this.#values[extent] = isConfirmed ? stamp | CONFIRMED : stamp;
    if (value === before) return;
    this.count += Math.sign(value) - Math.sign(before);
    this.hasChanged = true;
    this.#touch(Math.floor(extent / PAGE_EXTENTS));
  }

  /** Breaks the seals of a range of bytes that is about to be written. */
  remove(offset: number, length: number): void {
    const end = offset + length;
    for (let extent = Math.floor(offset / EXTENT_BYTES); extent * EXTENT_BYTES < end; extent++) {
      if (this.#values[extent] === 0) continue;
      if (this.isConfirmed(extent)) {
        (this.#broken ??= new Uint32Array(this.#values.length))[extent] = this.of(extent);
      }
      this.set(extent, 0);
    }
  }

  /** Gives up a seal without a write, so that a running scrub may still renew it. */
  drop(extent: number): void {
    const isWatched = this.isUnchanged(extent);
    this.set(extent, 0);
    if (isWatched) this.watch(extent);
    if (this.#broken !== null) this.#broken[extent] = 0;
  }

  /** Drops the unconfirmed seals of the blocks from `first` to before `end`. */
  dropUnconfirmed(first: number, end = first + 1): void {
    for (let extent = Math.floor(first / EXTENT_BLOCKS); extent * EXTENT_BLOCKS < end; extent++) {
      if (this.of(extent) !== 0 && !this.isConfirmed(extent)) this.drop(extent);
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
    this.forgetBroken();
    const before = this.#values;
    this.#values = new Uint32Array(pages * PAGE_EXTENTS);
    this.count = 0;
    // All stamps are written again, because moved metadata has only the pages with dirty bits.
    before.forEach((value, i) => this.set(i, value & STAMP_MAX, (value & CONFIRMED) !== 0));
  }

  encode(page: number, view: DataView): void {
    let confirmed = 0;
    for (let i = 0; i < PAGE_EXTENTS; i++) {
      view.setUint32(FIRST_BYTE + 3 * i, this.of(page * PAGE_EXTENTS + i) << 8);
      if (this.isConfirmed(page * PAGE_EXTENTS + i)) confirmed |= 1 << i;
    }
    view.setUint32(TERM_AT, confirmed === 0 ? 0 : this.term);
    view.setUint32(CONFIRMED_AT, confirmed);
  }

  load(page: number, view: DataView): void {
    const isCurrent = this.term !== 0 && view.getUint32(TERM_AT) === this.term;
    const confirmed = isCurrent ? view.getUint32(CONFIRMED_AT) : 0;
    for (let i = 0; i < PAGE_EXTENTS; i++) {
      const stamp = view.getUint32(FIRST_BYTE + 3 * i) >>> 8;
      if (stamp === 0) continue;
      this.#values[page * PAGE_EXTENTS + i] = stamp | (confirmed >>> i & 1) * CONFIRMED;
      this.count++;
    }
  }

  /**
   * Forgets the unconfirmed stamps of dirty extents after loading. No page has to be written, because
   * each keeps its dirty bits for as long as it keeps these stamps.
   */
  loaded(nextDirty: (from: number) => number): void {
    for (let block = nextDirty(0); block >= 0 && this.count > 0;) {
      const extent = Math.floor(block / EXTENT_BLOCKS);
      if (!this.isConfirmed(extent)) {
        this.count -= Math.sign(this.of(extent));
        this.#values[extent] = 0;
      }
      block = nextDirty((extent + 1) * EXTENT_BLOCKS);
    }
  }
}
