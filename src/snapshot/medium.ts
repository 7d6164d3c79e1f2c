/**
 * Runs sequences of I/O on a store. A sequence is a generator that yields its steps, and it is never
 * resumed after the store has failed, so it needs no error handling of its own.
 */
import { diskErrorText } from "../volume/disk/disk_error.ts";
import {
  CHUNK_BYTES,
  encodeHeader,
  findHeader,
  HEADER_BYTES,
  PAGE_BYTES,
  PAGE_SLOTS,
  slotOffset,
  type StoreHeader,
  TABLE_OFFSET,
  tablePages,
} from "./format.ts";
import type { SlotTable } from "./slot_table.ts";
import { type Done, SCRATCH_AT, type StoreIo } from "./types.ts";

/** Starts something, and calls `next` when it has finished. */
export type Step = (next: () => void) => void;
/** A sequence of steps. The steps in an array run concurrently. */
export type Steps<Result = void> = Generator<Step | readonly Step[], Result, void>;

/** The pages of the table that are processed without returning to the event loop. */
const PAGES_AT_ONCE = 256;

/** The I/O of one store, from its opening until it fails. */
export class Medium {
  /** The number of operations that have not finished. They may still use the memory. */
  pending = 0;
  /** The number of operations that have finished. */
  finished = 0;
  #finishedForReaders = 0;
  readonly #io: StoreIo;
  readonly #onError: (why: string) => void;
  #isStopped = false;
  #sequence = 0;
  #trustedCopy = 0;

  constructor(io: StoreIo, onError: (why: string) => void) {
    this.#io = io;
    this.#onError = onError;
  }

  /** The number of finished operations that may have brought a held write closer to the disk. */
  get advances(): number {
    return this.finished - this.#finishedForReaders;
  }

  /** Marks an operation that only serves a reader of a snapshot, so that it is no advance. */
  forReader(operation: Step): Step {
    return (next) =>
      operation(() => {
        this.#finishedForReaders++;
        next();
      });
  }

  /** Abandons all sequences. */
  stop(): void {
    this.#isStopped = true;
  }

  /** Starts or resumes a sequence. */
  run(steps: Steps): void {
    if (this.#isStopped) return;
    const { done, value } = steps.next();
    if (done || this.#isStopped) return;
    const all = typeof value === "function" ? [value] : value;
    let left = all.length;
    for (const step of all) step(() => --left === 0 && this.run(steps));
  }

  /** The memory for one chunk. */
  buffer(index: number): Uint8Array {
    return this.#io.memory.subarray(index * CHUNK_BYTES, (index + 1) * CHUNK_BYTES);
  }

  /** Reads the part of a chunk between two offsets of the volume. An error does not fail the store. */
  readChunk(
    chunk: number,
    from: number,
    end: number,
    buffer: number,
    onError: () => void,
    fromMedium = false,
  ): Step {
    const start = chunk * CHUNK_BYTES;
    const offset = Math.max(start, from - from % PAGE_BYTES);
    const length = Math.min(start + CHUNK_BYTES, Math.ceil(end / PAGE_BYTES) * PAGE_BYTES) - offset;
    const at = buffer * CHUNK_BYTES + offset - start;
    return this.#step((done) => this.#io.readData(offset, length, at, done, fromMedium), onError);
  }

  /** Waits until the file or device has been opened. */
  opened(): Step {
    return this.#step((done) => this.#io.whenOpened(done), this.#failing("opening"));
  }

  /** Reads a slot into a buffer. */
  readSlot({ slots }: SlotTable, slot: number, buffer: number): Step {
    return this.#read(slotOffset(slots, slot), CHUNK_BYTES, buffer * CHUNK_BYTES);
  }

  /** Writes the first buffers to these slots. Adjacent slots share one write. */
  writeSlots(table: SlotTable, slots: readonly number[]): Step[] {
    const steps: Step[] = [];
    for (let first = 0, end = 1; first < slots.length; first = end++) {
      while (slots[end] === slots[end - 1]! + 1) end++;
      const offset = slotOffset(table.slots, slots[first]!);
      steps.push(this.#write(offset, (end - first) * CHUNK_BYTES, first * CHUNK_BYTES));
    }
    return steps;
  }

  /** Writes the pages of the table that describe these slots. This overwrites the first buffers. */
  writeEntries(table: SlotTable, slots: readonly number[]): Step[] {
    const pages = new Set(slots.map((slot) => Math.floor(slot / PAGE_SLOTS)));
    return [...pages].map((page, index) => {
      const at = index * PAGE_BYTES;
      table.encode(page, this.#io.memory.subarray(at, at + PAGE_BYTES));
      return this.#write(TABLE_OFFSET + page * PAGE_BYTES, PAGE_BYTES, at);
    });
  }

  /** Reads the whole table. Returns false if it is damaged. */
  *readTable(table: SlotTable): Steps<boolean> {
    // A process that was killed may have left entries that are visible but not yet durable.
    yield this.#step((done) => this.#io.flush(done), this.#failing("flushing"));
    for (const [page, bytes] of this.#pieces(table)) {
      yield this.#read(TABLE_OFFSET + page * PAGE_BYTES, bytes.length, 0);
      if (!table.decode(page, bytes)) return false;
    }
    return true;
  }

  /** Writes the whole table. */
  *writeTable(table: SlotTable): Steps {
    for (const [page, bytes] of this.#pieces(table)) {
      table.encode(page, bytes);
      yield this.#write(TABLE_OFFSET + page * PAGE_BYTES, bytes.length, 0);
    }
  }

  /** Returns null if neither copy is intact, or if the disk has been formatted since. */
  *readHeader(): Steps<StoreHeader | null> {
    yield this.#read(0, TABLE_OFFSET, 0);
    if (this.#io.reformattedAs?.(this.#io.memory.subarray(0, TABLE_OFFSET))) return null;
    const found = findHeader(this.#io.memory);
    this.#sequence = found?.sequence ?? 0;
    this.#trustedCopy = found?.copy ?? 0;
    return found?.header ?? null;
  }

  /** Writes both copies, so that damage to one of them cannot bring a deleted snapshot back. */
  *writeHeader(header: StoreHeader): Steps {
    this.#io.memory.set(encodeHeader(header, ++this.#sequence));
    for (const copy of [1 - this.#trustedCopy, this.#trustedCopy]) {
      yield this.#write(copy * HEADER_BYTES, HEADER_BYTES, 0);
    }
  }

  /** Returns to the event loop during a long computation, by means of the cheapest operation. */
  pause(): Step {
    return this.#read(0, PAGE_BYTES, SCRATCH_AT);
  }

  *#pieces({ slots }: SlotTable): Generator<[page: number, bytes: Uint8Array]> {
    const pages = tablePages(slots);
    for (let page = 0; page < pages; page += PAGES_AT_ONCE) {
      yield [page, this.#io.memory.subarray(0, Math.min(PAGES_AT_ONCE, pages - page) * PAGE_BYTES)];
    }
  }

  #read(offset: number, length: number, at: number): Step {
    return this.#step((done) => this.#io.read(offset, length, at, done), this.#failing("reading"));
  }

  #write(offset: number, length: number, at: number): Step {
    return this.#step((done) => this.#io.write(offset, length, at, done), this.#failing("writing"));
  }

  #failing(what: string): Done {
    return (errno) => this.#onError(`${what} the store failed: ${diskErrorText(errno)}`);
  }

  #step(start: (done: Done) => void, onError: Done): Step {
    return (next) => {
      this.pending++;
      start((errno) => {
        this.pending--;
        this.finished++;
        if (errno !== 0) onError(errno);
        next();
      });
    };
  }
}
