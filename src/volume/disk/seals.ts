/**
 * Checksums of data at rest. A scrub or a full resync *seals* an extent that is equal on both disks: it
 * stores one checksum for each chunk of 64 KiB. Any write breaks the seal, so clients compute no
 * checksums. A record counts only if it matches the extent's stamp, so it need not be durable.
 *
 * A Secondary has no activity log, and may forget a break in a crash. A seal is therefore *valid* only
 * if its stamp is confirmed (see `stamps.ts`), or if both replicas have the same stamp.
 */
import { crc32 } from "node:zlib";
import type { Runs } from "../../wire/block_frames.ts";
import type { SealStore } from "../integrity_types.ts";
import { EXTENT_BLOCKS } from "./layout.ts";
import { STAMP_MAX, type Stamps } from "./stamps.ts";

/** The blocks that share a checksum. */
export const CHUNK_BLOCKS = 16;
/** The checksums in the record of an extent. Those beyond the end of the volume are 0. */
export const EXTENT_CHUNKS = EXTENT_BLOCKS / CHUNK_BLOCKS;

/** Combines the checksums of the blocks of a chunk, or those of the chunks of an extent. */
export function combinedSum(sums: Uint32Array): number {
  return crc32(new Uint8Array(sums.buffer, sums.byteOffset, sums.byteLength));
}

/**
 * The stamp under which a record counts in a volume of this many blocks. It depends on the length of
 * the extent, because a crash may keep the growth of a volume and lose the removal of its last stamp.
 */
export function stampOf(sums: Uint32Array, extent: number, blocks: number): number {
  const missing = Math.max(0, (extent + 1) * EXTENT_BLOCKS - blocks);
  return 1 + (combinedSum(sums) + missing) % STAMP_MAX;
}

/** The stamp of a whole extent in which every block has this checksum. */
export function uniformStamp(crc: number): number {
  const sum = combinedSum(new Uint32Array(CHUNK_BLOCKS).fill(crc));
  return stampOf(new Uint32Array(EXTENT_CHUNKS).fill(sum), 0, EXTENT_BLOCKS);
}

/**
 * Whether two different records have the same stamp. That is no accident: CRCs are linear, so equal
 * changes to two blocks can cancel out. A crash could bring the older record back, so the newer one
 * counts only from the next scrub on.
 */
export function areConfusable(one: Uint32Array, other: Uint32Array): boolean {
  return combinedSum(one) % STAMP_MAX === combinedSum(other) % STAMP_MAX &&
    one.some((sum, i) => sum !== other[i]);
}

/** Consecutive blocks within one chunk or extent. `at` counts the blocks of the earlier pieces. */
interface Piece {
  readonly unit: number;
  readonly first: number;
  readonly blocks: number;
  readonly at: number;
}

/** Divides runs at the boundaries of chunks or extents. */
export function piecesOf(runs: Runs, unitBlocks: number): Piece[] {
  const pieces: Piece[] = [];
  for (let i = 0, at = 0; i < runs.length; i += 2) {
    for (let first = runs[i]!, end = first + runs[i + 1]!; first < end;) {
      const unit = Math.floor(first / unitBlocks);
      const blocks = Math.min(end, (unit + 1) * unitBlocks) - first;
      pieces.push({ unit, first, blocks, at });
      first += blocks;
      at += blocks;
    }
  }
  return pieces;
}

/** The sealed chunks for which a read has not returned the sealed data. */
export interface Doubts {
  readonly wrong: number[];
  /** The read has covered only a part of these chunks. */
  readonly partial: number[];
}

/** The seals of one replica. */
export class Seals {
  readonly #stamps: Stamps;
  readonly #store: SealStore | undefined;
  readonly #blocks: () => number;
  /** The record that was loaded last. A backup reads the chunks of an extent in order. */
  #recent: { extent: number; stamp: number; sums: Uint32Array } | null = null;

  constructor(stamps: Stamps, store: SealStore | undefined, blocks: () => number) {
    this.#stamps = stamps;
    this.#store = store;
    this.#blocks = blocks;
  }

  /** Seals an extent whose chunks have these checksums now. */
  add(extent: number, sums: Uint32Array): void {
    if (this.#store === undefined) return;
    const giveUp = () => this.#stamps.drop(extent);
    this.#stamps.set(extent, stampOf(sums, extent, this.#blocks()), true);
    this.#recent = null;
    this.#store.save(extent, sums, giveUp, (old) => areConfusable(old, sums) && giveUp());
  }

  /** Whether the extent of a block has a stamp. */
  covers(block: number): boolean {
    return this.#stamps.of(Math.floor(block / EXTENT_BLOCKS)) !== 0;
  }

  /**
   * Compares the checksums of blocks that have just been read with their seals. Every read that is
   * passed on to the peer, a snapshot or a copy comes here. `stampIn` gives the stamp that describes
   * the read, even if a write removes it during the lookup. `done` may be called at once.
   */
  check(
    runs: Runs,
    crcs: Uint32Array,
    done: (doubts: Doubts) => void,
    stampIn = (extent: number) => this.#stamps.of(extent),
  ): void {
    const doubts: Doubts = { wrong: [], partial: [] };
    const pieces = piecesOf(runs, CHUNK_BLOCKS)
      .map((piece) => ({ piece, stamp: stampIn(Math.floor(piece.first / EXTENT_BLOCKS)) }))
      .filter(({ stamp }) => stamp !== 0);
    const next = (index: number): void => {
      if (index === pieces.length) return done(doubts);
      const { piece: { unit: chunk, blocks, at }, stamp } = pieces[index]!;
      this.#lookUp(chunk, stamp, (sum) => {
        if (sum === null) return next(index + 1);
        if (!this.#isWhole(chunk, blocks)) doubts.partial.push(chunk);
        else if (sum !== combinedSum(crcs.subarray(at, at + blocks))) doubts.wrong.push(chunk);
        next(index + 1);
      });
    };
    next(0);
  }

  /** Looks up the checksum of a chunk, or null if it has none. `done` may be called at once. */
  sumOf(chunk: number, done: (sum: number | null) => void): void {
    const extent = Math.floor(chunk / EXTENT_CHUNKS);
    const stamp = this.#stamps.of(extent);
    this.#lookUp(chunk, stamp, (sum) => done(stamp === this.#stamps.of(extent) ? sum : null));
  }

  #lookUp(chunk: number, stamp: number, done: (sum: number | null) => void): void {
    const extent = Math.floor(chunk / EXTENT_CHUNKS);
    if (stamp === 0) return done(null);
    this.#load(extent, stamp, (sums) => {
      // A backup now copies the extent unchecked. Without the seal, any damage that is found later
      // becomes a dispute, which marks that backup as suspect.
      if (sums === null && stamp === this.#stamps.of(extent)) this.#stamps.drop(extent);
      done(sums?.[chunk % EXTENT_CHUNKS] ?? null);
    });
  }

  #isWhole(chunk: number, blocks: number): boolean {
    return blocks === Math.min(CHUNK_BLOCKS, this.#blocks() - chunk * CHUNK_BLOCKS);
  }

  #load(extent: number, stamp: number, done: (sums: Uint32Array | null) => void): void {
    const recent = this.#recent;
    if (this.#store === undefined) return done(null);
    if (recent?.extent === extent && recent.stamp === stamp) return done(recent.sums);
    this.#store.load(extent, (sums) => {
      if (sums === null || stampOf(sums, extent, this.#blocks()) !== stamp) return done(null);
      this.#recent = { extent, stamp, sums };
      done(sums);
    });
  }
}
