/**
 * Keeps the ranges of a backup that were fetched, because a range can be decoded only as a whole.
 *
 * A few ranges stay in memory, which suffices for a large file. The small files of one directory may
 * lie in many more ranges, and each file would then cost a fetch of megabytes. Ranges that are fetched
 * repeatedly are therefore copied to a temporary file.
 */
import { Buffer } from "node:buffer";
import { createCipheriv, randomBytes } from "node:crypto";
import { writeAt } from "../../os/disk/durable_file.ts";
import { readFrom } from "../image.ts";
import { assemble, type Extent, free, RANGE_BYTES } from "../patch.ts";
import { openScratchFile, scratchSpace } from "./scratch_file.ts";

/** A range goes to the file once its fetches have returned this much, so one pass writes nothing. */
const WORTH_COPYING_BYTES = 2 * RANGE_BYTES;
/** The file grows only while it is smaller than this share of the free space. */
const SPACE_SHARE = 1 / 4;
const CIPHER_BLOCK = 16;

/** The numbers of ranges that are kept. */
export interface CacheLimits {
  readonly rangesInMemory: number;
  readonly rangesInFile: number;
}

/** Reads a backup through the cache. Calls must not overlap. */
export class RangeCache implements Disposable {
  readonly #fetch: (start: number) => Promise<Extent[]>;
  readonly #limits: CacheLimits;
  /** The ranges by their offsets. In both maps, the least recently used one comes first. */
  readonly #inMemory = new Map<number, Uint8Array>();
  /** The position in the file for each range that was copied. */
  readonly #inFile = new Map<number, number>();
  readonly #fetchedBytes = new Map<number, number>();
  /** The file is encrypted, because the backup may be. The key ends with this process. */
  readonly #key = randomBytes(32);
  #file: Deno.FsFile | null = null;
  #hasFileFailed = false;

  /** `fetch` returns the extents that turn zeroes into the range at an offset, in new memory. */
  constructor(fetch: (start: number) => Promise<Extent[]>, limits: CacheLimits) {
    this.#fetch = fetch;
    this.#limits = limits;
  }

  [Symbol.dispose](): void {
    this.#file?.close();
    this.#file = null;
  }

  /** Fills `target` with the bytes from `offset` onwards. */
  async read(offset: number, target: Uint8Array): Promise<void> {
    for (let at = 0, count; at < target.length; at += count) {
      const skip = (offset + at) % RANGE_BYTES;
      const start = offset + at - skip;
      count = Math.min(RANGE_BYTES - skip, target.length - at);
      const part = use(this.#inMemory, start)?.subarray(skip, skip + count) ??
        this.#withFile(() => this.#readCopy(start, skip, count)) ??
        (await this.#load(start)).subarray(skip, skip + count);
      target.set(part, at);
    }
  }

  async #load(start: number): Promise<Uint8Array> {
    const extents = await this.#fetch(start);
    const before = this.#fetchedBytes.get(start) ?? 0;
    const fetched = extents.reduce((sum, { data }) => sum + data.length, before);
    const range = assemble(RANGE_BYTES, extents);
    if (fetched >= WORTH_COPYING_BYTES) this.#withFile(() => this.#copy(start, range));
    if (fetched > 0) this.#fetchedBytes.set(start, fetched % WORTH_COPYING_BYTES);
    this.#inMemory.set(start, range);
    if (this.#inMemory.size > this.#limits.rangesInMemory) free(evict(this.#inMemory)!);
    return range;
  }

  /** After any failure of the file, such as a full disk, the repository serves the reads. */
  #withFile<T>(work: () => T): T | undefined {
    try {
      return this.#hasFileFailed ? undefined : work();
    } catch {
      this.#hasFileFailed = true;
      this[Symbol.dispose]();
      return undefined;
    }
  }

  #copy(start: number, range: Uint8Array): void {
    const end = this.#inFile.size * RANGE_BYTES;
    const mayGrow = this.#inFile.size < this.#limits.rangesInFile &&
      end + RANGE_BYTES <= SPACE_SHARE * scratchSpace();
    const position = mayGrow ? end : evict(this.#inFile);
    if (position === undefined) return;
    this.#file ??= openScratchFile();
    const encrypted = this.#applyKey(start, range);
    writeAt(this.#file, position, encrypted);
    free(encrypted);
    this.#inFile.set(start, position);
  }

  #readCopy(start: number, skip: number, count: number): Uint8Array | undefined {
    const position = use(this.#inFile, start);
    if (position === undefined) return undefined;
    const extra = skip % CIPHER_BLOCK;
    const encrypted = readFrom(this.#file!, position + skip - extra, extra + count);
    return this.#applyKey(start + skip - extra, encrypted).subarray(extra);
  }

  /** Encrypts or decrypts. The offset in the backup is a safe counter, as its data never change. */
  #applyKey(offset: number, data: Uint8Array): Uint8Array {
    const counter = Buffer.alloc(CIPHER_BLOCK);
    counter.writeBigUInt64BE(BigInt(offset / CIPHER_BLOCK), 8);
    const cipher = createCipheriv("aes-256-ctr", this.#key, counter);
    const result = cipher.update(data);
    cipher.final();
    return result;
  }
}

/** Returns an entry, and makes it the most recently used one. */
function use<T>(entries: Map<number, T>, start: number): T | undefined {
  const value = entries.get(start);
  if (entries.delete(start)) entries.set(start, value!);
  return value;
}

/** Removes and returns the least recently used entry. */
function evict<T>(entries: Map<number, T>): T | undefined {
  const [oldest] = entries;
  if (oldest !== undefined) entries.delete(oldest[0]);
  return oldest?.[1];
}
