/** Carries out the disk operations of a volume. */
import type { Engine } from "../os/io/engine.ts";
import { ERRNO } from "../os/errno.ts";
import { isCachedRange } from "../os/disk/files.ts";
import { Slab } from "../os/memory.ts";
import { RequestKind } from "../volume/types.ts";
import type { DurableSuperblocks } from "../disk/durable_superblocks.ts";
import type { SectorWatch } from "../disk/sector_watch.ts";
import { BufferPool } from "./memory/buffers.ts";
import type { IoStats } from "./memory/io_stats.ts";
import type { Completion, Operations } from "./memory/operations.ts";
import { SectorParts } from "./sector_parts.ts";

/** Zeroes that have to be written go in pieces of this size, bytes. */
const ZERO_BYTES = 1 << 20;
/** Memory for metadata on their way to the disk, bytes. */
const META_BYTES = 8 << 20;
const META_PIECE = 1 << 20;
/** Shorter answers are copied, and several of them leave together. */
const LEAST_LENT = 64 * 1024;

/** Where the parts of a replica are. */
export interface DiskPlaces {
  readonly dataFd: number;
  /** It goes through the page cache. */
  readonly buffered: boolean;
  /** Reads and writes take multiples of so many bytes; 1 through the page cache. */
  readonly alignment: number;
  readonly metaFd: number;
  /** Byte of `metaFd` at which the metadata begin. */
  readonly metaStart: number;
  /** See `Disk`. */
  readonly fastZero: boolean;
  readonly fastZeroAllocated: boolean;
  /** Zeroing takes multiples of so many bytes. */
  readonly zeroUnit: number;
  /** Is told of each write to the data before it is submitted. */
  readonly sectors?: SectorWatch;
  readonly superblocks?: DurableSuperblocks;
}

/** Tells the volume that an operation ended. `errno` is positive, 0 for success. */
export type Done = (tag: number, errno: number) => void;

interface PendingMeta {
  readonly tag: number;
  readonly offset: number;
  readonly bytes: Uint8Array;
}

/** One disk operation under way. Reused. */
class DiskOperation implements Completion {
  tag = 0;
  /** Result that counts as success. */
  expected = 0;
  kind: RequestKind = RequestKind.Read;
  /** See `DiskIo.answers`. */
  proves = false;
  /** When it began, milliseconds; Infinity while it is free. */
  since = Infinity;
  pool: BufferPool | null = null;
  buffer = -1;
  readonly #owner: DiskIo;

  constructor(owner: DiskIo) {
    this.#owner = owner;
  }

  completed(_what: number, result: number): void {
    if (this.buffer >= 0) this.pool!.release(this.buffer);
    this.buffer = -1;
    // A file that is cut short by somebody cannot be read; a disk that is full writes what fits.
    const short = this.kind === RequestKind.Write ? ERRNO.ENOSPC : ERRNO.EIO;
    const errno = result < 0 ? -result : result === this.expected ? 0 : short;
    this.#owner.finish(this, errno);
  }
}

/**
 * Reads and writes for the volume. Buffers are held while the kernel has them, whatever becomes of
 * the request. Ranges that the disk cannot discard or zero by itself are written with zeroes, so
 * that they read alike on every replica.
 */
export class DiskIo {
  readonly #engine: Engine;
  readonly #operations: Operations;
  readonly #pool: BufferPool;
  readonly #places: DiskPlaces;
  readonly #done: Done;
  readonly #stats: IoStats;
  readonly #made: DiskOperation[] = [];
  readonly #free: DiskOperation[] = [];
  readonly #meta = new BufferPool(META_BYTES, META_PIECE);
  readonly #waitingMeta: PendingMeta[] = [];
  readonly #zeroes = Slab.allocate(ZERO_BYTES);
  /** null: the disk takes any range. */
  readonly #parts: SectorParts | null;
  /** When each of the operations began that no {@linkcode DiskOperation} stands for. */
  readonly #others = new Set<{ readonly since: number }>();
  /**
   * How many operations have ended that show that the disk works. What goes through the page cache shows
   * nothing before it is flushed: a disk that hangs may serve clients from there for ever.
   */
  answers = 0;
  /** How many of the `answers` were reads. */
  readAnswers = 0;
  #canDiscard = true;
  #canZero = true;

  constructor(
    engine: Engine,
    operations: Operations,
    pool: BufferPool,
    places: DiskPlaces,
    stats: IoStats,
    done: Done,
  ) {
    this.#engine = engine;
    this.#operations = operations;
    this.#pool = pool;
    this.#places = places;
    this.#stats = stats;
    this.#done = done;
    const { dataFd, alignment } = places;
    this.#parts = alignment > 1 ? new SectorParts(engine, operations, dataFd, alignment) : null;
  }

  /** See `VolumeIo.read`. */
  read(tag: number, offset: number, length: number, buffer: number, bufferOffset: number): void {
    const operation = this.#begin(tag, RequestKind.Read, length, this.#pool, buffer);
    const at = this.#pool.offset(buffer) + bufferOffset;
    const { slab } = this.#pool;
    if (this.#parts !== null && !this.#parts.isWhole(offset, length, at)) {
      return this.#parts.read(offset, slab.bytes.subarray(at, at + length), operation);
    }
    const engineTag = this.#operations.begin(operation, 0);
    this.#engine.read(this.#places.dataFd, slab, at, length, offset, engineTag);
  }

  /** See `VolumeIo.write`. */
  write(
    tag: number,
    offset: number,
    length: number,
    buffer: number,
    bufferOffset: number,
    durable: boolean,
  ): void {
    const operation = this.#begin(tag, RequestKind.Write, length, this.#pool, buffer, durable);
    const at = this.#pool.offset(buffer) + bufferOffset;
    this.#places.sectors?.writing(offset, length, this.#pool.slab.bytes, at);
    this.#writeData(this.#pool.slab, at, length, offset, durable, operation);
  }

  /** See `VolumeIo.flush`. */
  flush(tag: number): void {
    const operation = this.#begin(tag, RequestKind.Flush, 0, null, -1, true);
    this.#engine.flush(this.#places.dataFd, this.#operations.begin(operation, 0));
  }

  /** See `VolumeIo.discard`. */
  discard(tag: number, offset: number, length: number): void {
    this.#clear(tag, offset, length, RequestKind.Trim);
  }

  /** See `VolumeIo.zero`. */
  zero(tag: number, offset: number, length: number, keepAllocated: boolean): void {
    this.#clear(tag, offset, length, keepAllocated ? RequestKind.ZeroAllocated : RequestKind.Zero);
  }

  /**
   * Is this range zeroed more quickly than zeroes are written? What the disk has refused once, and a
   * part of a sector, is not.
   */
  zeroesFast(offset: number, length: number, keepAllocated: boolean): boolean {
    const { fastZero, fastZeroAllocated, zeroUnit } = this.#places;
    return this.#canZero && (keepAllocated ? fastZeroAllocated : fastZero) &&
      offset % zeroUnit === 0 && length % zeroUnit === 0;
  }

  /** Whether a discard gives room back; else it would be written as zeroes. */
  get makesHoles(): boolean {
    return this.#canDiscard && this.#places.fastZero;
  }

  /** The file, if a range can be sent from its page cache, and that is worth it; otherwise -1. */
  lend(offset: number, length: number): number {
    // Pages count as cached while they are still being read, and sendfile(2) would wait for them.
    if (this.#engine.sharesThread) return -1;
    const { dataFd, buffered } = this.#places;
    return buffered && length >= LEAST_LENT && isCachedRange(dataFd, offset, length) ? dataFd : -1;
  }

  /** Since when the disk has owed its oldest answer, milliseconds; Infinity when it owes none. */
  get owesSince(): number {
    let since = Infinity;
    for (const one of this.#made) since = Math.min(since, one.since);
    for (const one of this.#others) since = Math.min(since, one.since);
    return since;
  }

  /** Whether an operation other than a read is pending. */
  get owesWrite(): boolean {
    return this.#others.size > 0 ||
      this.#made.some(({ since, kind }) => since < Infinity && kind !== RequestKind.Read);
  }

  /** The disk has failed: what it still has of the buffers may come back late, or never. */
  lose(): void {
    for (const { since, pool, buffer } of this.#made) {
      if (since < Infinity && pool === this.#pool && buffer >= 0) pool.lose(buffer);
    }
  }

  /** See `VolumeIo.writeMeta`. */
  writeMeta(tag: number, offset: number, bytes: Uint8Array): void {
    if (this.#waitingMeta.length > 0 || !this.#startMeta(tag, offset, bytes)) {
      this.#waitingMeta.push({ tag, offset, bytes: bytes.slice() });
    }
  }

  /** Gives the memory back; only when nothing is pending. */
  free(): void {
    this.#meta.free();
    this.#zeroes.free();
    this.#parts?.free();
  }

  /** Called by an operation that ended. */
  finish(operation: DiskOperation, errno: number): void {
    const { tag, pool } = operation;
    if (operation.proves) this.answers++;
    if (operation.proves && operation.kind === RequestKind.Read) this.readAnswers++;
    if (errno !== 0 && operation.kind !== RequestKind.Read) this.#places.sectors?.abandon();
    this.#free.push(operation);
    if (pool === this.#meta) this.#startWaitingMeta();
    else this.#stats.disk(operation.kind, operation.since);
    operation.since = Infinity;
    this.#done(tag, errno);
  }

  #begin(
    tag: number,
    kind: RequestKind,
    expected: number,
    pool: BufferPool | null,
    buffer: number,
    durable = false,
  ): DiskOperation {
    const operation = this.#free.pop() ?? this.#make();
    operation.tag = tag;
    operation.kind = kind;
    operation.since = this.#stats.now;
    operation.expected = expected;
    operation.proves = durable || !this.#places.buffered;
    operation.pool = pool;
    operation.buffer = buffer;
    if (pool === this.#pool) pool.retain(buffer);
    return operation;
  }

  #writeData(
    slab: Slab,
    at: number,
    length: number,
    offset: number,
    durable: boolean,
    owner: Completion,
  ): void {
    if (this.#parts !== null && !this.#parts.isWhole(offset, length, at)) {
      return this.#parts.write(offset, slab.bytes.subarray(at, at + length), durable, owner);
    }
    const engineTag = this.#operations.begin(owner, 0);
    this.#engine.write(this.#places.dataFd, slab, at, length, offset, durable, engineTag);
  }

  #beginOther(ended: (result: number) => void): Completion {
    const begun = { since: this.#stats.now };
    this.#others.add(begun);
    return {
      completed: (_what, result) => {
        this.#others.delete(begun);
        if (!this.#places.buffered) this.answers++;
        ended(result);
      },
    };
  }

  #make(): DiskOperation {
    const operation = new DiskOperation(this);
    this.#made.push(operation);
    return operation;
  }

  #startMeta(tag: number, offset: number, bytes: Uint8Array): boolean {
    const buffer = this.#meta.acquire(bytes.length);
    if (buffer < 0) return false;
    const at = this.#meta.offset(buffer);
    this.#meta.slab.bytes.set(bytes, at);
    const { metaFd, metaStart, superblocks } = this.#places;
    const operation = this.#begin(tag, RequestKind.Write, bytes.length, this.#meta, buffer, true);
    const place = metaStart + offset;
    const copy = this.#meta.slab.bytes.subarray(at, at + bytes.length);
    const engineTag = this.#operations.begin({
      completed(what, result) {
        if (result === copy.length) superblocks?.written(place, copy);
        operation.completed(what, result);
      },
    }, 0);
    this.#engine.write(metaFd, this.#meta.slab, at, bytes.length, place, true, engineTag);
    return true;
  }

  #startWaitingMeta(): void {
    while (this.#waitingMeta.length > 0) {
      const { tag, offset, bytes } = this.#waitingMeta[0]!;
      if (!this.#startMeta(tag, offset, bytes)) return;
      this.#waitingMeta.shift();
    }
  }

  /** Has the disk clear the whole sectors of a range; zeroes are written to what is left at its ends. */
  #clear(tag: number, offset: number, length: number, kind: RequestKind): void {
    const { dataFd, zeroUnit, sectors } = this.#places;
    sectors?.writing(offset, length, null, 0);
    const end = offset + length;
    const from = Math.ceil(offset / zeroUnit) * zeroUnit;
    const to = end - end % zeroUnit;
    const able = kind === RequestKind.Trim ? this.#canDiscard : this.#canZero;
    if (!able || from >= to) {
      return this.#writeZeroes(offset, end, (errno) => this.#done(tag, errno));
    }
    const since = this.#stats.now;
    const middle = this.#beginOther((result) => {
      this.#stats.disk(kind === RequestKind.Trim ? kind : RequestKind.Zero, since);
      if (result === -ERRNO.EOPNOTSUPP) {
        if (kind === RequestKind.Trim) this.#canDiscard = false;
        else this.#canZero = false;
      }
      // EINVAL: a device that takes larger units only.
      const refused = result === -ERRNO.EOPNOTSUPP || result === -ERRNO.EINVAL;
      if (!refused && result < 0) return this.#done(tag, -result);
      const [first, last] = refused ? [offset, offset] : [from, to];
      this.#writeZeroes(offset, first, (errno) => {
        if (errno !== 0) return this.#done(tag, errno);
        this.#writeZeroes(last, end, (errno) => this.#done(tag, errno));
      });
    });
    const engineTag = this.#operations.begin(middle, 0);
    if (kind === RequestKind.Trim) this.#engine.discard(dataFd, from, to - from, engineTag);
    else {
      const keepAllocated = kind === RequestKind.ZeroAllocated;
      this.#engine.zero(dataFd, from, to - from, keepAllocated, engineTag);
    }
  }

  #writeZeroes(offset: number, end: number, then: (errno: number) => void): void {
    if (offset === end) return then(0);
    // Only the first and the last piece may be parts of sectors.
    const piece = Math.min(end - offset, ZERO_BYTES - offset % ZERO_BYTES);
    const operation = this.#beginOther((result) => {
      if (result !== piece) return then(result < 0 ? -result : ERRNO.ENOSPC);
      this.#writeZeroes(offset + piece, end, then);
    });
    this.#writeData(this.#zeroes, 0, piece, offset, false, operation);
  }
}
