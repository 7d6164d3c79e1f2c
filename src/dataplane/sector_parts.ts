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

/** Longer ranges go in pieces of this size, one after the other, bytes. */
const PIECE = 1 << 20;
/** Memory for all pieces under way, bytes: an address range, of which what was used once is resident. */
const MEMORY = 8 * PIECE;

/** What is asked for. */
interface Part {
  readonly writes: boolean;
  /** Byte of the disk. */
  readonly position: number;
  /** The caller's memory. */
  readonly bytes: Uint8Array;
  /** See `Engine.write`. */
  readonly durable: boolean;
  /** Gets the length, or a negated errno. */
  readonly owner: Completion;
  /** The whole sectors that it touches. */
  readonly from: number;
  readonly to: number;
  /** Bytes that are done. */
  done: number;
  /** Memory for a piece; -1: it has not begun. */
  buffer: number;
}

/** Reads and writes that begin or end within a sector. */
export class SectorParts {
  readonly #engine: Engine;
  readonly #operations: Operations;
  readonly #fd: number;
  readonly #sector: number;
  readonly #pool = new BufferPool(MEMORY, PIECE);
  /** In the order in which they came. */
  readonly #parts: Part[] = [];

  /** `sector`: what the disk takes, bytes; at most a page. */
  constructor(engine: Engine, operations: Operations, fd: number, sector: number) {
    this.#engine = engine;
    this.#operations = operations;
    this.#fd = fd;
    this.#sector = sector;
  }

  /** Does the disk take this range, to or from memory at this address, as it is? */
  isWhole(position: number, length: number, address: number): boolean {
    const sector = this.#sector;
    return position % sector === 0 && length % sector === 0 && address % sector === 0;
  }

  /** `bytes` stays as it is until `owner` is told. */
  read(position: number, bytes: Uint8Array, owner: Completion): void {
    this.#add(false, position, bytes, false, owner);
  }

  /** `bytes` stays as it is until `owner` is told. */
  write(position: number, bytes: Uint8Array, durable: boolean, owner: Completion): void {
    this.#add(true, position, bytes, durable, owner);
  }

  /** Gives the memory back; only when nothing is pending. */
  free(): void {
    this.#pool.free();
  }

  #add(writes: boolean, position: number, bytes: Uint8Array, durable: boolean, owner: Completion) {
    const from = position - position % this.#sector;
    const to = Math.ceil((position + bytes.length) / this.#sector) * this.#sector;
    this.#parts.push({ writes, position, bytes, durable, owner, from, to, done: 0, buffer: -1 });
    this.#startNext(this.#parts.length - 1);
  }

  /** Starts what waits, from this one on, first come first served. */
  #startNext(first: number): void {
    for (let i = first; i < this.#parts.length; i++) {
      const part = this.#parts[i]!;
      if (part.buffer >= 0 || part.writes && this.#mustWait(part, i)) continue;
      part.buffer = this.#pool.acquire(Math.min(PIECE, part.to - part.from));
      if (part.buffer >= 0) this.#go(part);
    }
  }

  /** Does one that came before write to the same sectors? */
  #mustWait({ from, to }: Part, index: number): boolean {
    for (let i = 0; i < index; i++) {
      const other = this.#parts[i]!;
      if (other.writes && other.from < to && from < other.to) return true;
    }
    return false;
  }

  /** Begins the next piece. */
  #go(part: Part): void {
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
    // What is overwritten as a whole is not read: it may be a sector that cannot be.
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
    else this.#go(part);
  }

  #end(part: Part, result: number): void {
    this.#pool.release(part.buffer);
    this.#parts.splice(this.#parts.indexOf(part), 1);
    this.#startNext(0);
    part.owner.completed(0, result);
  }
}
