/**
 * The writes to one volume. They are numbered from 1, and each is repeated until it is acknowledged.
 * Every correct image of the volume is therefore determined, byte for byte, by its newest write.
 */
import { Buffer } from "node:buffer";
import { content } from "../e2e/ledger.ts";

/** The size of a write. */
export const BLOCK = 4096;
/** The writes take turns among this many blocks, which are spread over 4 MiB. */
export const SLOTS = 256;

/** Returns the position of a write in the volume. */
export function offsetOf(write: number): number {
  return write * 37 % SLOTS * 4 * BLOCK;
}

/** Returns the data of a write. Before the first write, the volume holds zeroes. */
export function dataOf(write: number): Uint8Array {
  return write < 1 ? new Uint8Array(BLOCK) : content(offsetOf(write) / BLOCK, write);
}

/** Returns the number of the write that a block holds. */
export function writeAt(bytes: Uint8Array, offset = 0): number {
  return new DataView(bytes.buffer, bytes.byteOffset).getUint32(offset + 4);
}

/** Returns the content of a volume after a write. */
export function imageAfter(newest: number, size = SLOTS * 4 * BLOCK): Uint8Array {
  const image = new Uint8Array(size);
  for (let write = Math.max(1, newest - SLOTS + 1); write <= newest; write++) {
    image.set(dataOf(write), offsetOf(write));
  }
  return image;
}

/** Returns the number of the newest write in an image. */
export function newestIn(image: Uint8Array): number {
  return Math.max(...Array.from({ length: SLOTS }, (_, slot) => writeAt(image, offsetOf(slot))));
}

/** Explains why an image is not the volume's content after a write from `least` to `most`. */
export function flawOf(image: Uint8Array, least: number, most: number): string | undefined {
  const newest = newestIn(image);
  if (newest < least || newest > most) {
    return `its newest write is ${newest}, but must be from ${least} to ${most}`;
  }
  const expected = imageAfter(newest, image.length);
  if (Buffer.compare(image, expected) === 0) return undefined;
  const wrong = image.findIndex((byte, index) => byte !== expected[index]);
  const block = wrong - wrong % BLOCK;
  return `byte ${wrong} is wrong after write ${newest}: its block has write ` +
    `${writeAt(image, block)}, and must have write ${writeAt(expected, block)}`;
}
