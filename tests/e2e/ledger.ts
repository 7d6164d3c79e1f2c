/**
 * A client that records, for each block, which data it wrote and which writes were acknowledged. It
 * can later determine whether an acknowledged write was lost.
 *
 * @module
 */
import assert from "node:assert/strict";
import type { NbdConnection } from "../../src/nbd_client/nbd_connection.ts";

const BLOCK = 4096;

interface Entry {
  /** The version of the newest acknowledged write, or 0 if there is none. */
  acknowledged: number;
  /** Version of the newest write that was sent. */
  sent: number;
}

/** Tracks the expected content of a volume's blocks, by block number. */
export class Ledger {
  readonly #entries = new Map<number, Entry>();
  /** The number of acknowledged writes. */
  acknowledged = 0;

  /** Writes the next version of a block. */
  async write(nbd: NbdConnection, block: number): Promise<void> {
    const entry = this.#entries.get(block) ?? { acknowledged: 0, sent: 0 };
    this.#entries.set(block, entry);
    const version = ++entry.sent;
    await nbd.write(block * BLOCK, content(block, version));
    entry.acknowledged = version;
    this.acknowledged++;
  }

  /** Writes each of these blocks once, in concurrent batches. */
  async writeAll(nbd: NbdConnection, blocks: readonly number[]): Promise<void> {
    for (let at = 0; at < blocks.length; at += 16) {
      await Promise.all(blocks.slice(at, at + 16).map((block) => this.write(nbd, block)));
    }
  }

  /**
   * Rewrites the blocks concurrently, without flushing, until the connection ends. The writes that
   * are in flight at that point may or may not have been stored.
   */
  async load(nbd: NbdConnection, blocks: readonly number[]): Promise<void> {
    const writers = 8;
    const writer = async (first: number) => {
      for (let at = first;; at = at + writers < blocks.length ? at + writers : first) {
        try {
          await this.write(nbd, blocks[at]!);
        } catch {
          return;
        }
      }
    };
    await Promise.all(Array.from({ length: writers }, (_, first) => writer(first)));
  }

  /**
   * Asserts that no block is torn, and that each holds its last acknowledged write or a later one.
   */
  async verify(nbd: NbdConnection): Promise<void> {
    assert.ok(this.#entries.size > 0, "nothing was ever written");
    for (const [block, entry] of this.#entries) {
      const found = await nbd.read(block * BLOCK, BLOCK);
      const version = new DataView(found.buffer, found.byteOffset).getUint32(4);
      assert.ok(
        version >= entry.acknowledged && version <= entry.sent,
        `block ${block} holds version ${version}; ${entry.acknowledged} was acknowledged, ` +
          `${entry.sent} was sent`,
      );
      if (version > 0) assert.deepEqual(found, content(block, version), `block ${block} is torn`);
      // This read settles the outcome of any unacknowledged writes to the block.
      entry.acknowledged = entry.sent = version;
    }
  }
}

/** Returns `count` consecutive block numbers, starting at `first`. */
export function blocks(first: number, count: number): number[] {
  return Array.from({ length: count }, (_, index) => first + index);
}

/** Fills a block with its number and version, so that a torn or misplaced write can be detected. */
export function content(block: number, version: number): Uint8Array {
  const words = new DataView(new ArrayBuffer(BLOCK));
  for (let at = 0; at < BLOCK; at += 8) {
    words.setUint32(at, block);
    words.setUint32(at + 4, version);
  }
  return new Uint8Array(words.buffer);
}
