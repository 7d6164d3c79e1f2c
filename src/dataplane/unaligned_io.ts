/**
 * Reads and writes arbitrary ranges on a disk that accepts only whole sectors.
 *
 * A partial write reads its first and last sectors, merges the new bytes, and writes the result. No
 * other partial write to those sectors starts until it has finished, because that write would
 * restore stale data. Writes of whole sectors need not wait, because the volume never has two
 * writes to the same byte in progress.
 */
import type { Engine } from "../os/io/engine.ts";
import { ERRNO } from "../os/errno.ts";
import { BufferPool } from "./memory/buffers.ts";
import type { Completion, Operations } from "./memory/operations.ts";

/** A longer range is transferred in consecutive pieces of this many bytes. */
const PIECE = 1 << 20;
/**
 * The size of the pool of bounce buffers, in bytes. Its pages become resident only when they are
 * used.
 */
const MEMORY = 8 * PIECE;

/** One unaligned read or write. */
interface Part {
  readonly writes: boolean;
  /** The byte offset on the disk. */
  readonly position: number;
  /** The caller's buffer. */
  readonly bytes: Uint8Array;
  /** See `Engine.write`. */
  readonly durable: boolean;
  /** Receives the length after success, or a negative errno. */
  readonly owner: Completion;
  /** `[from, to)` is the range extended to sector boundaries. */
  readonly from: number;
  readonly to: number;
  /** The number of bytes transferred so far. */
  done: number;
  /** The bounce buffer, or -1 if the request has not started. */
  buffer: number;
}

/** Reads and writes that begin or end within a sector. */
export class UnalignedIo {
  readonly #engine: Engine;
  readonly #operations: Operations;
  readonly #fd: number;
  readonly #sector: number;
  readonly #pool = new BufferPool(MEMORY, PIECE);
  /** The waiting and running requests, in order of arrival. */
  readonly #parts: Part[] = [];

  /** `sector` is the alignment that the disk requires, in bytes. It must not exceed a page. */
  constructor(engine: Engine, operations: Operations, fd: number, sector: number) {
    this.#engine = engine;
    this.#operations = operations;
    this.#fd = fd;
    this.#sector = sector;
  }

  /**
   * Whether the range and the memory address are aligned, so that the disk can transfer them
   * directly.
   */
  isAligned(position: number, length: number, address: number): boolean {
    const sector = this.#sector;
    return position % sector === 0 && length % sector === 0 && address % sector === 0;
  }

  /** Reads into `bytes`, which must stay valid until `owner` is called. */
  read(position: number, bytes: Uint8Array, owner: Completion): void {
    this.#add(false, position, bytes, false, owner);
  }

  /** Writes `bytes`, which must not change until `owner` is called. */
  write(position: number, bytes: Uint8Array, durable: boolean, owner: Completion): void {
    this.#add(true, position, bytes, durable, owner);
  }

  /** Frees the memory. No operation may be outstanding. */
  free(): void {
    this.#pool.free();
  }

  #add(writes: boolean, position: number, bytes: Uint8Array, durable: boolean, owner: Completion) {
    const from = position - position % this.#sector;
    const to = Math.ceil((position + bytes.length) / this.#sector) * this.#sector;
    this.#parts.push({ writes, position, bytes, durable, owner, from, to, done: 0, buffer: -1 });
    this.#startNext(this.#parts.length - 1);
  }

  /** Starts the waiting requests from index `first` on, in order of arrival. */
  #startNext(first: number): void {
    for (let i = first; i < this.#parts.length; i++) {
      const part = this.#parts[i]!;
      if (part.buffer >= 0 || part.writes && this.#mustWait(part, i)) continue;
      part.buffer = this.#pool.acquire(Math.min(PIECE, part.to - part.from));
      if (part.buffer >= 0) this.#transferNextPiece(part);
    }
  }

  /** Whether an earlier request writes to any of the same sectors. */
  #mustWait({ from, to }: Part, index: number): boolean {
    for (let i = 0; i < index; i++) {
      const other = this.#parts[i]!;
      if (other.writes && other.from < to && from < other.to) return true;
    }
    return false;
  }

  /** Transfers the next piece of a request. */
  #transferNextPiece(part: Part): void {
    const begin = part.position + part.done;
    const from = begin - begin % this.#sector;
    const to = Math.min(part.to, from + PIECE);
    const end = Math.min(part.position + part.bytes.length, to);
    const at = this.#pool.offset(part.buffer);
    const length = end - begin;
    const here = this.#pool.slab.bytes.subarray(at + begin - from, at + end - from);
    const there = part.bytes.subarray(part.done, part.done + length);
    if (!part.writes) {
      return this.#transfer(part, at, from, to, false, () => {
        there.set(here);
        this.#pieceDone(part, length);
      });
    }
    const write = () => {
      here.set(there);
      this.#transfer(part, at, from, to, true, () => this.#pieceDone(part, length));
    };
    const last = to - this.#sector;
    // Never read a sector that is overwritten completely, because it may be a bad sector.
    const readsLast = end < to && (last > from || begin === from);
    const readLast = () =>
      readsLast ? this.#transfer(part, at + last - from, last, to, false, write) : write();
    if (begin > from) this.#transfer(part, at, from, from + this.#sector, false, readLast);
    else readLast();
  }

  /** Reads or writes whole sectors, to or from byte `at` of the pool. */
  #transfer(
    part: Part,
    at: number,
    from: number,
    to: number,
    writes: boolean,
    then: () => void,
  ): void {
    const length = to - from;
    const completed = (_what: number, result: number) => {
      if (result === length) then();
      else this.#end(part, result < 0 ? result : writes ? -ERRNO.ENOSPC : -ERRNO.EIO);
    };
    const tag = this.#operations.begin({ completed }, 0);
    const { slab } = this.#pool;
    if (writes) this.#engine.write(this.#fd, slab, at, length, from, part.durable, tag);
    else this.#engine.read(this.#fd, slab, at, length, from, tag);
  }

  #pieceDone(part: Part, length: number): void {
    part.done += length;
    if (part.done === part.bytes.length) this.#end(part, part.done);
    else this.#transferNextPiece(part);
  }

  #end(part: Part, result: number): void {
    this.#pool.release(part.buffer);
    this.#parts.splice(this.#parts.indexOf(part), 1);
    this.#startNext(0);
    part.owner.completed(0, result);
  }
}
