/**
 * A byte-accurate disk with a volatile cache, for one volume without connections. Internal metadata
 * follows the data as on a real disk, and a crash can be simulated at any operation.
 */
import { internalMetadataOffset, LOG_OFFSET } from "../../src/volume/disk/layout.ts";
import { locateRegion } from "../../src/volume/disk/locate.ts";
import type { VolumeIo, VolumeReport } from "../../src/volume/types.ts";
import type { ControlMessage } from "../../src/wire/link_frames.ts";

/** The unit that is written atomically. */
const SECTOR = 512;

/** The content of one device, both with and without its unflushed writes. */
class Platter {
  cache: Uint8Array;
  stable: Uint8Array;

  constructor(bytes: Uint8Array) {
    this.cache = bytes;
    this.stable = bytes.slice();
  }

  write(offset: number, bytes: Uint8Array, durable: boolean): void {
    this.cache.set(bytes, offset);
    if (durable) this.stable.set(bytes, offset);
  }
}

interface Operation {
  /** The write to perform, or null for a flush. */
  readonly write: { place: Platter; offset: number; bytes: Uint8Array; durable: boolean } | null;
  readonly tag: number;
}

/** Queues the I/O of a volume, so that a test can execute it step by step. */
export class ByteDisk implements VolumeIo {
  readonly data: Platter;
  readonly meta: Platter;
  readonly internal: boolean;
  /** The offset of the metadata region in `meta`. */
  metaStart = 0;
  /** The size from the last call of `ensureSpace`, which the agent would keep in its state file. */
  #next = 0;
  done: (tag: number, errno: number) => void = () => {};
  #operations: Operation[] = [];
  readonly answers = new Map<number, number>();
  readonly said: ControlMessage[] = [];
  reported: VolumeReport | null = null;
  /** The data of client writes, by buffer handle. */
  readonly buffers = new Map<number, Uint8Array>();
  readonly diskWork = (): number => 0;

  constructor(data: Uint8Array, meta: Uint8Array | null) {
    this.data = new Platter(data);
    this.meta = meta === null ? this.data : new Platter(meta);
    this.internal = meta === null;
  }

  /** Whether any operation is queued. */
  get busy(): boolean {
    return this.#operations.length > 0;
  }

  /** Carries out the next operation. */
  step(): void {
    const { write, tag } = this.#operations.shift()!;
    if (write === null) this.data.stable.set(this.data.cache);
    else write.place.write(write.offset, write.bytes, write.durable);
    this.done(tag, 0);
  }

  /**
   * Returns the disk as a crash would leave it, with only the first `sectors` of the current write
   * done. With `power`, unflushed writes are lost.
   */
  crashed(sectors: number, power: boolean): ByteDisk {
    const write = this.#operations[0]?.write;
    if (write) {
      const part = write.bytes.subarray(0, Math.min(write.bytes.length, sectors * SECTOR));
      write.place.write(write.offset, part, write.durable);
    }
    const left = (place: Platter) => (power ? place.stable : place.cache).slice();
    const found = new ByteDisk(left(this.data), this.internal ? null : left(this.meta));
    found.#next = this.#next;
    return found;
  }

  /**
   * Locates and reads the metadata region as the agent does, from the configured `size` and the
   * `last` known size.
   */
  open(size: number, last: number): Uint8Array {
    const read = (offset: number) => this.data.cache.slice(offset, offset + LOG_OFFSET);
    this.metaStart = this.internal
      ? locateRegion("data", [size, last, this.#next], read) ?? internalMetadataOffset(size)
      : 0;
    return this.meta.cache.slice(this.metaStart);
  }

  write(tag: number, offset: number, length: number, buffer: number, at: number, fua: boolean) {
    const bytes = this.buffers.get(buffer)!.slice(at, at + length);
    this.#operations.push({ tag, write: { place: this.data, offset, bytes, durable: fua } });
  }

  zero(tag: number, offset: number, length: number): void {
    const bytes = new Uint8Array(length);
    this.#operations.push({ tag, write: { place: this.data, offset, bytes, durable: false } });
  }

  flush(tag: number): void {
    this.#operations.push({ tag, write: null });
  }

  writeMeta(tag: number, offset: number, bytes: Uint8Array): void {
    const write = { place: this.meta, offset: this.metaStart + offset, bytes: bytes.slice() };
    this.#operations.push({ tag, write: { ...write, durable: true } });
  }

  ensureSpace(size: number, metadata: number): string | null {
    this.#next = size;
    const missing = (this.internal ? size + metadata : size) - this.data.cache.length;
    return missing > 0 ? `${missing} bytes are missing` : null;
  }

  answer(request: number, errno: number): void {
    this.answers.set(request, errno);
  }

  sendControl(_peer: number, message: ControlMessage): void {
    this.said.push(message);
  }

  report(report: VolumeReport): void {
    this.reported = report;
  }

  release(): void {}
  dial(): void {}
  hangUp(): void {}
  sendToCluster(): void {}
  note(): void {}

  read = unused;
  discard = unused;
  sendData = unused;
  sums = unused;
  digest = unused;
  gather = unused;
  acquire = unused;
  copy = unused;
  replaceBuffer = unused;
}

function unused(): never {
  throw new Error("ByteDisk does not implement this method");
}
