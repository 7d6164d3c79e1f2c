/**
 * Caches typed-array views of one memory area. Requests reuse the same few ranges, and creating a
 * view costs more than most operations on it, even without garbage collection.
 */

/** The number of cached views. It must be a power of two. */
const CACHE_SIZE = 256;
/** 2^32 divided by the golden ratio (Knuth, The Art of Computer Programming, volume 3, section 6.4). */
const HASH_MULTIPLIER = 0x9e3779b1;

/** A cache of typed-array views into one memory area. */
export class Views {
  readonly bytes: Uint8Array;
  readonly #kept: Uint8Array[];

  /** The memory of `bytes` must not be moved or detached afterwards. */
  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
    this.#kept = new Array(CACHE_SIZE).fill(bytes);
  }

  /** Returns a view of `length` bytes at offset `from`, like `subarray`. */
  at(from: number, length: number): Uint8Array {
    const place = Math.imul(from + length, HASH_MULTIPLIER) >>> 24;
    const kept = this.#kept[place]!;
    if (kept.length === length && kept.byteOffset === this.bytes.byteOffset + from) return kept;
    const view = this.bytes.subarray(from, from + length);
    this.#kept[place] = view;
    return view;
  }
}
