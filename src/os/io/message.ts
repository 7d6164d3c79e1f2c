/**
 * A `struct msghdr` with two buffers, for synchronous calls. recvmsg(2) uses the whole structure,
 * and preadv2(2) and pwritev2(2) use only its buffer list.
 *
 * @module
 */
import { Slab } from "../memory.ts";

const TWO_32 = 4294967296;
/** The byte offset of the `struct iovec` array. */
const PIECES = 64;
/** The number of 32-bit words in a `struct iovec`. */
const PIECE_WORDS = 4;

/** Sets element `index` of the `struct iovec` array that starts at word `first`. */
export function setPiece(
  words: Uint32Array,
  first: number,
  index: number,
  address: number,
  length: number,
): void {
  const at = first + index * PIECE_WORDS;
  // The store truncates to 32 bits. An explicit `%` would call fmod(3).
  words[at] = address;
  words[at + 1] = address / TWO_32;
  words[at + 2] = length;
  words[at + 3] = 0;
}

/** A reusable `struct msghdr` with two buffers. */
export class Message {
  /** The address of the `struct msghdr`. */
  readonly address: number;
  /** The address of the `struct iovec` array. */
  readonly pieces: number;
  readonly #slab = Slab.allocate(PIECES + 2 * PIECE_WORDS * 4);
  readonly #words = new Uint32Array(this.#slab.bytes.buffer);

  constructor() {
    this.address = this.#slab.address;
    this.pieces = this.address + PIECES;
    this.#words[4] = this.pieces;
    this.#words[5] = this.pieces / TWO_32;
    this.#words[6] = 2;
  }

  /** Sets the first or the second buffer. */
  set(index: 0 | 1, address: number, length: number): void {
    setPiece(this.#words, PIECES / 4, index, address, length);
  }

  free(): void {
    this.#slab.free();
  }
}
