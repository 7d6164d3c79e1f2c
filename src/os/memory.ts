/**
 * Memory that the kernel may write to while JavaScript code is running.
 *
 * The garbage collector may move or free a V8 typed array, so such an array must not hold data that
 * the kernel uses beyond one system call. A {@link Slab} is an anonymous mapping at a fixed
 * address. It is page-aligned, as `O_DIRECT` requires, and JavaScript accesses it as an ordinary
 * `Uint8Array` and `DataView`.
 *
 * @module
 */
import { libc, PAGE_SIZE, throwErrno } from "./libc.ts";

const PROT_READ = 1;
const PROT_WRITE = 2;
const MAP_SHARED = 1;
const MAP_PRIVATE = 2;
const MAP_ANONYMOUS = 0x20;
const MAP_NORESERVE = 0x4000;
const MAP_POPULATE = 0x8000;

/** The maximum number of bytes that Linux transfers in one read or write (MAX_RW_COUNT). */
export const MAX_IO_LENGTH = 0x7ffff000;

/** A mapped region: its address as a number (user addresses stay below 2^53) and its bytes. */
export interface Mapping {
  readonly address: number;
  readonly buffer: ArrayBuffer;
}

function map(length: number, flags: number, fd: number, offset: number, what: string): Mapping {
  const pointer = libc.mmap(null, length, PROT_READ | PROT_WRITE, flags, fd, offset);
  const address = Number(Deno.UnsafePointer.value(pointer));
  // MAP_FAILED is (void *)-1, which reads back as 2^64 - 1.
  if (pointer === null || address > Number.MAX_SAFE_INTEGER) throwErrno("mmap", what);
  return { address, buffer: Deno.UnsafePointerView.getArrayBuffer(pointer, length) };
}

/**
 * Maps `length` bytes of the file `fd` at `offset`. The memory is shared with the kernel, and its
 * pages are faulted in immediately.
 */
export function mapShared(fd: number, offset: number, length: number, what: string): Mapping {
  return map(length, MAP_SHARED | MAP_POPULATE, fd, offset, what);
}

/** Unmaps a region. Its views must not be used afterwards. */
export function unmap(address: number, length: number): void {
  if (libc.munmap(address, length) < 0) throwErrno("munmap", `0x${address.toString(16)}`);
}

/** A page-aligned memory area at a fixed address. */
export class Slab {
  readonly bytes: Uint8Array<ArrayBuffer>;
  readonly view: DataView<ArrayBuffer>;
  readonly address: number;
  /** Size in bytes, a whole number of pages. */
  readonly length: number;
  #freed = false;

  private constructor(mapping: Mapping, length: number) {
    this.address = mapping.address;
    this.length = length;
    this.bytes = new Uint8Array(mapping.buffer);
    this.view = new DataView(mapping.buffer);
  }

  /**
   * Map at least `length` bytes of zeroes, rounded up to whole pages; pages cost memory when first
   * touched. Throws an OsError when the kernel refuses.
   */
  static allocate(length: number): Slab {
    if (!Number.isSafeInteger(length) || length < 1) {
      throw new RangeError(`Slab.allocate: length ${length} is not a positive whole number`);
    }
    const rounded = Math.ceil(length / PAGE_SIZE) * PAGE_SIZE;
    // Use MAP_NORESERVE, because the kernel would otherwise refuse a slab that exceeds its memory,
    // although most of a large slab is never touched.
    const flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE;
    const mapping = map(rounded, flags, -1, 0, `${rounded} bytes`);
    return new Slab(mapping, rounded);
  }

  /**
   * Returns the address of a range after checking its bounds, because the kernel would silently
   * write past the end.
   */
  at(offset: number, length: number): number {
    if (!(offset >= 0 && length >= 0 && offset + length <= this.length) || this.#freed) {
      throw new RangeError(
        `Slab: ${length} bytes at ${offset} ${
          this.#freed ? "were already freed" : `are outside its ${this.length} bytes`
        }`,
      );
    }
    return this.address + offset;
  }

  /**
   * Unmaps the slab, which no pending operation may still use. Accessing `bytes` or `view`
   * afterwards causes a segmentation fault. A second call does nothing.
   */
  free(): void {
    if (this.#freed) return;
    this.#freed = true;
    unmap(this.address, this.length);
  }
}
