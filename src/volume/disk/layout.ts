/**
 * The layout of a replica's metadata region. Offsets are in bytes, and numbers are big-endian.
 *
 * The region is either a separate file or device (`meta_disk`), or it follows the data on the same
 * disk at offset `size` ({@linkcode internalMetadataOffset}). Its size depends on the size of the
 * volume, the number of activity log extents and the number of bitmaps ({@linkcode metadataSize}).
 *
 * ```
 * 0        superblock, copy 0: 4 KiB (superblock.ts)
 * 4 KiB    its annex (annex.ts)
 * 8 KiB    on a meta_disk: binding, copy 0: 8 KiB (disk/binding.ts)
 * 32 KiB   superblock, copy 1
 * 36 KiB   its annex
 * 40 KiB   on a meta_disk: binding, copy 1
 * 64 KiB   activity log: a ring of 4 KiB transactions (log_format.ts)
 *          then one dirty bitmap per peer: 4 KiB pages (bitmap.ts)
 * ```
 *
 * The two copies of the superblock are written one after the other, and an update takes effect when
 * both are durable. If either write is torn, the other copy is intact, and a copy that is corrupted
 * later cannot bring back an older state. The bytes between the parts are reserved and zero.
 */

/** Unit of the dirty bitmap: one bit per 4 KiB block. */
export const BLOCK_BYTES = 4096;
/** Unit of the activity log. */
export const EXTENT_BYTES = 4 * 1024 * 1024;
/** The number of bitmap bits that one activity log extent covers. */
export const EXTENT_BLOCKS = EXTENT_BYTES / BLOCK_BYTES;
/** Version of the whole region's layout. */
export const LAYOUT_VERSION = 1;
/** Size of a superblock copy, of a log transaction and of a bitmap page. */
export const META_PAGE_BYTES = 4096;
/** Offsets of the superblock's copies. */
export const SUPERBLOCK_OFFSETS: readonly [number, number] = [0, 32 * 1024];
/** Offsets of the binding's copies. */
export const BINDING_OFFSETS: readonly [number, number] = [8 * 1024, 40 * 1024];
/** Size of a copy of the binding. */
export const BINDING_BYTES = 8 * 1024;
/** Where the activity log starts. */
export const LOG_OFFSET = 64 * 1024;

/** The number of slots that each activity log transaction repeats. See `log_format.ts`. */
export const LOG_CONTEXT_SLOTS = 760;
/** The minimum size of an activity log, in extents. */
export const LOG_SLOTS_MIN = 12;
/** The maximum size of an activity log, in extents. */
export const LOG_SLOTS_MAX = 65_536;

/** The size of a bitmap page's header in bytes. */
export const BITMAP_PAGE_HEADER = 128;
/**
 * The blocks that one bitmap page covers. This is exactly 31 extents, so no extent spans two pages.
 */
export const BITMAP_PAGE_BLOCKS = (META_PAGE_BYTES - BITMAP_PAGE_HEADER) * 8;

/** The sizes and offsets of the parts of a metadata region. */
export interface Geometry {
  /** The size of the volume in bytes. */
  readonly size: number;
  readonly blocks: number;
  /** The number of extents in the volume. The last one may be incomplete. */
  readonly extents: number;
  /** The number of slots in the activity log. */
  readonly logSlots: number;
  /** The number of transactions in the activity log's ring buffer. */
  readonly logRing: number;
  /** The number of bitmaps for which the region has space. */
  readonly maxPeers: number;
  /** Offset of the first bitmap. */
  readonly bitmapOffset: number;
  /** The number of pages in each bitmap. */
  readonly bitmapPages: number;
  /** The size of the whole region. */
  readonly bytes: number;
}

/**
 * The target time for resynchronizing all extents in the activity log after a Primary has crashed.
 */
const CRASH_RESYNC_SECONDS = 120;

/**
 * The size of the activity log for `al_extents = "auto"`. A small volume gets a slot for every
 * extent, so none is ever evicted. The size is limited to 6433 slots (25 GiB), and to what a resync
 * at `rateMax` bytes per second covers in two minutes, but is at least 67.
 */
export function autoLogExtents(size: number, rateMax: number | null = null): number {
  const compared = (rateMax ?? Infinity) * CRASH_RESYNC_SECONDS / EXTENT_BYTES;
  return Math.max(67, Math.min(Math.ceil(size / EXTENT_BYTES), 6433, Math.floor(compared)));
}

/** The maximum size of a volume, which follows from 32-bit block numbers. */
export const VOLUME_BYTES_MAX = 16 * 2 ** 40;

/** Computes the layout. Throws if a number is out of range. */
export function geometry(size: number, logSlots: number, maxPeers = 1): Geometry {
  if (!Number.isSafeInteger(size) || size <= 0 || size % BLOCK_BYTES !== 0) {
    throw new Error(`the volume size must be a multiple of ${BLOCK_BYTES} bytes, not ${size}`);
  }
  if (size > VOLUME_BYTES_MAX) {
    throw new Error(`the volume size must be at most 16 TiB, not ${size} bytes`);
  }
  if (!Number.isInteger(logSlots) || logSlots < LOG_SLOTS_MIN || logSlots > LOG_SLOTS_MAX) {
    throw new Error(
      `the activity log must have ${LOG_SLOTS_MIN} to ${LOG_SLOTS_MAX} extents, not ${logSlots}`,
    );
  }
  if (!Number.isInteger(maxPeers) || maxPeers < 1 || maxPeers > 31) {
    throw new Error(`a replica has room for 1 to 31 peers, not ${maxPeers}`);
  }
  const blocks = size / BLOCK_BYTES;
  const logRing = Math.max(8, 2 * Math.ceil(logSlots / LOG_CONTEXT_SLOTS) + 2);
  const bitmapOffset = LOG_OFFSET + logRing * META_PAGE_BYTES;
  const bitmapPages = Math.ceil(blocks / BITMAP_PAGE_BLOCKS);
  return {
    size,
    blocks,
    extents: Math.ceil(size / EXTENT_BYTES),
    logSlots,
    logRing,
    maxPeers,
    bitmapOffset,
    bitmapPages,
    bytes: bitmapOffset + maxPeers * bitmapPages * META_PAGE_BYTES,
  };
}

/**
 * Returns the size of the metadata region in bytes. Each peer needs about 33 MiB per TiB of data.
 */
export function metadataSize(size: number, alExtents: number | "auto", maxPeers = 1): number {
  return geometry(size, alExtents === "auto" ? autoLogExtents(size) : alExtents, maxPeers).bytes;
}

/** Where internal metadata start on the disk that also holds the data. */
export function internalMetadataOffset(size: number): number {
  return size;
}

/** Offset of the transaction with this sequence number. */
export function logTransactionOffset(layout: Geometry, sequence: number): number {
  return LOG_OFFSET + (sequence % layout.logRing) * META_PAGE_BYTES;
}

/** Offset of a page of a peer's bitmap. */
export function bitmapPageOffset(layout: Geometry, peer: number, page: number): number {
  return layout.bitmapOffset + (peer * layout.bitmapPages + page) * META_PAGE_BYTES;
}
