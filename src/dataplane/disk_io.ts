/** Carries out the disk operations of a volume. */
import { NBD_STATE } from "../nbd/mod.ts";
import type { Engine } from "../os/io/engine.ts";
import { ERRNO } from "../os/errno.ts";
import {
  dirtyBytes,
  dropCleanPages,
  isCachedAndClean,
  restoreReadahead,
} from "../os/disk/files.ts";
import { Slab } from "../os/memory.ts";
import { RequestKind } from "../volume/types.ts";
import { allocationOf } from "../disk/disk.ts";
import type { DurableSuperblocks } from "../disk/durable_superblocks.ts";
import type { SectorWatch } from "../disk/sector_watch.ts";
import { BufferPool } from "./memory/buffers.ts";
import type { IoStats } from "./memory/io_stats.ts";
import type { Completion, Operations } from "./memory/operations.ts";
import { UnalignedIo } from "./unaligned_io.ts";
import { type Sync, WriteBehind } from "./write_behind.ts";
import { WritebackWatch } from "./writeback_watch.ts";

/** The size of each write when a range must be zeroed by writing zeroes. */
const ZERO_BYTES = 1 << 20;
/** The size of the buffer pool for metadata writes. */
const META_BYTES = 8 << 20;
const META_PIECE = 1 << 20;
const PAGE = 4096;
/**
 * The minimum length for sendfile(2). Shorter replies are copied, so that several can be sent
 * together.
 */
const MIN_SENDFILE_BYTES = 64 * 1024;

/** The descriptors and the capabilities of a replica's disks. */
export interface DiskFiles {
  readonly dataFd: number;
  /** See `WritebackWatch`. */
  readonly watchFd?: number | undefined;
  /** See `LockedReplica.mediumFd`. */
  readonly mediumFd?: number | undefined;
  /** Whether `dataFd` is a block device. */
  readonly block: boolean;
  /** Whether I/O on `dataFd` goes through the page cache. */
  readonly buffered: boolean;
  /** Reads and writes must be aligned to this many bytes. It is 1 for buffered I/O. */
  readonly alignment: number;
  readonly metaFd: number;
  /** The byte offset of the metadata in `metaFd`. */
  readonly metaStart: number;
  /** See `Disk.fastZero`. */
  readonly fastZero: boolean;
  readonly fastZeroAllocated: boolean;
  /** Discarded and zeroed ranges must be aligned to this many bytes. */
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

/** The reusable state of one outstanding disk operation. */
class DiskOperation implements Completion, Sync {
  tag = 0;
  /** The result that the operation returns if it succeeds. */
  expected = 0;
  kind: RequestKind = RequestKind.Read;
  /** Whether the completion proves that the disk works. See `DiskIo.completions`. */
  proves = false;
  /** Whether this is a flush or a durable write on `dataFd`. */
  syncsData = false;
  /** When the operation began, in milliseconds, or Infinity while this object is unused. */
  since = Infinity;
  pool: BufferPool | null = null;
  buffer = -1;
  /** Is called after a success, while the buffer is still valid. */
  succeeded: (() => void) | undefined = undefined;
  readonly #owner: DiskIo;

  constructor(owner: DiskIo) {
    this.#owner = owner;
  }

  get isFlush(): boolean {
    return this.kind === RequestKind.Flush;
  }

  completed(_what: number, result: number): void {
    if (this.syncsData) this.#owner.writeBehind.synced(this, result);
    else this.settle(result);
  }

  settle(result: number): void {
    // A sync needs the check too. Its error may have gone to a concurrent sync, and its ENOSPC may
    // concern earlier writes, which a retry would not repeat.
    if (this.syncsData || this.kind === RequestKind.Read) {
      result = this.#owner.writeback.confirm(result);
    }
    if (result === this.expected) this.succeeded?.();
    this.succeeded = undefined;
    if (this.buffer >= 0) this.pool!.release(this.buffer);
    this.buffer = -1;
    // A short write means that the disk is full. A short read means that the file was truncated.
    const short = this.kind === RequestKind.Write ? ERRNO.ENOSPC : ERRNO.EIO;
    const errno = result < 0 ? -result : result === this.expected ? 0 : short;
    this.#owner.finish(this, errno);
  }
}

/**
 * Performs the volume's disk I/O. It holds a reference to each buffer while the kernel uses it,
 * even if the request is abandoned. Ranges that the disk cannot discard or zero are overwritten
 * with zeroes, so that all replicas return the same data.
 */
export class DiskIo {
  readonly writeBehind: WriteBehind;
  readonly writeback: WritebackWatch;
  readonly #engine: Engine;
  readonly #operations: Operations;
  readonly #pool: BufferPool;
  readonly #files: DiskFiles;
  readonly #done: Done;
  readonly #stats: IoStats;
  readonly #made: DiskOperation[] = [];
  readonly #free: DiskOperation[] = [];
  readonly #meta = new BufferPool(META_BYTES, META_PIECE);
  readonly #waitingMeta: PendingMeta[] = [];
  readonly #zeroes = Slab.allocate(ZERO_BYTES);
  /** Handles unaligned ranges. Null if the disk requires no alignment. */
  readonly #parts: UnalignedIo | null;
  /**
   * The start times of outstanding discards and zeroings, which have no {@linkcode DiskOperation}.
   */
  readonly #others = new Set<{ readonly since: number }>();
  /**
   * Counts the completions that prove that the disk works. Unflushed buffered I/O does not count,
   * because the page cache can serve it indefinitely while the disk hangs.
   */
  completions = 0;
  /** How many of the `completions` were reads. */
  readCompletions = 0;
  #canDiscard = true;
  #canZero = true;

  constructor(
    engine: Engine,
    operations: Operations,
    pool: BufferPool,
    files: DiskFiles,
    stats: IoStats,
    done: Done,
  ) {
    this.#engine = engine;
    this.#operations = operations;
    this.#pool = pool;
    this.#files = files;
    this.#stats = stats;
    this.#done = done;
    const { dataFd, alignment } = files;
    this.#parts = alignment > 1 ? new UnalignedIo(engine, operations, dataFd, alignment) : null;
    this.writeback = new WritebackWatch(files.watchFd);
    this.writeBehind = new WriteBehind({
      flushRange: (offset, length, ended) => {
        const operation = this.#beginOther((result) => {
          this.completions++;
          ended(result);
        });
        engine.flushRange(dataFd, offset, length, operations.begin(operation, 0));
      },
      dirtyBytes: (offset, length) => dirtyBytes(dataFd, offset, length),
    });
  }

  /** See `VolumeIo.read`. */
  read(
    tag: number,
    offset: number,
    length: number,
    buffer: number,
    bufferOffset: number,
    fromMedium = false,
  ): void {
    const operation = this.#begin(tag, RequestKind.Read, length, this.#pool, buffer);
    const at = this.#pool.offset(buffer) + bufferOffset;
    const { slab } = this.#pool;
    if (this.#parts !== null && !this.#parts.isAligned(offset, length, at)) {
      return this.#parts.read(offset, slab.bytes.subarray(at, at + length), operation);
    }
    const { dataFd, mediumFd, buffered } = this.#files;
    const bypasses = fromMedium && buffered && (offset | length | at) % PAGE === 0;
    if (bypasses && mediumFd === undefined) dropCleanPages(dataFd, offset, length);
    const engineTag = this.#operations.begin(operation, 0);
    this.#engine.read(bypasses ? mediumFd ?? dataFd : dataFd, slab, at, length, offset, engineTag);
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
    this.#files.sectors?.writing(offset, length, this.#pool.slab.bytes, at);
    this.#writeData(this.#pool.slab, at, length, offset, durable, operation);
  }

  /** See `VolumeIo.flush`. */
  flush(tag: number): void {
    const operation = this.#begin(tag, RequestKind.Flush, 0, null, -1, true);
    operation.succeeded = this.#files.sectors?.flushing();
    this.writeBehind.forget();
    this.#engine.flush(this.#files.dataFd, this.#operations.begin(operation, 0));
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
   * Whether this range can be zeroed faster than by writing zeroes. False if it is unaligned, or if
   * the disk has rejected zeroing before.
   */
  zeroesFast(offset: number, length: number, keepAllocated: boolean): boolean {
    const { fastZero, fastZeroAllocated, zeroUnit } = this.#files;
    return this.#canZero && (keepAllocated ? fastZeroAllocated : fastZero) &&
      offset % zeroUnit === 0 && length % zeroUnit === 0;
  }

  /** Maps the holes for an NBD client. Unless `hasData`, the whole range counts as allocated. */
  allocation(
    hasData: boolean,
    offset: number,
    length: number,
    extents: Uint32Array,
    most: number,
  ): number {
    // A block device has no holes, and asking it would wait for its writes.
    const fd = hasData && !this.#files.block ? this.#files.dataFd : null;
    const count = allocationOf(fd, offset, length, extents, most, NBD_STATE.HOLE | NBD_STATE.ZERO);
    // A write into a hole leaves that hole if its writeback fails.
    if (fd === null || !this.writeback.hasFailed()) return count;
    return allocationOf(null, offset, length, extents, most, 0);
  }

  /** Whether a discard frees space. Otherwise it would be emulated by writing zeroes. */
  get makesHoles(): boolean {
    return this.#canDiscard && this.#files.fastZero;
  }

  /**
   * Returns the descriptor if the range is in the page cache and long enough for sendfile(2), and
   * otherwise -1. Dirty pages do not qualify, because a failed writeback could lose them while the
   * reply waits for its socket. The request's short read detects any earlier failure.
   */
  sendfileSource(offset: number, length: number): number {
    // Pages count as cached while they are still being read, and sendfile(2) would wait for them.
    if (this.#engine.sharesThread) return -1;
    const { dataFd, buffered } = this.#files;
    return buffered && length >= MIN_SENDFILE_BYTES && isCachedAndClean(dataFd, offset, length)
      ? dataFd
      : -1;
  }

  /** When the oldest outstanding operation began, in milliseconds, or Infinity if there is none. */
  get pendingSince(): number {
    let since = Infinity;
    for (const one of this.#made) since = Math.min(since, one.since);
    for (const one of this.#others) since = Math.min(since, one.since);
    return since;
  }

  /** Whether an operation other than a read is pending. */
  get hasPendingWrite(): boolean {
    return this.#others.size > 0 ||
      this.#made.some(({ since, kind }) => since < Infinity && kind !== RequestKind.Read);
  }

  /**
   * Gives up a failed disk. The buffers of outstanding operations are written off, because the disk
   * may never return them.
   */
  abandon(): void {
    this.writeBehind.forget();
    for (const { since, pool, buffer } of this.#made) {
      if (since < Infinity && pool === this.#pool && buffer >= 0) pool.writeOff(buffer);
    }
  }

  /** See `VolumeIo.writeMeta`. */
  writeMeta(tag: number, offset: number, bytes: Uint8Array): void {
    if (this.#waitingMeta.length > 0 || !this.#startMeta(tag, offset, bytes)) {
      this.#waitingMeta.push({ tag, offset, bytes: bytes.slice() });
    }
  }

  /** Frees the memory. No operation may be outstanding. */
  free(): void {
    this.#meta.free();
    this.#zeroes.free();
    this.#parts?.free();
  }

  /** Records a completed operation and reports it to the volume. */
  finish(operation: DiskOperation, errno: number): void {
    const { tag, pool } = operation;
    if (operation.proves) this.completions++;
    if (operation.proves && operation.kind === RequestKind.Read) this.readCompletions++;
    if (errno !== 0 && operation.kind !== RequestKind.Read) this.#files.sectors?.failed();
    if (errno !== 0) restoreReadahead(this.#files.dataFd);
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
    operation.syncsData = durable;
    operation.proves = durable || !this.#files.buffered;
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
    if (this.#files.buffered && !durable) this.writeBehind.written(offset, length, this.#stats.now);
    if (this.#parts !== null && !this.#parts.isAligned(offset, length, at)) {
      return this.#parts.write(offset, slab.bytes.subarray(at, at + length), durable, owner);
    }
    const engineTag = this.#operations.begin(owner, 0);
    this.#engine.write(this.#files.dataFd, slab, at, length, offset, durable, engineTag);
  }

  #beginOther(ended: (result: number) => void): Completion {
    const begun = { since: this.#stats.now };
    this.#others.add(begun);
    return {
      completed: (_what, result) => {
        this.#others.delete(begun);
        if (!this.#files.buffered) this.completions++;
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
    const { dataFd, metaFd, metaStart, superblocks } = this.#files;
    const operation = this.#begin(tag, RequestKind.Write, bytes.length, this.#meta, buffer, true);
    operation.syncsData = metaFd === dataFd;
    const place = metaStart + offset;
    const copy = this.#meta.slab.bytes.subarray(at, at + bytes.length);
    operation.succeeded = () => superblocks?.written(place, copy);
    const engineTag = this.#operations.begin(operation, 0);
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

  /**
   * Discards or zeroes the whole sectors of a range, and writes zeroes to the partial sectors at
   * its ends.
   */
  #clear(tag: number, offset: number, length: number, kind: RequestKind): void {
    const { dataFd, zeroUnit, sectors } = this.#files;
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
      // A device returns EINVAL if it supports only larger units.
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
    // End each piece at an aligned offset, so that only the first and the last can cover partial
    // sectors.
    const piece = Math.min(end - offset, ZERO_BYTES - offset % ZERO_BYTES);
    const operation = this.#beginOther((result) => {
      if (result !== piece) return then(result < 0 ? -result : ERRNO.ENOSPC);
      this.#writeZeroes(offset + piece, end, then);
    });
    this.#writeData(this.#zeroes, 0, piece, offset, false, operation);
  }
}
