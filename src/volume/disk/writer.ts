/**
 * Writes the superblock and the bitmap. Concurrent changes are combined into one write, and a
 * callback reports when a change is durable.
 */

import type { DirtyBitmap } from "./bitmap.ts";
import type { Metadata } from "./format.ts";
import { META_PAGE_BYTES } from "./layout.ts";
import type { RegionLock } from "./region_lock.ts";
import { encodeSuperblock, type Superblock } from "./superblock.ts";

/** Writes metadata; `done` is called once it is durable, and never if it failed. */
export type WriteMetadata = (offset: number, bytes: Uint8Array, done: () => void) => void;

/** The superblock in memory and on the disk. */
export class SuperblockWriter {
  readonly #write: WriteMetadata;
  readonly #lock: RegionLock;
  readonly #onDurable: () => void;
  readonly #offsets: readonly [number, number];
  #value: Superblock;
  #durable: Superblock;
  #sequence: number;
  #writing = false;
  #waiting: (() => void)[] = [];

  /**
   * The metadata are what stands on the disk. `onDurable`: called whenever what would be found after a
   * crash has changed, before those who waited for it.
   */
  constructor(
    write: WriteMetadata,
    lock: RegionLock,
    { superblock, sequence, overwriteOrder }: Metadata,
    onDurable: () => void = () => {},
  ) {
    this.#write = write;
    this.#lock = lock;
    this.#onDurable = onDurable;
    this.#offsets = overwriteOrder;
    this.#value = superblock;
    this.#durable = superblock;
    this.#sequence = sequence;
  }

  /** With all changes asked for. */
  get value(): Superblock {
    return this.#value;
  }

  /** What would be found after a crash now, or something newer. */
  get durable(): Superblock {
    return this.#durable;
  }

  /** Changes some fields; `done` once both copies hold them. */
  update(change: Partial<Superblock>, done?: () => void): void {
    this.#value = { ...this.#value, ...change };
    this.#waiting.push(done ?? (() => {}));
    if (!this.#writing) this.#next();
  }

  /** Writes both copies with this change while the region moves, before all updates that wait. */
  rewrite(change: Partial<Superblock>, done: () => void): void {
    this.#value = { ...this.#value, ...change };
    this.#writeBoth(done);
  }

  #next(): void {
    if (this.#waiting.length === 0) return;
    this.#writing = true;
    this.#lock.share(() => {
      const waiting = this.#waiting;
      this.#waiting = [];
      this.#writeBoth(() => {
        this.#writing = false;
        this.#lock.unshare();
        for (const done of waiting) done();
        if (!this.#writing) this.#next();
      });
    });
  }

  #writeBoth(done: () => void): void {
    const value = this.#value;
    const page = encodeSuperblock(value, ++this.#sequence);
    this.#write(this.#offsets[0], page, () => {
      this.#write(this.#offsets[1], page, () => {
        this.#durable = value;
        this.#onDurable();
        done();
      });
    });
  }
}

/** Pages of a bitmap that are written at once. */
const PAGES_AT_ONCE = 8;

/** Brings a bitmap's changed pages to the disk. */
export class BitmapWriter {
  readonly #write: WriteMetadata;
  readonly #lock: RegionLock;
  readonly #bitmap: DirtyBitmap;
  readonly #page = new Uint8Array(META_PAGE_BYTES);
  /** Pages of this round that are still to be written: each once, so no page is under way twice. */
  readonly #left: number[] = [];
  #underWay = 0;
  /** A round is under way, or waits for the region. */
  #busy = false;
  #round: (() => void)[] = [];
  #waiting: (() => void)[] = [];

  /** For one peer's bitmap. */
  constructor(write: WriteMetadata, lock: RegionLock, bitmap: DirtyBitmap) {
    this.#write = write;
    this.#lock = lock;
    this.#bitmap = bitmap;
  }

  /** Writes every page that differs from the disk's; `done` once they are durable. */
  flush(done: () => void): void {
    this.#waiting.push(done);
    this.#next();
  }

  #next(): void {
    if (this.#busy || this.#waiting.length === 0) return;
    this.#busy = true;
    this.#lock.share(() => this.#startRound());
  }

  #startRound(): void {
    this.#round = this.#waiting;
    this.#waiting = [];
    for (let page = this.#bitmap.takeChangedPage(); page >= 0;) {
      this.#left.push(page);
      page = this.#bitmap.takeChangedPage();
    }
    if (this.#left.length > 0) this.#fill();
    else this.#endRound();
  }

  #fill(): void {
    while (this.#left.length > 0 && this.#underWay < PAGES_AT_ONCE) {
      const page = this.#left.pop()!;
      this.#bitmap.encodePage(page, this.#page);
      this.#underWay++;
      this.#write(this.#bitmap.pageOffset(page), this.#page, () => {
        this.#underWay--;
        this.#fill();
        if (this.#left.length === 0 && this.#underWay === 0) this.#endRound();
      });
    }
  }

  #endRound(): void {
    const round = this.#round;
    this.#round = [];
    this.#busy = false;
    this.#lock.unshare();
    for (const done of round) done();
    this.#next();
  }
}
