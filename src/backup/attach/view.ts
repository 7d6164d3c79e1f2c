/**
 * Makes a backup usable as a disk without restoring it. `range_cache.ts` fetches its ranges on demand,
 * and `nbd_server.ts` exports the result.
 *
 * Writes go to a temporary overlay, so that a file system can replay its journal. They never reach
 * the repository.
 *
 * @module
 */
import { writeAt } from "../../os/disk/durable_file.ts";
import { type Image, readFrom } from "../image.ts";
import { spanText, touches } from "../lost.ts";
import type { Manifest } from "../manifest.ts";
import { BackupError } from "../patch.ts";
import type { Repository } from "../repository.ts";
import { RangeCache } from "./range_cache.ts";
import { openScratchFile } from "./scratch_file.ts";

const BLOCK = 4096;
/** The overlay has room for the largest journal of XFS. No limit grows with the volume. */
export const LIMITS = { rangesInMemory: 16, rangesInFile: 512, overlayBytes: 2 ** 32 };

/** The data underneath a view. */
interface Base {
  readonly size: number;
  /** Fills `target`. Calls never overlap. */
  read(offset: number, target: Uint8Array): Promise<unknown>;
}

/** A backup or a snapshot with its overlay. Requests are served in the order of their arrival. */
export class WritableView implements Image, Disposable {
  /** The size in bytes. */
  readonly size: number;
  /** Receives the reason for each failed request, which the kernel reports only as an I/O error. */
  onError: (why: string) => void = () => {};
  readonly #base: Base;
  readonly #overlayBytes: number;
  /** The slot in the overlay for each block that was written. */
  readonly #slots = new Map<number, number>();
  #overlay: Deno.FsFile | null = null;
  #last: Promise<unknown> = Promise.resolve();

  constructor(base: Base, overlayBytes: number) {
    this.size = base.size;
    this.#base = base;
    this.#overlayBytes = overlayBytes;
  }

  [Symbol.dispose](): void {
    this.#overlay?.close();
  }

  async read(offset: number, length: number): Promise<Uint8Array> {
    const data = new Uint8Array(length);
    await this.readInto(offset, data);
    return data;
  }

  /** Fills all of `target`. */
  readInto(offset: number, target: Uint8Array): Promise<void> {
    return this.#inOrder(() => this.#read(offset, target));
  }

  write(offset: number, data: Uint8Array): Promise<void> {
    return this.#inOrder(async () => {
      for (let at = 0, count; at < data.length; at += count) {
        const skip = (offset + at) % BLOCK;
        const start = offset + at - skip;
        count = Math.min(BLOCK - skip, data.length - at);
        let content = data.subarray(at, at + count);
        if (count < BLOCK) {
          content = new Uint8Array(Math.min(BLOCK, this.size - start));
          await this.#read(start, content);
          content.set(data.subarray(at, at + count), skip);
        }
        this.#store(start / BLOCK, content);
      }
    });
  }

  #inOrder(work: () => Promise<void>): Promise<void> {
    const done = this.#last.then(work);
    this.#last = done.catch((error) => this.onError(error.message));
    return done;
  }

  #store(block: number, content: Uint8Array): void {
    const slot = this.#slots.get(block) ?? this.#slots.size;
    if (slot * BLOCK >= this.#overlayBytes) {
      throw new BackupError(`the temporary copy accepts only ${slot * BLOCK} bytes of changes`);
    }
    writeAt(this.#overlay ??= openScratchFile(), slot * BLOCK, content);
    this.#slots.set(block, slot);
  }

  /** Consecutive blocks that were never written take one request to the base. */
  async #read(offset: number, target: Uint8Array): Promise<void> {
    const end = offset + target.length;
    for (let from = offset, to; from < end; from = to) {
      const skip = from % BLOCK;
      const slot = this.#slots.get((from - skip) / BLOCK);
      to = from - skip + BLOCK;
      while (slot === undefined && to < end && !this.#slots.has(to / BLOCK)) to += BLOCK;
      const part = target.subarray(from - offset, to - offset);
      if (slot === undefined) await this.#base.read(from, part);
      else part.set(readFrom(this.#overlay!, slot * BLOCK + skip, part.length));
    }
  }
}

/** The view of a backup. */
export class BackupView extends WritableView {
  readonly #cache: RangeCache;

  constructor(repository: Pick<Repository, "get">, manifest: Manifest, limits = LIMITS) {
    const { snapshot: { size }, lost = [] } = manifest.head;
    const cache = new RangeCache(async (start) => {
      const patches = manifest.get(start).map(({ sum, bytes }) => repository.get(sum, bytes));
      return (await Promise.all(patches)).flat();
    }, limits);
    const read = (offset: number, target: Uint8Array) => {
      const span = lost.find((each) => touches([each], offset, target.length));
      if (span === undefined) return cache.read(offset, target);
      throw new BackupError(`bytes ${spanText(span)} were unreadable when the backup was made`);
    };
    super({ size, read }, limits.overlayBytes);
    this.#cache = cache;
  }

  override [Symbol.dispose](): void {
    super[Symbol.dispose]();
    this.#cache[Symbol.dispose]();
  }
}
