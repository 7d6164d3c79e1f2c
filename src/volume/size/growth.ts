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

/**
 * The size of one zeroing request. Even a disk that must write the zeroes needs less than a second
 * for it.
 */
const ZERO_BYTES = 64 * 1024 * 1024;
/** The number of metadata pages in one write. */
const PAGES_AT_ONCE = 128;
const MIB = 1024 * 1024;

/** Submits one I/O request to the disk. */
type Step = (tag: number) => void;

/** Prepares the space for a larger replica, and commits its new size. */
export class Growth {
  readonly #context: VolumeContext;
  readonly #log: ActivityLog;
  /**
   * The size for which space has been prepared, so that a postponed resize does not repeat that
   * work.
   */
  #reserved = 0;

  constructor(context: VolumeContext, log: ActivityLog) {
    this.#context = context;
    this.#log = log;
  }

  /**
   * Zeroes the data beyond `from`, the size of a smaller Primary. Each piece is a separate task and
   * checks `isWanted`, so data written after a change of role or session is never zeroed.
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
      context.bitmap.stamps.remove(from, next - from);
      runSteps(context, zeroes(context, from, next), (errno) => {
        if (errno !== 0) {
          return context.fail("zeroing the space beyond the end of the Primary failed", errno);
        }
        this.clear(next, isWanted, done);
        end();
      });
    });
  }

  /**
   * Prepares the space for `size` bytes of data. `done` receives null, or the problem and its fix.
   */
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
      : io.ensureSpace(size, larger.bytes);
    if (problem !== null) return done(`${init.node}: ${problem}`);
    if (this.#reserved === size) return done(null);
    runSteps(this.#context, this.#prepareSpace(larger), (errno) => {
      this.#reserved = errno === 0 ? size : 0;
      done(
        errno === 0
          ? null
          : `${init.node}: writing beyond the end of the volume failed: ${diskErrorText(errno)}`,
      );
    });
  }

  /**
   * Commits the prepared size, if `isWanted` still holds after the role changes that are already
   * queued. `done` is called when the size is durable or the commit was skipped.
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
      const committed = () => {
        context.layout = larger;
        context.bitmap.grow(larger);
        if (context.bitmap.stamps.count > 0) context.bitmapWriter.flush(() => {});
        this.#log.grow(larger);
        context.changed = true;
        context.logEvent(
          "info",
          "grown",
          `the replica on ${context.node} grew from ${layout.size} to ${size} bytes`,
        );
        finish();
      };
      if (init.internalMetadata) this.#move(larger, () => zeroVacated(context, committed));
      else superblock.update({ size }, committed);
    });
  }

  *#prepareSpace(larger: Geometry): Generator<Step> {
    const { init, io, layout, regionShift } = this.#context;
    const { internalMetadata } = init;
    const shift = regionShift + (internalMetadata ? larger.size - layout.size : 0);
    const write = ({ offset, bytes }: MetadataChunk): Step => (tag) =>
      io.writeMeta(tag, shift + offset, bytes);
    if (internalMetadata) {
      // Erase the new location, so that old content there cannot be mistaken for a superblock.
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

  /**
   * Moves the metadata region to the new end of the data, and calls `done` when it is valid there.
   */
  #move(larger: Geometry, done: () => void): void {
    const context = this.#context;
    const { superblock, layout, bitmap, lock } = context;
    superblock.update({ growing: larger.size }, () =>
      lock.exclude(() => {
        context.regionShift += larger.size - layout.size;
        this.#log.rewrite(() =>
          runSteps(context, this.#dirtyPages(bitmap, layout), (errno) => {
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

/** Zeroes the previous location of the metadata after a resize, unless that has been done. */
export function zeroVacated(context: VolumeContext, done: () => void): void {
  const { superblock } = context;
  const { vacated } = superblock.value;
  if (vacated === undefined) return done();
  const { offset, bytes } = vacated;
  runSteps(context, zeroes(context, offset, offset + bytes), (errno) => {
    if (errno !== 0) context.fail("zeroing the previous location of the metadata failed", errno);
    else superblock.update({ vacated: undefined }, done);
  });
}

/** Zeroes a range of the disk, durably. */
function* zeroes(context: VolumeContext, start: number, end: number): Generator<Step> {
  for (let at = start; at < end; at += ZERO_BYTES) {
    yield (tag) => context.io.zero(tag, at, Math.min(ZERO_BYTES, end - at), false);
  }
  yield (tag) => context.io.flush(tag);
}

/**
 * Yields the encoded pages of a bitmap in chunks. With `dirty`, chunks without dirty blocks are
 * skipped.
 */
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

/** Runs the steps in sequence. `done` receives the first errno, or 0. */
function runSteps(
  context: VolumeContext,
  steps: Iterator<Step>,
  done: (errno: number) => void,
): void {
  const step = steps.next();
  if (step.done === true) return done(0);
  step.value(context.callbacks.tag((errno) => {
    if (errno !== 0) done(errno);
    else if (context.failure === null) runSteps(context, steps, done);
  }));
}
