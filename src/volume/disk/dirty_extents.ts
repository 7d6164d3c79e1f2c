/** Converts the dirty bitmap to byte extents, as clients request it. */

import type { DirtyBitmap } from "./bitmap.ts";
import { BLOCK_BYTES } from "./layout.ts";

/** The length of an extent in bytes must fit in 32 bits. */
const MAX_EXTENT_BYTES = 2 ** 32 - BLOCK_BYTES;

/**
 * Maps the dirty blocks in `[offset, offset + length)`. Fills `extents` with up to `maxExtents`
 * consecutive pairs of a length in bytes and a flag (1 if dirty), and returns the number of pairs.
 * Each extent ends at a block boundary or at the end of the range.
 */
export function dirtyExtents(
  bitmap: DirtyBitmap,
  offset: number,
  length: number,
  extents: Uint32Array,
  maxExtents: number,
): number {
  const end = offset + length;
  let count = 0;
  for (let at = offset; at < end && count < maxExtents; count++) {
    const block = Math.floor(at / BLOCK_BYTES);
    const next = bitmap.next(block);
    const dirty = next === block;
    const until = dirty
      ? (block + bitmap.runLength(block, Math.ceil(end / BLOCK_BYTES) - block)) * BLOCK_BYTES
      : next < 0
      ? end
      : next * BLOCK_BYTES;
    const bytes = Math.min(until, end, block * BLOCK_BYTES + MAX_EXTENT_BYTES) - at;
    extents[2 * count] = bytes;
    extents[2 * count + 1] = dirty ? 1 : 0;
    at += bytes;
  }
  return count;
}
