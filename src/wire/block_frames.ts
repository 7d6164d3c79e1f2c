/**
 * The heads of frames that cover scattered blocks. A head lists the blocks and describes their
 * content. Numbers are big-endian, and block numbers are relative to the offset in the header.
 *
 * ```
 * runs      n × { u32 first block, u32 blocks }, ascending, never overlapping
 * RESYNC    runs; the data of the blocks follow, without gaps
 * SUMS      runs, then b × u32 CRC-32 of each block, then ⌈b/8⌉ bytes: a bit per block of zeroes
 * DIFFERS   ⌈b/8⌉ bytes: a bit per block that differs, then 32 bytes SHA-256 of the other blocks
 * ```
 *
 * In all these frames, the length in the header is 4096 × b. CRC-32 is cheap and proves that blocks
 * differ. Equality is proved by the SHA-256 of all blocks whose CRC matches, which the requesting
 * side checks. Different data therefore cannot be crafted to look equal, and the expensive hash is
 * computed only where it avoids a transfer.
 */

/** The size of a block in bytes. */
const BLOCK = 4096;
/** The maximum number of blocks in one frame, which amounts to 1 MiB. */
export const MAX_BATCH_BLOCKS = 256;
/** The length of a SHA-256 digest. */
export const DIGEST_BYTES = 32;
const RUN_BYTES = 8;

/** Returns the size in bytes of a bitmap with one bit per block. */
function bitBytes(blocks: number): number {
  return (blocks + 7) >> 3;
}

/** The maximum size of the head that precedes a frame's data. */
export const MAX_HEAD_BYTES = MAX_BATCH_BLOCKS * (RUN_BYTES + 4) + bitBytes(MAX_BATCH_BLOCKS);

/** A summary of the content of some blocks, for comparison with the other replica. */
export interface BlockSums {
  /** The CRC-32 of each block. */
  readonly crcs: Uint32Array;
  /** For each block, 1 if it contains only zeroes. */
  readonly zeroes: Uint8Array;
}

/** Ranges of consecutive blocks, as a flat list: [first block, count, first block, count, …]. */
export type Runs = readonly number[];

/** Returns the total number of blocks in the runs. */
export function blocksOf(runs: Runs): number {
  let blocks = 0;
  for (let i = 1; i < runs.length; i += 2) blocks += runs[i]!;
  return blocks;
}

/**
 * Encodes the head of a RESYNC frame. `runs` has absolute block numbers, and the frame's offset
 * must be that of the first block.
 */
export function encodeRuns(runs: Runs): Uint8Array {
  const bytes = new Uint8Array(4 * runs.length);
  putRuns(new DataView(bytes.buffer), runs);
  return bytes;
}

/** Encodes the head of a SUMS frame. */
export function encodeSums(runs: Runs, { crcs, zeroes }: BlockSums): Uint8Array {
  const from = 4 * runs.length;
  const bytes = new Uint8Array(from + 4 * crcs.length + bitBytes(crcs.length));
  const view = new DataView(bytes.buffer);
  putRuns(view, runs);
  for (let i = 0; i < crcs.length; i++) view.setUint32(from + 4 * i, crcs[i]!);
  putBits(bytes, from + 4 * crcs.length, zeroes);
  return bytes;
}

/**
 * Encodes the head of a DIFFERS frame. `differs` is 1 for each block that differs, and `digest`
 * covers the other blocks.
 */
export function encodeDiffers(differs: Uint8Array, digest: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(bitBytes(differs.length) + DIGEST_BYTES);
  putBits(bytes, 0, differs);
  bytes.set(digest, bitBytes(differs.length));
  return bytes;
}

/**
 * Decodes the head of a RESYNC frame with the given offset and length. Returns null if it is
 * malformed.
 */
export function decodeRuns(head: Uint8Array, offset: number, length: number): Runs | null {
  return takeRuns(head, head.length, offset, length / BLOCK);
}

/**
 * Decodes the head of a SUMS frame with the given offset and length. Returns null if it is
 * malformed.
 */
export function decodeSums(
  head: Uint8Array,
  offset: number,
  length: number,
): { readonly runs: Runs; readonly sums: BlockSums } | null {
  const blocks = length / BLOCK;
  const from = head.length - 4 * blocks - bitBytes(blocks);
  const runs = takeRuns(head, from, offset, blocks);
  if (runs === null) return null;
  const view = new DataView(head.buffer, head.byteOffset, head.length);
  const crcs = new Uint32Array(blocks);
  for (let i = 0; i < blocks; i++) crcs[i] = view.getUint32(from + 4 * i);
  return { runs, sums: { crcs, zeroes: takeBits(head, from + 4 * blocks, blocks) } };
}

/**
 * Decodes the head of a DIFFERS frame that covers `blocks` blocks. Returns null if it is malformed.
 */
export function decodeDiffers(
  head: Uint8Array,
  blocks: number,
): { readonly differs: Uint8Array; readonly digest: Uint8Array } | null {
  const bits = bitBytes(blocks);
  if (head.length !== bits + DIGEST_BYTES) return null;
  return { differs: takeBits(head, 0, blocks), digest: head.subarray(bits) };
}

function putRuns(view: DataView, runs: Runs): void {
  const base = runs[0]!;
  for (let i = 0; i < runs.length; i += 2) {
    view.setUint32(4 * i, runs[i]! - base);
    view.setUint32(4 * i + 4, runs[i + 1]!);
  }
}

function takeRuns(head: Uint8Array, bytes: number, offset: number, blocks: number): Runs | null {
  if (
    !Number.isInteger(blocks) || offset % BLOCK !== 0 || bytes <= 0 || bytes % RUN_BYTES !== 0
  ) {
    return null;
  }
  const view = new DataView(head.buffer, head.byteOffset, bytes);
  const base = offset / BLOCK;
  const runs: number[] = [];
  let end = 0;
  let left = blocks;
  for (let at = 0; at < bytes; at += RUN_BYTES) {
    const first = view.getUint32(at);
    const count = view.getUint32(at + 4);
    if (first < end || count === 0 || count > left || (at === 0 && first !== 0)) return null;
    runs.push(base + first, count);
    end = first + count;
    left -= count;
  }
  return left === 0 ? runs : null;
}

function putBits(bytes: Uint8Array, at: number, flags: Uint8Array): void {
  for (let i = 0; i < flags.length; i++) {
    if (flags[i] !== 0) bytes[at + (i >> 3)]! |= 1 << (i & 7);
  }
}

function takeBits(bytes: Uint8Array, at: number, blocks: number): Uint8Array {
  const flags = new Uint8Array(blocks);
  for (let i = 0; i < blocks; i++) flags[i] = (bytes[at + (i >> 3)]! >> (i & 7)) & 1;
  return flags;
}
