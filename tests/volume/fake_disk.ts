/** A disk in memory with a volatile cache, and the chance that decides what a power loss takes. */

import type { SeededRandom } from "../../src/sim/ground/seeded_random.ts";
import { EXTENT_BYTES, LOG_OFFSET } from "../../src/volume/disk/layout.ts";
import { locateRegion } from "../../src/volume/disk/locate.ts";
import type { WorldOptions } from "./world_types.ts";

/** Bytes of a block. */
export const BLOCK = 4096;
/** Blocks that hold so many bytes. */
export const blocksOf = (bytes: number) => Math.ceil(bytes / BLOCK);
/** A disk that is silent for so long hangs, milliseconds. */
export const DISK_TIMEOUT = 30_000;

/** One value per block: that of the write that last touched it; 0: never written. */
export class FakeDisk {
  readonly cache = new Map<number, number>();
  readonly stable = new Map<number, number>();
  readonly volatileCache: boolean;
  /** From where the region began at first; it may have moved since. */
  metadata: Uint8Array;
  /** Where it begins now. */
  #start = 0;
  /** Bytes of the volume at first. */
  readonly size: number;
  /** The metadata stand behind the data. */
  readonly internal: boolean;
  /** What is missing when the volume is to grow; null: nothing. */
  missing: string | null = null;
  /** errno for every data write, and every read, from now on. */
  writeError = 0;
  readError = 0;
  /** Blocks that cannot be read until they are written anew. */
  readonly badBlocks = new Set<number>();
  /** errno for every metadata write from now on. */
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

  /** Finds the metadata region, for a configuration that gives the volume so many bytes. */
  region(wanted: number): Uint8Array {
    const { metadata, size: first } = this;
    const read = (offset: number) => metadata.subarray(offset - first, offset - first + LOG_OFFSET);
    const sizes = [wanted];
    for (let size = first; size < wanted; size += EXTENT_BYTES) sizes.push(size);
    if (this.internal) this.#start = (locateRegion("data", sizes, read) ?? first) - first;
    return metadata.subarray(this.#start);
  }

  /** Writes into the region where it was found. */
  writeMetadata(bytes: Uint8Array, offset: number): void {
    this.metadata.set(bytes, this.#start + offset);
  }

  /** See `VolumeIo.room`. */
  room(size: number, metadata: number): string | null {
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
  /** errno of reading so many blocks. */
  readErrno(first: number, blocks: number): number {
    if (this.readError !== 0) return this.readError;
    for (let i = 0; i < blocks; i++) if (this.badBlocks.has(first + i)) return 5;
    return 0;
  }
  /** errno of changing this range. Of a block that is changed in part the rest must be read. */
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
  /** Loses some of what was not stable: true if anything was lost. */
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
