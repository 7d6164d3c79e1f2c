/** Collects the checksums of a scrub or a resync, and seals the extents that both replicas hold. */
import type { Runs } from "../../wire/block_frames.ts";
import type { VolumeContext } from "../context.ts";
import { EXTENT_BLOCKS } from "../disk/layout.ts";
import { CHUNK_BLOCKS, combinedSum, EXTENT_CHUNKS, piecesOf } from "../disk/seals.ts";

/** What sealing needs from the rest of the volume. */
export interface SealingHost {
  /** Tells the peer to seal the extent too. */
  sendSeal(extent: number, sums: Uint32Array, blocks: number): void;
  /** Removes an extent from the activity log, unless it has unflushed writes. */
  retire(extent: number): void;
}

/** Batches begin in ascending order, and may finish in any order. */
export class Sealing {
  readonly #context: VolumeContext;
  readonly #host: SealingHost;
  readonly #open = new Map<number, { readonly crcs: Uint32Array; left: number }>();

  constructor(context: VolumeContext, host: SealingHost) {
    this.#context = context;
    this.#host = host;
  }

  /** Forgets the extents of an interrupted pass. */
  reset(): void {
    this.#open.clear();
  }

  /** The pass will read all of the extent that begins with this block, and has locked none of it. */
  reading(first: number): void {
    const { bitmap, layout, io } = this.#context;
    if (first % EXTENT_BLOCKS !== 0 || io.seals === undefined) return;
    const left = Math.min(EXTENT_BLOCKS, layout.blocks - first);
    this.#open.set(first / EXTENT_BLOCKS, { crcs: new Uint32Array(left), left });
    bitmap.stamps.watch(first / EXTENT_BLOCKS);
  }

  /** A batch is not equal on both replicas, or is in doubt. Its extents keep any earlier seal. */
  failed(runs: Runs): void {
    for (const { unit } of piecesOf(runs, EXTENT_BLOCKS)) this.#open.delete(unit);
  }

  /** Both replicas hold blocks with these checksums. */
  equal(runs: Runs, crcs: Uint32Array): void {
    for (const { unit: extent, first, blocks, at } of piecesOf(runs, EXTENT_BLOCKS)) {
      const open = this.#open.get(extent);
      // The volume may have grown since the extent was opened.
      if (open === undefined || first % EXTENT_BLOCKS + blocks > open.crcs.length) continue;
      open.crcs.set(crcs.subarray(at, at + blocks), first % EXTENT_BLOCKS);
      open.left -= blocks;
      if (open.left === 0) this.#seal(extent, open.crcs);
    }
  }

  #seal(extent: number, crcs: Uint32Array): void {
    const { bitmap, seals } = this.#context;
    this.#open.delete(extent);
    if (!bitmap.stamps.isUnchanged(extent)) return;
    const sums = new Uint32Array(EXTENT_CHUNKS);
    for (let i = 0; i < crcs.length; i += CHUNK_BLOCKS) {
      sums[i / CHUNK_BLOCKS] = combinedSum(crcs.subarray(i, i + CHUNK_BLOCKS));
    }
    seals.add(extent, sums);
    this.#host.sendSeal(extent, sums, this.#context.layout.blocks);
    this.#host.retire(extent);
  }
}
