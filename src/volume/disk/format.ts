/** Creates the metadata of a new replica and reads the metadata of an existing one. */

import { createHash } from "node:crypto";
import { FaultError } from "../../base/causes.ts";
import { DirtyBitmap } from "./bitmap.ts";
import {
  autoLogExtents,
  bitmapPageOffset,
  type Geometry,
  geometry,
  LAYOUT_VERSION,
  LOG_OFFSET,
  logTransactionOffset,
  META_PAGE_BYTES,
  SUPERBLOCK_OFFSETS,
} from "./layout.ts";
import { encodeTransaction, LOG_EMPTY, readLog } from "./log_format.ts";
import { encodeSuperblock, NO_MAGIC, readSuperblocks, type Superblock } from "./superblock.ts";

/** The parameters of a new replica. The caller generates the ids as random hexadecimal digits. */
export interface FormatInit {
  readonly volume: string;
  /** The volume's size in bytes, a multiple of 4096. */
  readonly size: number;
  readonly alExtents: number | "auto";
  readonly replicaId: string;
  readonly storage: string;
  /** The first generation. It is not used if `blank` is `zero`. */
  readonly generation: string;
  /**
   * `zero` if the disk is known to contain only zeroes, like a new sparse file. `unknown` if its
   * content is arbitrary. `no` if its content is the initial data of the volume.
   */
  readonly blank: "zero" | "unknown" | "no";
  /** Whether the content is a possibly outdated copy, which is usable only after a resync. */
  readonly inconsistent?: boolean;
  readonly bootId: string;
  /** The node that owns the replica. By default, this is the first node that opens it. */
  readonly node?: string;
  /** The number of bitmaps for which space is reserved. The default is 1. */
  readonly maxPeers?: number;
}

/** A piece of the metadata region. */
export interface MetadataChunk {
  readonly offset: number;
  readonly bytes: Uint8Array;
}

/** The action for unusable metadata, as the rest of a sentence that begins with "To". */
function recreateText(volume: string): string {
  return "DISCARD the data on this disk and resynchronize it from the other replica, " +
    `run "bascule volume create ${volume} --force"`;
}

/**
 * The generation of every zeroed replica of this volume that has never been written. Because they
 * share it, two new sparse files need no initial resync.
 */
export function dayZeroGeneration(volume: string, size: number): string {
  return createHash("sha256").update(`day zero\0${volume}\0${size}`).digest("hex").slice(0, 16);
}

function firstSuperblock(init: FormatInit, layout: Geometry): Superblock {
  return {
    replicaId: init.replicaId,
    volume: init.volume,
    size: init.size,
    alExtents: layout.logSlots,
    maxPeers: layout.maxPeers,
    epoch: 0,
    lineage: "",
    generations: {
      current: init.blank === "zero" ? dayZeroGeneration(init.volume, init.size) : init.generation,
      bitmap: "",
      history: [],
    },
    pending: null,
    upToDate: [],
    inconsistent: init.inconsistent ?? false,
    unclean: false,
    sole: null,
    clean: true,
    storage: init.storage,
    blank: init.blank,
    bootId: init.bootId,
    logFrom: layout.logRing,
    peers: [],
    ...(init.node !== undefined && { node: init.node }),
  };
}

/**
 * Yields the metadata region of a new replica in chunks, because it takes 33 MiB per TiB. The
 * superblocks come last, so an interrupted creation does not leave a valid replica.
 */
export function* formatMetadata(init: FormatInit): Generator<MetadataChunk> {
  const slots = init.alExtents === "auto" ? autoLogExtents(init.size) : init.alExtents;
  const layout = geometry(init.size, slots, init.maxPeers ?? 1);
  const nothing = new Uint8Array(META_PAGE_BYTES);
  for (const offset of SUPERBLOCK_OFFSETS) yield { offset, bytes: nothing };
  const table = new Int32Array(layout.logSlots).fill(LOG_EMPTY);
  for (let sequence = 0; sequence < layout.logRing; sequence++) {
    const bytes = new Uint8Array(META_PAGE_BYTES);
    encodeTransaction(layout, sequence, table, [], bytes);
    yield { offset: logTransactionOffset(layout, sequence), bytes };
  }
  for (let peer = 0; peer < layout.maxPeers; peer++) {
    const bitmap = new DirtyBitmap(layout, peer);
    for (let page = 0; page < layout.bitmapPages; page++) {
      const bytes = new Uint8Array(META_PAGE_BYTES);
      bitmap.encodePage(page, bytes);
      yield { offset: bitmapPageOffset(layout, peer, page), bytes };
    }
  }
  const superblock = firstSuperblock(init, layout);
  for (const offset of SUPERBLOCK_OFFSETS) {
    yield { offset, bytes: encodeSuperblock(superblock, 1) };
  }
}

/** The bytes of a metadata region, which need not all be in memory. */
export interface Region {
  readonly length: number;
  /** Returns bytes before the bitmaps, or one page of a bitmap, which is valid until the next call. */
  subarray(start: number, end: number): Uint8Array;
}

/** A replica's metadata as it was read from disk. */
export interface Metadata {
  readonly layout: Geometry;
  readonly superblock: Superblock;
  /** Sequence number of the superblock. */
  readonly sequence: number;
  /** The offsets of the superblock's two copies, in the order in which they must be overwritten. */
  readonly overwriteOrder: readonly [number, number];
  /** Sequence number of the newest activity-log transaction. */
  readonly logSequence: number;
  /** The extents that may hold writes which are not durable on every replica. */
  readonly logExtents: readonly number[];
  readonly bitmaps: readonly DirtyBitmap[];
  /**
   * Descriptions of the damaged parts. All blocks that those parts cover have been marked dirty.
   */
  readonly damage: readonly string[];
}

/** The configured volume that the metadata must match. */
export interface Expected {
  readonly volume: string;
  /** In bytes. The replica may be smaller if it was disconnected when the volume grew. */
  readonly size: number;
}

/**
 * Decodes a metadata region. Throws an error with instructions if there is no valid superblock or
 * if it does not match the volume. Damage to the log or a bitmap only marks blocks as dirty.
 */
export function readMetadata(region: Region, expected: Expected): Metadata {
  const { newest, overwriteOrder } = readSuperblocks(region.subarray(0, LOG_OFFSET));
  const recreate = recreateText(expected.volume);
  if (newest.error !== undefined) {
    if (newest.version !== undefined && newest.version !== LAYOUT_VERSION) {
      throw new Error(
        `volume ${expected.volume}: the metadata has ${newest.error}, but this version of ` +
          `bascule reads only layout version ${LAYOUT_VERSION}. Install the version that wrote ` +
          "the metadata",
      );
    }
    throw unusable(
      newest.error === NO_MAGIC
        ? `volume ${expected.volume}: the disk holds no metadata. Create the replica with ` +
          `"bascule volume create ${expected.volume}", or correct disk and meta_disk in the ` +
          "configuration file. If you increased size, restore the old value, start the agent, " +
          'increase it again and run "bascule apply"'
        : `volume ${expected.volume}: both superblocks are damaged (${newest.error}). ` +
          `To ${recreate}`,
    );
  }
  const { superblock, sequence } = newest;
  if (superblock.volume !== expected.volume) {
    throw new Error(
      `volume ${expected.volume}: the disk holds a replica of volume ${superblock.volume}. ` +
        "Correct disk and meta_disk in the configuration file",
    );
  }
  if (superblock.size > expected.size) {
    throw new Error(
      `volume ${expected.volume}: the replica has ${superblock.size} bytes, but the ` +
        `configuration file specifies ${expected.size}. A volume cannot shrink, so correct size`,
    );
  }
  const layout = geometry(superblock.size, superblock.alExtents, superblock.maxPeers);
  if (region.length < layout.bytes) {
    throw unusable(
      `volume ${expected.volume}: the metadata is truncated after ${region.length} of ` +
        `${layout.bytes} bytes. Restore the disk to its previous size, or correct disk in the ` +
        `configuration file. Otherwise, to ${recreate}`,
    );
  }
  const damage: string[] = [];
  // A crash may have lost the removal of a stamp.
  const term = superblock.clean ? superblock.term ?? 0 : 0;
  const bitmaps = readBitmaps(region, layout, term, damage);
  const log = readLog(layout, region.subarray(0, layout.bitmapOffset), superblock.logFrom);
  if (log.damage !== null) {
    damage.push(`activity log: ${log.damage}`);
    for (const bitmap of bitmaps) bitmap.fill();
  }
  return {
    layout,
    superblock,
    sequence,
    overwriteOrder,
    logSequence: log.sequence,
    logExtents: log.extents,
    bitmaps,
    damage,
  };
}

/** Adds the descriptions of damaged pages to `damage`. */
function readBitmaps(
  region: Region,
  layout: Geometry,
  term: number,
  damage: string[],
): DirtyBitmap[] {
  return Array.from({ length: layout.maxPeers }, (_, peer) => {
    const bitmap = new DirtyBitmap(layout, peer);
    bitmap.stamps.term = term;
    for (let page = 0; page < layout.bitmapPages; page++) {
      const from = bitmapPageOffset(layout, peer, page);
      if (!bitmap.loadPage(page, region.subarray(from, from + META_PAGE_BYTES))) {
        damage.push(`bitmap page ${page} of peer ${peer}`);
      }
    }
    bitmap.stamps.loaded((from) => bitmap.next(from));
    return bitmap;
  });
}

function unusable(message: string): FaultError {
  return new FaultError(message, { fault: "disk-unusable" });
}
