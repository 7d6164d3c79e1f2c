/**
 * Makes a backup usable as a disk without restoring it. This file fetches its ranges on demand, and
 * `nbd_server.ts` exports the result.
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
import { assemble, BackupError, RANGE_BYTES } from "../patch.ts";
import type { Repository } from "../repository.ts";

const BLOCK = 4096;
/** The overlay has room for the largest journal of XFS, but does not grow with the volume. */
const LIMITS = { cachedRanges: 16, overlayBytes: 2 ** 32 };

/** A backup with its overlay. Requests are served in the order of their arrival. */
export class BackupView implements Image, Disposable {
  /** The size of the backup in bytes. */
  readonly size: number;
  /** Receives the reason for each failed request, which the kernel reports only as an I/O error. */
  onError: (why: string) => void = () => {};
  readonly #repository: Pick<Repository, "get">;
  readonly #manifest: Manifest;
  readonly #limits: typeof LIMITS;
  /** The ranges by their offsets. The least recently used one comes first. */
  readonly #cache = new Map<number, Uint8Array>();
  /** The slot in the overlay for each block that was written. */
  readonly #slots = new Map<number, number>();
  #overlay: Deno.FsFile | null = null;
  #last: Promise<unknown> = Promise.resolve();

  constructor(repository: Pick<Repository, "get">, manifest: Manifest, limits = LIMITS) {
    this.size = manifest.head.snapshot.size;
    this.#repository = repository;
    this.#manifest = manifest;
    this.#limits = limits;
  }

  [Symbol.dispose](): void {
    this.#overlay?.close();
  }

  async read(offset: number, length: number): Promise<Uint8Array> {
    const data = new Uint8Array(length);
    await this.#forEachBlock(offset, length, async (block, skip, at, count) => {
      data.set((await this.#block(block)).subarray(skip, skip + count), at);
    });
    return data;
  }

  write(offset: number, data: Uint8Array): Promise<void> {
    return this.#forEachBlock(offset, data.length, async (block, skip, at, count) => {
      const slot = this.#slots.get(block) ?? this.#slots.size;
      if (slot * BLOCK >= this.#limits.overlayBytes) {
        throw new BackupError(`an attached backup accepts only ${slot * BLOCK} bytes of changes`);
      }
      const content = new Uint8Array(BLOCK);
      if (count < BLOCK) content.set(await this.#block(block));
      content.set(data.subarray(at, at + count), skip);
      writeAt(this.#overlay ??= openNameless(), slot * BLOCK, content);
      this.#slots.set(block, slot);
    });
  }

  /** `count` bytes at `skip` within the block correspond to those at `at` within the request. */
  #forEachBlock(
    offset: number,
    length: number,
    work: (block: number, skip: number, at: number, count: number) => Promise<void>,
  ): Promise<void> {
    const done = this.#last.then(async () => {
      for (let at = 0, count; at < length; at += count) {
        const skip = (offset + at) % BLOCK;
        count = Math.min(BLOCK - skip, length - at);
        await work((offset + at - skip) / BLOCK, skip, at, count);
      }
    });
    this.#last = done.catch((error) => this.onError(error.message));
    return done;
  }

  async #block(block: number): Promise<Uint8Array> {
    const slot = this.#slots.get(block);
    if (slot !== undefined) return readFrom(this.#overlay!, slot * BLOCK, BLOCK);
    if (touches(this.#manifest.head.lost, block * BLOCK, BLOCK)) {
      const bytes = spanText({ offset: block * BLOCK, length: BLOCK });
      throw new BackupError(`bytes ${bytes} were unreadable when the backup was made`);
    }
    const within = block * BLOCK % RANGE_BYTES;
    return (await this.#range(block * BLOCK - within)).subarray(within, within + BLOCK);
  }

  async #range(start: number): Promise<Uint8Array> {
    const cache = this.#cache;
    let range = cache.get(start);
    if (range === undefined) {
      const patches = this.#manifest.get(start).map(({ sum, bytes }) =>
        this.#repository.get(sum, bytes)
      );
      range = assemble(RANGE_BYTES, (await Promise.all(patches)).flat());
    }
    cache.delete(start);
    cache.set(start, range);
    if (cache.size > this.#limits.cachedRanges) cache.delete(cache.keys().next().value!);
    return range;
  }
}

/** The kernel frees the file however this process ends. /tmp is avoided, as it may be in memory. */
function openNameless(): Deno.FsFile {
  const path = Deno.makeTempFileSync({ dir: Deno.env.get("TMPDIR") || "/var/tmp" });
  try {
    return Deno.openSync(path, { read: true, write: true });
  } finally {
    Deno.removeSync(path);
  }
}
