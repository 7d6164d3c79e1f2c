/**
 * The location of a replica's metadata: on a separate disk, or after the data on the same disk,
 * where it moves when the volume grows.
 */

import { BLOCK_BYTES, internalMetadataOffset, LOG_OFFSET } from "../../volume/disk/layout.ts";
import { locateRegion } from "../../volume/disk/locate.ts";

/** The storage that holds one replica's metadata. */
export class MetadataPlace {
  /**
   * The whole metadata disk or, for internal metadata, everything after the original end of the
   * data.
   */
  bytes: Uint8Array;
  readonly #volume: string;
  /** The original size of the data in bytes, or null if the metadata has its own disk. */
  readonly #end: number | null;
  /** The offset in `bytes` at which the region began when it was opened. */
  #start = 0;
  /** The volume's size in this node's configuration, in bytes. */
  configuredSize: number;
  /**
   * The size that the replica last reported and, in the next field, the size to which it was
   * growing. The node stores both.
   */
  last: number;
  #next: number;

  constructor(region: Uint8Array, volume: string, size: number, internal: boolean) {
    this.bytes = region;
    this.#volume = volume;
    this.#end = internal ? size : null;
    this.configuredSize = size;
    this.last = size;
    this.#next = size;
  }

  /** Returns an exact copy for another disk, as `dd` would produce. */
  copy(): MetadataPlace {
    const copy = new MetadataPlace(
      this.bytes.slice(),
      this.#volume,
      this.#end ?? this.configuredSize,
      this.internal,
    );
    copy.configuredSize = this.configuredSize;
    copy.last = this.last;
    copy.#next = this.#next;
    return copy;
  }

  /** Whether the metadata is stored after the data on the same disk. */
  get internal(): boolean {
    return this.#end !== null;
  }

  /** Locates the metadata region as a starting agent would. */
  find(bytes: Uint8Array = this.bytes): Uint8Array {
    const end = this.#end;
    if (end === null) return bytes;
    const read = (offset: number) => bytes.subarray(offset - end, offset - end + LOG_OFFSET);
    const found = locateRegion(this.#volume, [this.configuredSize, this.last, this.#next], read);
    return bytes.subarray((found ?? internalMetadataOffset(this.configuredSize)) - end);
  }

  /** Locates the region for a new agent, whose write offsets are relative to this position. */
  open(): Uint8Array {
    const region = this.find();
    this.#start = region.byteOffset - this.bytes.byteOffset;
    return region;
  }

  /** Converts an offset in the opened region to an offset in `bytes`. */
  at(offset: number): number {
    return this.#start + offset;
  }

  /** Grows the storage for these sizes of data and metadata, in bytes. */
  lengthen(data: number, metadata: number): void {
    this.#next = data;
    const length = metadata + (this.#end === null ? 0 : data - this.#end);
    if (length <= this.bytes.length) return;
    const bytes = new Uint8Array(length);
    bytes.set(this.bytes);
    this.bytes = bytes;
  }

  /** Erases any old metadata at the position of a data block that has been written. */
  overwrite(block: number): void {
    const at = this.#end === null ? -1 : block * BLOCK_BYTES - this.#end;
    if (at >= 0) this.bytes.fill(0, at, at + BLOCK_BYTES);
  }
}
