/**
 * The superblocks that are durable on a replica's disk. They are kept in memory, because reading them
 * back from a hung disk would block the thread, which other volumes may share.
 */
import { LOG_OFFSET, SUPERBLOCK_OFFSETS } from "../volume/disk/layout.ts";
import { decodeSuperblock, SUPERBLOCK_BYTES } from "../volume/disk/superblock.ts";

/** Positions are byte offsets in the file that holds the metadata, which move when the volume grows. */
export class DurableSuperblocks {
  readonly #pages = new Map<number, Uint8Array>();

  /** Begins with the `metadata` that were read at position `start`. */
  constructor(start: number, metadata: Uint8Array) {
    for (const offset of SUPERBLOCK_OFFSETS) {
      this.written(start + offset, metadata.subarray(offset, offset + SUPERBLOCK_BYTES));
    }
  }

  /** Must be told of every write of metadata that has become durable. */
  written(position: number, bytes: Uint8Array): void {
    if (bytes.length > SUPERBLOCK_BYTES || decodeSuperblock(bytes).error !== undefined) return;
    this.#pages.set(position, new Uint8Array(bytes));
  }

  /** The metadata at position `start`, up to the activity log. */
  headAt(start: number): Uint8Array {
    const head = new Uint8Array(LOG_OFFSET);
    for (const offset of SUPERBLOCK_OFFSETS) {
      head.set(this.#pages.get(start + offset) ?? [], offset);
    }
    return head;
  }
}
