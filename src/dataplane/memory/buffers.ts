/** Payload memory: a buddy allocator with reference counts over one slab. */
import { Slab } from "../../os/memory.ts";
import { Views } from "../../wire/views.ts";

/** The size of the smallest buffer. One page also satisfies the alignment of O_DIRECT. */
export const PIECE_BYTES = 4096;

const NONE = -1;
/** Marks a page that is not the first page of a buffer. */
const INNER = -1;

/**
 * A buddy allocator (Knuth, The Art of Computer Programming, volume 1, section 2.5). A buffer of
 * order n has 2^n pages of 4 KiB, and is aligned to its size. Its handle is the number of its first
 * page. Requests, disk operations and sends each hold a reference, and the buffer is freed with the
 * last one. No JavaScript objects are allocated per buffer.
 */
export class BufferPool {
  readonly slab: Slab;
  /** Provides views of ranges of the slab. */
  readonly views: Views;
  /** The size of the slab in bytes. */
  readonly capacity: number;
  /** Called when memory has become free, so that waiting callers can retry. */
  onFree: () => void = () => {};

  readonly #top: number;
  /** The maximum number of bytes in use, not counting buffers that were written off. */
  readonly #limit: number;
  /** For each page, the order of the buffer that begins there, or INNER. */
  readonly #order: Int8Array;
  /** For each page, the reference count of the buffer that begins there. 0 means free. */
  readonly #references: Int32Array;
  /** Doubly linked free lists, one for each order. */
  readonly #next: Int32Array;
  readonly #previous: Int32Array;
  readonly #heads: Int32Array;
  #used = 0;
  /** The buffers that were written off, because a hung disk may never return them. */
  readonly #writtenOff = new Set<number>();

  /**
   * @param capacity the size of the slab, a multiple of `largest`
   * @param largest the size of the largest buffer, 4096 times a power of two
   * @param limit the maximum number of bytes in use. The rest replaces written-off buffers.
   */
  constructor(capacity: number, largest: number, limit = capacity) {
    this.#limit = limit;
    this.#top = orderOf(largest);
    if (PIECE_BYTES << this.#top !== largest || capacity % largest !== 0 || capacity < largest) {
      throw new RangeError(`a pool of ${capacity} bytes in pieces of up to ${largest}`);
    }
    const pages = capacity / PIECE_BYTES;
    this.capacity = capacity;
    this.slab = Slab.allocate(capacity);
    this.views = new Views(this.slab.bytes);
    this.#order = new Int8Array(pages).fill(INNER);
    this.#references = new Int32Array(pages);
    // The free-list links are not initialized, so that their untouched pages take no memory. Each
    // link is written before it is read.
    this.#next = new Int32Array(pages);
    this.#previous = new Int32Array(pages);
    this.#heads = new Int32Array(this.#top + 1).fill(NONE);
    // Push the highest pages first, so that low addresses are allocated first and the rest stays
    // untouched.
    for (let page = pages - (1 << this.#top); page >= 0; page -= 1 << this.#top) {
      this.#push(page, this.#top);
    }
  }

  /** The bytes in use, not counting buffers that were written off. */
  get used(): number {
    return this.#used;
  }

  /**
   * Writes off a buffer that may never be released, so that it no longer counts towards the limit.
   */
  writeOff(handle: number): void {
    this.#check(handle);
    if (this.#writtenOff.has(handle)) return;
    this.#writtenOff.add(handle);
    this.#used -= this.size(handle);
    this.onFree();
  }

  /**
   * Allocates a buffer of at least `length` bytes with one reference. Returns -1 if none is free.
   */
  acquire(length: number): number {
    const order = orderOf(length);
    if (order > this.#top) {
      throw new RangeError(`a buffer of ${length} bytes, above ${PIECE_BYTES << this.#top}`);
    }
    if (this.#used + (PIECE_BYTES << order) > this.#limit) return NONE;
    let found = order;
    while (found <= this.#top && this.#heads[found] === NONE) found++;
    if (found > this.#top) return NONE;
    const page = this.#heads[found]!;
    this.#unlink(page, found);
    while (found > order) {
      found--;
      this.#push(page + (1 << found), found);
    }
    this.#order[page] = order;
    this.#references[page] = 1;
    this.#used += PIECE_BYTES << order;
    return page;
  }

  /** Adds a reference to a buffer. */
  retain(handle: number): void {
    this.#check(handle);
    this.#references[handle]!++;
  }

  /** Drops a reference, and frees the buffer if it was the last one. */
  release(handle: number): void {
    this.#check(handle);
    const holders = --this.#references[handle]!;
    if (holders > 0) return;
    let page = handle;
    let order = this.#order[handle]!;
    if (this.#writtenOff.size === 0 || !this.#writtenOff.delete(handle)) {
      this.#used -= PIECE_BYTES << order;
    }
    while (order < this.#top) {
      const buddy = page ^ (1 << order);
      if (this.#references[buddy] !== 0 || this.#order[buddy] !== order) break;
      this.#unlink(buddy, order);
      this.#order[Math.max(page, buddy)] = INNER;
      page = Math.min(page, buddy);
      order++;
    }
    this.#push(page, order);
    this.onFree();
  }

  /** The byte offset of a buffer in the slab. */
  offset(handle: number): number {
    this.#check(handle);
    return handle * PIECE_BYTES;
  }

  /** The size of a buffer in bytes. */
  size(handle: number): number {
    this.#check(handle);
    return PIECE_BYTES << this.#order[handle]!;
  }

  /** Copies bytes from one buffer to another. */
  copy(from: number, fromOffset: number, to: number, toOffset: number, length: number): void {
    const at = this.offset(from) + fromOffset;
    this.slab.bytes.copyWithin(this.offset(to) + toOffset, at, at + length);
  }

  /** The reference count of a buffer. */
  holders(handle: number): number {
    return this.#references[handle] ?? 0;
  }

  /** Frees the slab. The kernel must no longer be using any buffer. */
  free(): void {
    this.slab.free();
  }

  #check(handle: number): void {
    if (!(this.#references[handle]! > 0)) throw new Error(`buffer ${handle} is not in use`);
  }

  #push(page: number, order: number): void {
    const head = this.#heads[order]!;
    this.#order[page] = order;
    this.#next[page] = head;
    this.#previous[page] = NONE;
    if (head !== NONE) this.#previous[head] = page;
    this.#heads[order] = page;
  }

  #unlink(page: number, order: number): void {
    const next = this.#next[page]!;
    const previous = this.#previous[page]!;
    if (next !== NONE) this.#previous[next] = previous;
    if (previous !== NONE) this.#next[previous] = next;
    else this.#heads[order] = next;
  }
}

/** The size of the buffer that is allocated for `length` bytes. */
export function pieceSize(length: number): number {
  return PIECE_BYTES << orderOf(length);
}

/** The smallest order whose buffers hold `length` bytes. */
function orderOf(length: number): number {
  if (!(length >= 0)) throw new RangeError(`a buffer of ${length} bytes`);
  const pages = Math.ceil(length / PIECE_BYTES);
  return pages <= 1 ? 0 : 32 - Math.clz32(pages - 1);
}
