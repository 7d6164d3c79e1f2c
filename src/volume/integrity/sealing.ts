/** Collects the checksums of a scrub, and seals the extents that are equal on both replicas. */
import type { VolumeContext } from "../context.ts";
import { EXTENT_BLOCKS } from "../disk/layout.ts";
import { CHUNK_BLOCKS, combinedSum, EXTENT_CHUNKS } from "../disk/seals.ts";

/** What sealing needs from the rest of the volume. */
export interface SealingHost {
  /** Tells the peer to seal the extent too. */
  sendSeal(extent: number, sums: Uint32Array): void;
  /** Removes an extent from the activity log, unless it has unflushed writes. */
  retire(extent: number): void;
}

/** A batch consists of whole chunks of one extent. Batches may finish in any order. */
export class Sealing {
  readonly #context: VolumeContext;
  readonly #host: SealingHost;
  readonly #open = new Map<number, { readonly sums: Uint32Array; left: number }>();

  constructor(context: VolumeContext, host: SealingHost) {
    this.#context = context;
    this.#host = host;
  }

  /** Forgets the extents of an interrupted pass. */
  reset(): void {
    this.#open.clear();
  }

  /** Must be called before the batch that begins with this block is locked. */
  reading(first: number): void {
    const { bitmap, layout, peerHeals, io } = this.#context;
    if (first % EXTENT_BLOCKS !== 0 || !peerHeals || io.seals === undefined) return;
    const left = Math.min(EXTENT_BLOCKS, layout.blocks - first);
    this.#open.set(first / EXTENT_BLOCKS, { sums: new Uint32Array(EXTENT_CHUNKS), left });
    bitmap.stamps.watch(first / EXTENT_BLOCKS);
  }

  /** A batch was not equal. Its extent keeps any earlier seal. */
  failed(first: number): void {
    this.#open.delete(Math.floor(first / EXTENT_BLOCKS));
  }

  /** Both replicas have returned blocks with these checksums. */
  equal(first: number, crcs: Uint32Array): void {
    const extent = Math.floor(first / EXTENT_BLOCKS);
    const open = this.#open.get(extent);
    if (open === undefined) return;
    for (let i = 0; i < crcs.length; i += CHUNK_BLOCKS) {
      const chunk = (first + i) % EXTENT_BLOCKS / CHUNK_BLOCKS;
      open.sums[chunk] = combinedSum(crcs.subarray(i, i + CHUNK_BLOCKS));
    }
    open.left -= crcs.length;
    if (open.left > 0) return;
    this.#open.delete(extent);
    const { bitmap, seals } = this.#context;
    if (!bitmap.stamps.isUnchanged(extent) || bitmap.count > 0) return;
    seals.add(extent, open.sums);
    this.#host.sendSeal(extent, open.sums);
    this.#host.retire(extent);
  }
}
