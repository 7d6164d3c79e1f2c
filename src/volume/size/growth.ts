/**
 * Grows a replica while it is in use.
 *
 * First, space is prepared beyond its end while clients keep working: the new data area is zeroed,
 * and the additional bitmap pages are written. Then a single write commits the new size.
 *
 * - Separate metadata (`meta_disk`) stays in place. A superblock with the new size is the commit.
 * - Metadata after the data moves to the new end. Meanwhile, data is written but metadata is not.
 *   The old superblocks first record the new location. Then the log, the dirty pages and finally
 *   the superblocks are written there. The first new superblock is the commit. The old location
 *   becomes data and is zeroed, at the next start if there was a crash.
 *
 * A crash before the commit leaves the old size with all its data. A crash after it leaves the new
 * size.
 */

import type { VolumeContext } from "../context.ts";
import { DirtyBitmap } from "../disk/bitmap.ts";
import { diskErrorText } from "../disk/disk_error.ts";
import type { MetadataChunk } from "../disk/format.ts";
import {
  BITMAP_PAGE_BLOCKS,
  type Geometry,
  geometry,
  internalMetadataOffset,
  META_PAGE_BYTES,
} from "../disk/layout.ts";
import type { ActivityLog } from "../requests/activity_log.ts";

/** Zeroed at once, bytes: a disk that has to write them does so within a fraction of a second. */
const ZERO_BYTES = 64 * 1024 * 1024;
/** Pages of metadata that are written at once. */
const PAGES_AT_ONCE = 128;
const MIB = 1024 * 1024;

/** Starts one operation of the disk. */
type Step = (tag: number) => void;

/** The room that a larger replica needs, and the write by which it counts. */
export class Growth {
  readonly #context: VolumeContext;
  readonly #log: ActivityLog;
  /** Size for which there is room; a growth that was put off need not make it again. */
  #reserved = 0;

  /** Of one volume. */
  constructor(context: VolumeContext, log: ActivityLog) {
    this.#context = context;
    this.#log = log;
  }

  /**
   * Zeroes the data from this byte on, for a Primary that ends there, as long as `isWanted`: a change of
   * role or of session comes between two pieces, and what is written there afterwards stays.
   */
  clear(from: number, isWanted: () => boolean, done: (whole: boolean) => void): void {
    const context = this.#context;
    const { size } = context.layout;
    if (from >= size) return done(true);
    context.tasks.add((end) => {
      if (!isWanted()) {
        done(false);
        return end();
      }
      const next = Math.min(from + ZERO_BYTES, size);
      carryOut(context, zeroes(context, from, next), (errno) => {
        if (errno !== 0) {
          return context.fail("zeroing the space beyond the end of the Primary failed", errno);
        }
        this.clear(next, isWanted, done);
        end();
      });
    });
  }

  /** Makes room for so many bytes of data; `done` is told the problem and its fix, or null. */
  reserve(size: number, done: (problem: string | null) => void): void {
    const { init, io, layout } = this.#context;
    if (size <= layout.size) return done(null);
    const larger = geometry(size, layout.logSlots, layout.maxPeers);
    const end = internalMetadataOffset(layout.size) + layout.bytes;
    const problem = layout.maxPeers > 1
      ? "the volume cannot grow, because its metadata was created for more than one peer"
      : init.internalMetadata && size < end
      ? `the new size must extend past the current metadata, which ends at byte ${end}. Set ` +
        `size to at least ${Math.ceil(end / MIB)}MiB`
      : io.room(size, larger.bytes);
    if (problem !== null) return done(`${init.node}: ${problem}`);
    if (this.#reserved === size) return done(null);
    carryOut(this.#context, this.#room(larger), (errno) => {
      this.#reserved = errno === 0 ? size : 0;
      done(
        errno === 0
          ? null
          : `${init.node}: writing beyond the end of the volume failed: ${diskErrorText(errno)}`,
      );
    });
  }

  /**
   * Gives the replica the size that was prepared, if that `isWanted` still after the changes of role that come
   * first; `done` once it is durable and may be used.
   */
  commit(size: number, done: () => void, isWanted = () => true): void {
    const context = this.#context;
    context.tasks.add((end) => {
      const { layout, superblock, init } = context;
      const finish = () => {
        done();
        end();
      };
      if (layout.size >= size || !isWanted()) return finish();
      const larger = geometry(size, layout.logSlots, layout.maxPeers);
      const counts = () => {
        context.layout = larger;
        context.bitmap.grow(larger);
        this.#log.grow(larger);
        context.changed = true;
        context.note(
          "info",
          "grown",
          `the replica on ${context.node} grew from ${layout.size} to ${size} bytes`,
        );
        finish();
      };
      if (init.internalMetadata) this.#move(larger, () => zeroVacated(context, counts));
      else superblock.update({ size }, counts);
    });
  }

  *#room(larger: Geometry): Generator<Step> {
    const { init, io, layout, regionShift } = this.#context;
    const { internalMetadata } = init;
    const shift = regionShift + (internalMetadata ? larger.size - layout.size : 0);
    const write = ({ offset, bytes }: MetadataChunk): Step => (tag) =>
      io.writeMeta(tag, shift + offset, bytes);
    if (internalMetadata) {
      // Whatever stood there is no superblock any more.
      for (let at = 0; at < larger.bitmapOffset; at += PAGES_AT_ONCE * META_PAGE_BYTES) {
        const length = Math.min(PAGES_AT_ONCE * META_PAGE_BYTES, larger.bitmapOffset - at);
        yield write({ offset: at, bytes: new Uint8Array(length) });
      }
    }
    const empty = new DirtyBitmap(larger, 0);
    const first = internalMetadata ? 0 : layout.bitmapPages;
    for (const chunk of pages(empty, first, larger.bitmapPages)) yield write(chunk);
    yield* zeroes(this.#context, layout.size + (internalMetadata ? layout.bytes : 0), larger.size);
  }

  /** The region gets its place behind the larger data; `done` once it counts there. */
  #move(larger: Geometry, done: () => void): void {
    const context = this.#context;
    const { superblock, layout, bitmap, lock } = context;
    superblock.update({ growing: larger.size }, () =>
      lock.exclude(() => {
        context.regionShift += larger.size - layout.size;
        this.#log.rewrite(() =>
          carryOut(context, this.#dirtyPages(bitmap, layout), (errno) => {
            if (errno !== 0) return context.fail("writing the moved metadata failed", errno);
            const vacated = { offset: layout.size, bytes: layout.bytes };
            superblock.rewrite({ size: larger.size, growing: undefined, vacated }, () => {
              lock.release();
              done();
            });
          })
        );
      }));
  }

  *#dirtyPages(bitmap: DirtyBitmap, { bitmapPages }: Geometry): Generator<Step> {
    const { io, regionShift } = this.#context;
    for (const { offset, bytes } of pages(bitmap, 0, bitmapPages, true)) {
      yield (tag) => io.writeMeta(tag, regionShift + offset, bytes);
    }
  }
}

/** Zeroes where the metadata were before the volume grew, if that is still to be done. */
export function zeroVacated(context: VolumeContext, done: () => void): void {
  const { superblock } = context;
  const { vacated } = superblock.value;
  if (vacated === undefined) return done();
  const { offset, bytes } = vacated;
  carryOut(context, zeroes(context, offset, offset + bytes), (errno) => {
    if (errno !== 0) context.fail("zeroing the previous location of the metadata failed", errno);
    else superblock.update({ vacated: undefined }, done);
  });
}

/** Zeroes a range of the disk, durably. */
function* zeroes({ io }: VolumeContext, start: number, end: number): Generator<Step> {
  for (let at = start; at < end; at += ZERO_BYTES) {
    yield (tag) => io.zero(tag, at, Math.min(ZERO_BYTES, end - at), false);
  }
  yield (tag) => io.flush(tag);
}

/** Pages of a bitmap as they are to stand on the disk, many at once; `dirty`: only where some bit is set. */
function* pages(
  bitmap: DirtyBitmap,
  first: number,
  end: number,
  dirty = false,
): Generator<MetadataChunk> {
  for (let page = first; page < end; page += PAGES_AT_ONCE) {
    const count = Math.min(PAGES_AT_ONCE, end - page);
    const next = dirty ? bitmap.next(page * BITMAP_PAGE_BLOCKS) : 0;
    if (next < 0) return;
    if (dirty && next >= (page + count) * BITMAP_PAGE_BLOCKS) continue;
    const bytes = new Uint8Array(count * META_PAGE_BYTES);
    for (let i = 0; i < count; i++) {
      bitmap.encodePage(page + i, bytes.subarray(i * META_PAGE_BYTES, (i + 1) * META_PAGE_BYTES));
    }
    yield { offset: bitmap.pageOffset(page), bytes };
  }
}

/** One step after the other; `done` is told the first errno, or 0. */
function carryOut(
  context: VolumeContext,
  steps: Iterator<Step>,
  done: (errno: number) => void,
): void {
  const step = steps.next();
  if (step.done === true) return done(0);
  step.value(context.callbacks.tag((errno) => {
    if (errno !== 0) done(errno);
    else if (context.failure === null) carryOut(context, steps, done);
  }));
}
