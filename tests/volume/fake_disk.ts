/** An in-memory disk with a volatile cache, of which a power failure loses a random part. */

import type { SeededRandom } from "../../src/sim/ground/seeded_random.ts";
import { EXTENT_BYTES, LOG_OFFSET } from "../../src/volume/disk/layout.ts";
import { locateRegion } from "../../src/volume/disk/locate.ts";
import type { WorldOptions } from "./world_types.ts";

export const BLOCK = 4096;
/** The number of blocks needed for this many bytes. */
export const blocksOf = (bytes: number) => Math.ceil(bytes / BLOCK);
/** The volume's `diskTimeout`, in milliseconds. */
export const DISK_TIMEOUT = 30_000;

/** Stores one number per block, which identifies the last write to it. Unwritten blocks hold 0. */
export class FakeDisk {
  readonly cache = new Map<number, number>();
  readonly stable = new Map<number, number>();
  readonly volatileCache: boolean;
  /**
   * The bytes from the initial start of the metadata region, which a resize may have moved further
   * back.
   */
  metadata: Uint8Array;
  /** The current offset of the region in `metadata`. */
  #start = 0;
  /** The initial size of the volume in bytes. */
  readonly size: number;
  /** Whether the metadata follows the data on the same disk. */
  readonly internal: boolean;
  /** The problem that `ensureSpace` reports, or null if there is space to grow. */
  missing: string | null = null;
  /** If not 0, all data writes fail with this errno. `readError` does the same for reads. */
  writeError = 0;
  readError = 0;
  /** Blocks that cannot be read until they are overwritten. */
  readonly badBlocks = new Set<number>();
  /** If not 0, all metadata writes fail with this errno. */
  metaError = 0;
  discardError = 0;

  constructor(
    metadata: Uint8Array,
    size: number,
    { volatileCache = false, internalMetadata = false }: WorldOptions,
  ) {
    this.metadata = metadata;
    this.size = size;
    this.volatileCache = volatileCache;
    this.internal = internalMetadata;
  }

  /** Locates the metadata region for a configured size of `wanted` bytes. */
  region(wanted: number): Uint8Array {
    const { metadata, size: first } = this;
    const read = (offset: number) => metadata.subarray(offset - first, offset - first + LOG_OFFSET);
    const sizes = [wanted];
    for (let size = first; size < wanted; size += EXTENT_BYTES) sizes.push(size);
    if (this.internal) this.#start = (locateRegion("data", sizes, read) ?? first) - first;
    return metadata.subarray(this.#start);
  }

  /** Writes at an offset relative to the region that `region` last located. */
  writeMetadata(bytes: Uint8Array, offset: number): void {
    this.metadata.set(bytes, this.#start + offset);
  }

  /** See `VolumeIo.ensureSpace`. */
  ensureSpace(size: number, metadata: number): string | null {
    const needed = metadata + (this.internal ? size - this.size : 0);
    if (this.missing !== null || needed <= this.metadata.length) return this.missing;
    const region = new Uint8Array(needed);
    region.set(this.metadata);
    this.metadata = region;
    return null;
  }

  get(block: number): number {
    return this.cache.get(block) ?? 0;
  }
  /** The errno with which a read of these blocks fails, or 0. */
  readErrno(first: number, blocks: number): number {
    if (this.readError !== 0) return this.readError;
    for (let i = 0; i < blocks; i++) if (this.badBlocks.has(first + i)) return 5;
    return 0;
  }
  /**
   * The errno with which the disk rejects this change, or 0. A partial write to a bad block fails,
   * because it must read the rest.
   */
  refusal(what: string, offset: number, length: number): number {
    if (what === "discard" && this.discardError !== 0) return this.discardError;
    return length % BLOCK !== 0 && this.badBlocks.has(Math.floor(offset / BLOCK)) ? 5 : 0;
  }
  write(block: number, value: number, durable: boolean): void {
    this.badBlocks.delete(block);
    this.cache.set(block, value);
    const at = block * BLOCK - this.size;
    if (this.internal && at >= 0) this.metadata.fill(0, at, at + BLOCK);
    if (durable || !this.volatileCache) this.stable.set(block, value);
  }
  /** Drops a random subset of the unflushed writes. Returns true if any was lost. */
  losePower(random: SeededRandom): boolean {
    let lost = false;
    for (const [block, value] of this.cache) {
      if ((this.stable.get(block) ?? 0) === value) continue;
      if (random.is(0.6)) {
        lost = true;
        this.cache.set(block, this.stable.get(block) ?? 0);
      } else {
        this.stable.set(block, value);
      }
    }
    return lost;
  }
}
