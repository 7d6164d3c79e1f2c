/** The buffer methods of `VolumeIo`. */
import { blockDigest, blockSums, gatherBlocks } from "./block_sums.ts";
import type { BufferPool } from "./memory/buffers.ts";

/** Gives a volume access to the payload buffers of its data plane. */
export class PlaneBuffers {
  readonly pool: BufferPool;
  #volumeStarved = false;

  constructor(pool: BufferPool) {
    this.pool = pool;
  }

  /** Returns whether `acquire` has failed since the last call. */
  takeStarvation(): boolean {
    const wasStarved = this.#volumeStarved;
    this.#volumeStarved = false;
    return wasStarved;
  }

  acquire(length: number): number {
    const buffer = this.pool.acquire(length);
    if (buffer < 0) this.#volumeStarved = true;
    return buffer;
  }

  release(buffer: number): void {
    this.pool.release(buffer);
  }

  sums(buffer: number, blocks: number): ReturnType<typeof blockSums> {
    return blockSums(this.pool.slab.bytes, this.pool.offset(buffer), blocks);
  }

  digest(buffer: number, picks: Uint8Array): Uint8Array {
    return blockDigest(this.pool.slab.bytes, this.pool.offset(buffer), picks);
  }

  gather(buffer: number, picks: Uint8Array): void {
    gatherBlocks(this.pool.slab.bytes, this.pool.offset(buffer), picks);
  }

  copy(from: number, fromOffset: number, to: number, toOffset: number, length: number): void {
    this.pool.copy(from, fromOffset, to, toOffset, length);
  }
}
