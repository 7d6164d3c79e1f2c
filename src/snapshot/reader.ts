/** Reads the chunks of snapshots while the volume is being written. */
import { CHUNK_BYTES } from "./format.ts";
import type { Steps } from "./medium.ts";
import { ALL_BLOCKS } from "./slot_table.ts";
import type { Store } from "./store.ts";
import { BATCH_CHUNKS, READ_CHUNKS } from "./types.ts";

/** Receives a chunk, which is valid only during the call, or null if it cannot be read. */
export type ChunkReceiver = (data: Uint8Array | null) => void;

interface Read {
  readonly id: string;
  readonly chunk: number;
  readonly from: number;
  readonly end: number;
  readonly done: ChunkReceiver;
}

/** The reads from one store. */
export class SnapshotReader {
  readonly #store: Store;
  readonly #buffers = Array.from({ length: READ_CHUNKS }, (_, i) => BATCH_CHUNKS + i);
  readonly #queue: Read[] = [];
  readonly #unanswered = new Set<Read>();

  constructor(store: Store) {
    this.#store = store;
  }

  /**
   * Reads a chunk within the snapshot with this id. Its bytes are valid only between the volume's
   * offsets `from` and `end`. `done` may be called before this returns.
   */
  read(id: string, chunk: number, done: ChunkReceiver, from = 0, end = Infinity): void {
    if (this.#store.failure !== null) return done(null);
    const read = { id, chunk, from, end, done };
    this.#unanswered.add(read);
    this.#queue.push(read);
    const buffer = this.#buffers.pop();
    if (buffer !== undefined) this.#store.medium.run(this.#serving(buffer));
  }

  /**
   * Returns a function, valid until the next event, that gives the mask of a chunk's blocks that may
   * differ between two snapshots. Every block may differ if one of them is gone.
   */
  changes(olderId: string, newerId: string): (chunk: number) => number {
    const { table, ready } = this.#store;
    const [older, newer] = [olderId, newerId].map((id) =>
      ready.find(({ label }) => label.id === id)
    );
    if (older === undefined || newer === undefined) return () => ALL_BLOCKS;
    return (chunk) =>
      Math.min((chunk + 1) * CHUNK_BYTES, newer.label.size) > older.label.size
        ? ALL_BLOCKS
        : table.writtenBetween(chunk, older.serial, newer.serial);
  }

  /** Fails all reads, after the store has failed. */
  abandon(): void {
    for (const { done } of this.#unanswered) done(null);
    this.#unanswered.clear();
  }

  *#serving(buffer: number): Steps {
    for (let read = this.#queue.shift(); read !== undefined; read = this.#queue.shift()) {
      const isGood = yield* this.#reading(read, buffer);
      this.#unanswered.delete(read);
      read.done(isGood ? this.#store.medium.buffer(buffer) : null);
    }
    this.#buffers.push(buffer);
  }

  *#reading({ id, chunk, from, end }: Read, buffer: number): Steps<boolean> {
    const { medium, table, ready } = this.#store;
    const snapshot = ready.find(({ label }) => label.id === id);
    if (snapshot === undefined) return false;
    let slot = table.find(chunk, snapshot.serial);
    let isReadable = true;
    if (slot < 0) {
      const limit = Math.min(end, snapshot.label.size);
      yield medium.readChunk(chunk, from, limit, buffer, () => isReadable = false);
      // The chunk may have been preserved and overwritten during the read.
      slot = table.find(chunk, snapshot.serial);
    }
    if (slot >= 0) yield medium.readSlot(table, slot, buffer);
    if (snapshot.state !== "ready") return false;
    if (slot < 0) return isReadable;
    if (table.matches(slot, medium.buffer(buffer))) return true;
    this.#store.dropReaders(chunk, slot, {
      cause: "store-damaged",
      text: "data in the store is damaged",
    });
    return false;
  }
}
