/**
 * The disk of a simulated snapshot store. It holds real bytes, so the production format is used. A
 * write that a crash interrupts is torn between sectors, and stays in a volatile cache.
 */
import { CHUNK_BYTES, emptyStore } from "../../snapshot/format.ts";
import { type Done, MEMORY_BYTES, type StoreIo } from "../../snapshot/types.ts";
import { BLOCK_BYTES } from "../../volume/disk/layout.ts";
import type { SeededRandom } from "../ground/seeded_random.ts";
import { EXACT_SUMS, valueSums } from "./block_values.ts";

const SECTOR = 512;

/** The value of each block in a chunk. A block holds its value in its first four bytes. */
export function valuesOf(data: Uint8Array): number[] {
  const view = new DataView(data.buffer, data.byteOffset);
  const length = data.length / BLOCK_BYTES;
  return Array.from({ length }, (_, i) => view.getInt32(i * BLOCK_BYTES));
}

/** The agent that has opened a store. No callback is called after that agent has ended. */
export interface StoreUser extends Pick<StoreIo, "beforeResync" | "retain" | "fill" | "send"> {
  /** Completes an operation of the store after the store's latency. */
  later(complete: () => void): void;
  /** Reads from the disk of the replica. */
  readBlocks(first: number, count: number, done: (values: number[], errno: number) => void): void;
}

/** The store of one replica. It outlives the node's agent. */
export class StoreDisk {
  readonly bytes: Uint8Array;
  /** The result of every operation. */
  errno = 0;
  hangs = false;
  /** The additional milliseconds that each operation takes. */
  latency = 0;
  /** Whether the next agent has the store in its configuration. */
  isConfigured = true;
  /** Whether anything but an agent has ever changed `bytes`. */
  isDamaged = false;
  readonly #name: string;
  readonly #memory = new Uint8Array(MEMORY_BYTES);
  readonly #writing = new Set<{ readonly offset: number; readonly data: Uint8Array }>();
  /** The durable content of the sectors that differ in the cache, by offset. */
  readonly #unflushed = new Map<number, Uint8Array>();
  #stalled: (() => void)[] = [];
  #ids = 0;

  /** `name` must be unique among the stores of the volume. */
  constructor(volume: string, name: string, slots: number) {
    this.#name = name;
    this.bytes = new Uint8Array((slots + 2) * CHUNK_BYTES);
    this.bytes.set(emptyStore(volume));
  }

  /** Ends errors, hangs and slowness. */
  repair(): void {
    this.errno = this.latency = 0;
    this.hangs = false;
    for (const resume of this.#stalled.splice(0)) resume();
  }

  /** Changes one bit, in the block at this fraction of the store's size. */
  damage(fraction: number): void {
    this.isDamaged = true;
    this.bytes[BLOCK_BYTES * Math.floor(fraction * this.bytes.length / BLOCK_BYTES) + 3]! ^= 1;
  }

  /** The agent has ended, or the power was lost. */
  crash(power: boolean, random: Pick<SeededRandom, "is">): void {
    for (const { offset, data } of this.#writing) {
      const share = random.is(0.5) ? 0.5 : random.is(0.5) ? 1 : 0;
      for (let at = offset; at < offset + data.length; at += SECTOR) {
        if (!random.is(share)) continue;
        if (!this.#unflushed.has(at)) this.#unflushed.set(at, this.bytes.slice(at, at + SECTOR));
        this.bytes.set(data.subarray(at - offset, at - offset + SECTOR), at);
      }
    }
    this.#writing.clear();
    this.#stalled = [];
    if (!power) return;
    for (const [at, durable] of this.#unflushed) if (random.is(0.5)) this.bytes.set(durable, at);
    this.#unflushed.clear();
  }

  /** Returns the interface for an agent that is starting. */
  open({ later, readBlocks, ...user }: StoreUser): StoreIo {
    const memory = this.#memory;
    const submit = (done: Done, action: () => void): void =>
      later(() => {
        if (this.hangs) return void this.#stalled.push(() => submit(done, action));
        if (this.errno === 0) action();
        done(this.errno);
      });
    return {
      ...user,
      bytes: this.bytes.length,
      unusable: null,
      memory,
      sums: (blocks) => valueSums(valuesOf(blocks), blocks.length / BLOCK_BYTES, EXACT_SUMS).crcs,
      readData: (offset, length, at, done) =>
        readBlocks(offset / BLOCK_BYTES, length / BLOCK_BYTES, (values, errno) => {
          const view = new DataView(memory.buffer, at);
          values.forEach((value, i) => view.setInt32(i * BLOCK_BYTES, value));
          done(errno);
        }),
      read: (offset, length, at, done) =>
        submit(done, () => memory.set(this.bytes.subarray(offset, offset + length), at)),
      write: (offset, length, at, done) => {
        // The data is not copied, so that a premature reuse of the memory has an effect.
        const write = { offset, data: memory.subarray(at, at + length) };
        this.#writing.add(write);
        submit((errno) => {
          this.#writing.delete(write);
          done(errno);
        }, () => this.#write(offset, write.data));
      },
      flush: (done) => submit(done, () => this.#unflushed.clear()),
      whenOpened: (done) => submit(done, () => {}),
      reject: () => {},
      randomId: () => `${this.#name}-${++this.#ids}`,
    };
  }

  #write(offset: number, data: Uint8Array): void {
    this.bytes.set(data, offset);
    for (const at of this.#unflushed.keys()) {
      if (at >= offset && at < offset + data.length) this.#unflushed.delete(at);
    }
  }
}
