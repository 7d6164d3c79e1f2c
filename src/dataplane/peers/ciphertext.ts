/** The received bytes of an encrypted link that have not been decrypted yet. */
import { type Opener, RECORD_OVERHEAD } from "../../wire/link_encryption.ts";
import type { Views } from "../../wire/views.ts";

/** The size of the buffer. */
export const CIPHERTEXT_BYTES = 256 * 1024;

export class Ciphertext {
  readonly #opener: Opener;
  readonly #slab: Uint8Array;
  readonly #base: number;
  /** `[#at, #end)` is the part of the slab that has not been decrypted. */
  #at: number;
  #end: number;

  /** The buffer begins at the offset `base` of the slab. `first` arrived with the handshake. */
  constructor(opener: Opener, slab: Uint8Array, base: number, first: Uint8Array) {
    this.#opener = opener;
    this.#slab = slab;
    this.#base = base;
    this.#at = base;
    this.#end = base + first.length;
    slab.set(first, base);
  }

  /** The slab offset at which further bytes are received. */
  get end(): number {
    return this.#end;
  }

  /** The number of bytes that fit behind {@linkcode end}. */
  get room(): number {
    return this.#base + CIPHERTEXT_BYTES - this.#end;
  }

  received(length: number): void {
    this.#end += length;
  }

  /**
   * Decrypts the next record to the offset `to`, and returns the length of its plaintext. Returns null
   * if the record is incomplete, and -1 if it is not authentic.
   */
  decryptNext(views: Views, to: number): number | null {
    const rest = this.#slab.subarray(this.#at, this.#end);
    const size = this.#opener.sizeOf(rest);
    if (size === 0) return null;
    const length = size - RECORD_OVERHEAD;
    if (size < 0 || !this.#opener.open(rest.subarray(0, size), views.at(to, length))) return -1;
    this.#at += size;
    return length;
  }

  /** Moves the remaining bytes to the start of the buffer. No receive may be in progress. */
  compact(): void {
    this.#slab.copyWithin(this.#base, this.#at, this.#end);
    this.#end -= this.#at - this.#base;
    this.#at = this.#base;
  }
}
