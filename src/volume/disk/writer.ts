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

/** Holds the superblock in memory and writes its changes to disk. */
export class SuperblockWriter {
  readonly #write: WriteMetadata;
  readonly #lock: RegionLock;
  readonly #onDurable: () => void;
  readonly #offsets: readonly [number, number];
  #value: Superblock;
  #durable: Superblock;
  #sequence: number;
  #writing = false;
  /** Until the first write, one of the copies may be older or damaged. */
  #hasWritten = false;
  #waiting: (() => void)[] = [];

  /**
   * Starts from the metadata that is on disk. `onDurable` is called after each completed write of
   * both copies, before the callbacks of the updates.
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

  /** The superblock including changes that are not durable yet. */
  get value(): Superblock {
    return this.#value;
  }

  /**
   * The last superblock that was written completely. A crash would leave this one or a newer one.
   */
  get durable(): Superblock {
    return this.#durable;
  }

  /** Changes some fields, and calls `done` when both copies on disk have the change. */
  update(change: Partial<Superblock>, done?: () => void): void {
    this.#value = { ...this.#value, ...change };
    this.#waiting.push(done ?? (() => {}));
    if (!this.#writing) this.#next();
  }

  /** Like `update`, but calls `done` at once if both copies are known to have these values. */
  ensure(change: Partial<Superblock>, done: () => void): void {
    const isStored = this.#hasWritten && this.#value === this.#durable &&
      Object.entries(change).every(([key, value]) =>
        this.#value[key as keyof Superblock] === value
      );
    if (isStored) done();
    else this.update(change, done);
  }

  /**
   * Like `update`, for a caller that holds the exclusive region lock. It bypasses the waiting
   * updates.
   */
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
        this.#hasWritten = true;
        this.#onDurable();
        done();
      });
    });
  }
}

/** The maximum number of concurrent writes of bitmap pages. */
const PAGES_AT_ONCE = 8;

/** Writes the changed pages of a bitmap to disk, in rounds. */
export class BitmapWriter {
  readonly #write: WriteMetadata;
  readonly #lock: RegionLock;
  readonly #bitmap: DirtyBitmap;
  readonly #page = new Uint8Array(META_PAGE_BYTES);
  /**
   * The pages still to be written in this round. Each occurs once, so writes to a page never
   * overlap.
   */
  readonly #remaining: number[] = [];
  #inFlight = 0;
  /** Whether a round is running or is waiting for the region lock. */
  #busy = false;
  #round: (() => void)[] = [];
  #waiting: (() => void)[] = [];

  constructor(write: WriteMetadata, lock: RegionLock, bitmap: DirtyBitmap) {
    this.#write = write;
    this.#lock = lock;
    this.#bitmap = bitmap;
  }

  /** Writes all changed pages, and calls `done` when they are durable. */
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
      this.#remaining.push(page);
      page = this.#bitmap.takeChangedPage();
    }
    if (this.#remaining.length > 0) this.#fill();
    else this.#endRound();
  }

  #fill(): void {
    while (this.#remaining.length > 0 && this.#inFlight < PAGES_AT_ONCE) {
      const page = this.#remaining.pop()!;
      this.#bitmap.encodePage(page, this.#page);
      this.#inFlight++;
      this.#write(this.#bitmap.pageOffset(page), this.#page, () => {
        this.#inFlight--;
        this.#fill();
        if (this.#remaining.length === 0 && this.#inFlight === 0) this.#endRound();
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
