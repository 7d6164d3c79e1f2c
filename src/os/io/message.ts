/**
 * A `struct msghdr` with two buffers, for synchronous calls. recvmsg(2) uses the whole structure,
 * and preadv2(2) and pwritev2(2) use only its buffer list.
 *
 * @module
 */
import { Slab } from "../memory.ts";

const TWO_32 = 4294967296;
/** Byte offset of the pieces. */
const PIECES = 64;
/** 32-bit words of a `struct iovec`. */
const PIECE_WORDS = 4;

/** Write piece number `index` of the array of `struct iovec` that begins at this word. */
export function setPiece(
  words: Uint32Array,
  first: number,
  index: number,
  address: number,
  length: number,
): void {
  const at = first + index * PIECE_WORDS;
  // A store takes it modulo 2^32; `%` would be a call of fmod(3).
  words[at] = address;
  words[at + 1] = address / TWO_32;
  words[at + 2] = length;
  words[at + 3] = 0;
}

/** A `struct msghdr` with two pieces, made once and filled for each call. */
export class Message {
  /** Of the header. */
  readonly address: number;
  /** Of the first piece. */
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

  /** Names the memory of piece 0 or 1. */
  set(index: 0 | 1, address: number, length: number): void {
    setPiece(this.#words, PIECES / 4, index, address, length);
  }

  /** Gives the memory back. */
  free(): void {
    this.#slab.free();
  }
}
