/**
 * The location of a replica's metadata: on a separate disk, or after the data on the same disk,
 * where it moves when the volume grows.
 */

import { BLOCK_BYTES, internalMetadataOffset, LOG_OFFSET } from "../../volume/disk/layout.ts";
import { locateRegion } from "../../volume/disk/locate.ts";

/** The bytes of one replica's metadata, wherever they stand now. */
export class MetadataPlace {
  /** A whole disk, or what stands on that of the data from their first end on. */
  bytes: Uint8Array;
  readonly #volume: string;
  /** Bytes of data at first; null: the metadata have a disk of their own. */
  readonly #end: number | null;
  /** Byte of `bytes` at which the region began when it was opened. */
  #start = 0;
  /** Bytes that the node's file gives the volume. */
  wanted: number;
  /** Bytes that the replica had when it was heard last, and was about to have, as its node remembers. */
  last: number;
  #next: number;

  constructor(region: Uint8Array, volume: string, size: number, internal: boolean) {
    this.bytes = region;
    this.#volume = volume;
    this.#end = internal ? size : null;
    this.wanted = size;
    this.last = size;
    this.#next = size;
  }

  /** A copy for another disk, as `dd` makes it. */
  copy(): MetadataPlace {
    const copy = new MetadataPlace(
      this.bytes.slice(),
      this.#volume,
      this.#end ?? this.wanted,
      this.internal,
    );
    copy.wanted = this.wanted;
    copy.last = this.last;
    copy.#next = this.#next;
    return copy;
  }

  /** Whether they stand behind the data. */
  get internal(): boolean {
    return this.#end !== null;
  }

  /** The region as a start finds it. */
  find(bytes: Uint8Array = this.bytes): Uint8Array {
    const end = this.#end;
    if (end === null) return bytes;
    const read = (offset: number) => bytes.subarray(offset - end, offset - end + LOG_OFFSET);
    const found = locateRegion(this.#volume, [this.wanted, this.last, this.#next], read);
    return bytes.subarray((found ?? internalMetadataOffset(this.wanted)) - end);
  }

  /** Finds the region for a run, whose writes go by where it is now. */
  open(): Uint8Array {
    const region = this.find();
    this.#start = region.byteOffset - this.bytes.byteOffset;
    return region;
  }

  /** Byte of `bytes` that a run means by this offset. */
  at(offset: number): number {
    return this.#start + offset;
  }

  /** There is room for so many bytes of data and of metadata from now on. */
  lengthen(data: number, metadata: number): void {
    this.#next = data;
    const length = metadata + (this.#end === null ? 0 : data - this.#end);
    if (length <= this.bytes.length) return;
    const bytes = new Uint8Array(length);
    bytes.set(this.bytes);
    this.bytes = bytes;
  }

  /** Data were written to a block: whatever stood there is gone. */
  overwrite(block: number): void {
    const at = this.#end === null ? -1 : block * BLOCK_BYTES - this.#end;
    if (at >= 0) this.bytes.fill(0, at, at + BLOCK_BYTES);
  }
}
