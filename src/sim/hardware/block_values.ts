/** The content of simulated blocks (one number each), as resync and verification see it. */

import { type BlockSums, DIGEST_BYTES } from "../../wire/block_frames.ts";

/** The number of distinct checksums. It is small so that collisions are frequent. */
const SUMS = 5;

/** Seals trust a checksum, so the worlds that have them use one that never collides. */
export const EXACT_SUMS = 2 ** 32;
/** Only values below this can rot. Those from here to twice as much stand for noise. */
export const NOISE = 2 ** 15;

/**
 * A value that the volume sees as `appearance`, which must not be 0. It keeps the value that was
 * written for the checkers, wherever it is copied.
 */
export function rotten(written: number, appearance: number): number {
  return ~(appearance * NOISE + written);
}

/** The value that was written to a block, even if it has rotted since. */
export function intended(value: number): number {
  return value < -NOISE ? ~value % NOISE : value;
}

/** The value under which a block is written again. Rot remains rot, and is as unique as `written`. */
export function rewritten(value: number, written: number): number {
  return intended(value) === value ? written : rotten(written, NOISE + written);
}

function apparent(value: number): number {
  return value < -NOISE ? Math.floor(~value / NOISE) : value;
}

/** Anything that holds one number for each block. */
export interface BlockValues {
  [block: number]: number;
}

/** Implements `VolumeIo.sums`, with only `kinds` distinct checksums. */
export function valueSums(
  values: Readonly<BlockValues>,
  blocks: number,
  kinds = SUMS,
): BlockSums {
  const crcs = new Uint32Array(blocks);
  const zeroes = new Uint8Array(blocks);
  for (let i = 0; i < blocks; i++) {
    const value = apparent(values[i]!);
    crcs[i] = (value >>> 0) % kinds;
    zeroes[i] = value === 0 ? 1 : 0;
  }
  return { crcs, zeroes };
}

/** Implements `VolumeIo.digest`. The probability of a collision is negligible. */
export function valueDigest(values: Readonly<BlockValues>, picks: Uint8Array): Uint8Array {
  const digest = new Uint8Array(DIGEST_BYTES);
  const view = new DataView(digest.buffer);
  for (let word = 0; word < DIGEST_BYTES; word += 4) {
    let state = (word + 1) * 0x9e37_79b9;
    for (let i = 0; i < picks.length; i++) {
      if (picks[i] === 0) continue;
      state = Math.imul(state ^ apparent(values[i]!), 0x85eb_ca6b);
      state = Math.imul(state ^ (state >>> 13), 0xc2b2_ae35);
    }
    view.setUint32(word, state >>> 0);
  }
  return digest;
}

/** Implements `VolumeIo.gather`. */
export function gatherValues(values: BlockValues, picks: Uint8Array): void {
  let to = 0;
  for (let i = 0; i < picks.length; i++) {
    if (picks[i] !== 0) values[to++] = values[i]!;
  }
}
