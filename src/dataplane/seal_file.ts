/**
 * Keeps the checksums of sealed extents in the state directory. The record of extent n begins at byte
 * 256 × n. The file is never flushed, because a record counts only if it matches its stamp.
 */
import { existsSync, statfsSync } from "node:fs";
import { statePath } from "../base/state_entries.ts";
import { openDisk } from "../os/disk/files.ts";
import { closeQuietly } from "../os/libc.ts";
import { Slab } from "../os/memory.ts";
import { EXTENT_CHUNKS } from "../volume/disk/seals.ts";
import type { SealStore } from "../volume/integrity_types.ts";
import type { PlaneParts } from "./snapshots/store_io.ts";

const RECORD_BYTES = 4 * EXTENT_CHUNKS;
/** The file does not grow into this reserve, because the node needs the directory to vote. */
const RESERVE_BYTES = 32 << 20;
/** The free space is checked once for this much growth. */
const GROWTH_BYTES = 64 << 10;
/** All requests fail while one has been outstanding for this many calls of `tick`. */
const PATIENCE_TICKS = 3;

interface Request {
  readonly extent: number;
  /** Null for a read. */
  readonly sums: Uint32Array | null;
  readonly done: (sums: Uint32Array | null) => void;
}

/** Performs one request at a time, so that a hung file system occupies only one kernel thread. */
export class SealFile implements SealStore {
  readonly isNew: boolean;
  readonly #plane: PlaneParts;
  readonly #directory: string;
  readonly #path: string;
  readonly #slab = Slab.allocate(4096);
  readonly #queue: Request[] = [];
  #fd = -1;
  #allowedBytes = 0;
  #busyTicks: number | null = null;
  #isClosed = false;
  #lastSaved = Infinity;

  constructor(plane: PlaneParts, directory: string, volume: string) {
    this.#plane = plane;
    this.#directory = directory;
    this.#path = statePath(directory, `checksums-${volume}`);
    try {
      this.#allowedBytes = Deno.statSync(this.#path).size;
      this.#fd = openDisk(this.#path);
    } catch {
      // The first scrub creates the file.
    }
    this.isNew = this.#fd < 0 || this.#allowedBytes === 0;
  }

  load(extent: number, done: Request["done"]): void {
    this.#queue.push({ extent, sums: null, done });
    this.#startNext();
  }

  save(...[extent, sums, failed, replaces]: Parameters<SealStore["save"]>): void {
    // The extents of one scrub mostly ascend, so the file is rarely looked up.
    if (extent <= this.#lastSaved && this.#busyTicks === null) this.#closeIfDeleted();
    this.#lastSaved = extent;
    if (!this.#makeRoom((extent + 1) * RECORD_BYTES)) return failed();
    this.#queue.push({ extent, sums: null, done: (old) => old !== null && replaces(old) });
    this.#queue.push({ extent, sums, done: (stored) => stored === null && failed() });
    this.#startNext();
  }

  /** Must be called about once a second. */
  tick(): void {
    if (this.#busyTicks === null || ++this.#busyTicks < PATIENCE_TICKS) return;
    for (const { done } of this.#queue.splice(0)) done(null);
  }

  /** The memory of an outstanding request is never freed, because the kernel may write to it. */
  close(): void {
    this.#isClosed = true;
    if (this.#fd >= 0) closeQuietly(this.#fd);
    if (this.#busyTicks === null) this.#slab.free();
  }

  /** Records that are written to a deleted file would be lost at the next restart. */
  #closeIfDeleted(): void {
    if (this.#fd < 0 || existsSync(this.#path)) return;
    closeQuietly(this.#fd);
    this.#fd = -1;
  }

  #makeRoom(bytes: number): boolean {
    if (bytes <= this.#allowedBytes && this.#fd >= 0) return true;
    try {
      const { bavail, bsize } = statfsSync(this.#directory);
      if (bavail * bsize < RESERVE_BYTES) return false;
      if (this.#fd < 0) {
        Deno.openSync(this.#path, { create: true, write: true, mode: 0o600 }).close();
        this.#fd = openDisk(this.#path);
      }
      this.#allowedBytes = bytes + GROWTH_BYTES;
      return true;
    } catch {
      // The extent stays unsealed, which the status shows.
      return false;
    }
  }

  #startNext(): void {
    const [request] = this.#queue;
    if (request === undefined || this.#busyTicks !== null || this.#isClosed) return;
    const [{ engine, operations }, slab] = [this.#plane, this.#slab];
    const record = new Uint32Array(slab.bytes.buffer, slab.bytes.byteOffset, EXTENT_CHUNKS);
    const completed = (_what: number, result: number) => {
      this.#busyTicks = null;
      const sums = result === RECORD_BYTES ? record.slice() : null;
      if (this.#queue[0] === request) this.#queue.shift()!.done(sums);
      this.#startNext();
    };
    const [tag, position] = [operations.begin({ completed }, 0), request.extent * RECORD_BYTES];
    this.#busyTicks = 0;
    if (request.sums === null) return engine.read(this.#fd, slab, 0, RECORD_BYTES, position, tag);
    record.set(request.sums);
    engine.write(this.#fd, slab, 0, RECORD_BYTES, position, false, tag);
  }
}
