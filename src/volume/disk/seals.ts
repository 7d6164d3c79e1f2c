/**
 * Checksums of data at rest. A scrub *seals* an extent that is equal on both disks: it stores one
 * checksum for each chunk of 64 KiB. Any write or dirty bit breaks the seal, so clients compute no
 * checksums. A record counts only if it matches the extent's stamp, so it need not be durable.
 *
 * A Secondary has no activity log, and may forget a break in a crash. A seal therefore decides a
 * difference only if both replicas have the same stamp.
 */
import { crc32 } from "node:zlib";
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

/** The seals of one replica. */
export class Seals {
  readonly #stamps: Stamps;
  readonly #store: SealStore | undefined;
  readonly #stampOf: (sums: Uint32Array, extent: number) => number;
  /** The record that was loaded last. A backup reads the chunks of an extent in order. */
  #recent: { extent: number; stamp: number; sums: Uint32Array } | null = null;

  constructor(stamps: Stamps, store: SealStore | undefined, blocks: () => number) {
    this.#stampOf = (sums, extent) => stampOf(sums, extent, blocks());
    this.#stamps = stamps;
    this.#store = store;
  }

  /** Seals an extent whose chunks have these checksums now. */
  add(extent: number, sums: Uint32Array): void {
    if (this.#store === undefined) return;
    this.#stamps.set(extent, this.#stampOf(sums, extent));
    this.#store.save(extent, sums, () => this.#stamps.set(extent, 0));
  }

  /** Looks up the checksum of a chunk, or null if it has none. `done` may be called at once. */
  sumOf(chunk: number, done: (sum: number | null) => void): void {
    const [extent, index] = [Math.floor(chunk / EXTENT_CHUNKS), chunk % EXTENT_CHUNKS];
    const [stamp, recent] = [this.#stamps.of(extent), this.#recent];
    if (stamp === 0 || this.#store === undefined) return done(null);
    if (recent?.extent === extent && recent.stamp === stamp) return done(recent.sums[index]!);
    this.#store.load(extent, (sums) => {
      if (sums !== null && this.#stampOf(sums, extent) === this.#stamps.of(extent)) {
        this.#recent = { extent, stamp: this.#stampOf(sums, extent), sums };
        return done(sums[index]!);
      }
      // A backup now copies the extent unchecked. Without the seal, any damage that is found later
      // becomes a dispute, which marks that backup as suspect.
      this.#stamps.set(extent, 0);
      done(null);
    });
  }
}
