/** A snapshot store in memory, whose operations finish, fail or tear as the world decides. */
import { CHUNK_BYTES, emptyStore } from "../../src/snapshot/format.ts";
import { type Done, MEMORY_BYTES, type StoreIo } from "../../src/snapshot/types.ts";
import type { VolumeIo } from "../../src/volume/types.ts";
import { BLOCK } from "../volume/fake_disk.ts";
import type { FakeNode } from "../volume/fake_node.ts";
import type { World } from "../volume/harness.ts";

const SECTOR = 512;
/** Worlds run one at a time, so they can share the memory of their two nodes. */
const MEMORY = [new Uint8Array(MEMORY_BYTES), new Uint8Array(MEMORY_BYTES)];

/** The value of each block in a chunk. A block holds its value in its first four bytes. */
export function valuesOf(data: Uint8Array): number[] {
  const view = new DataView(data.buffer, data.byteOffset);
  return Array.from({ length: data.length / BLOCK }, (_, i) => view.getUint32(i * BLOCK));
}

/** The store of one node. It outlives the node's agent. */
export class FakeStore {
  readonly bytes: Uint8Array;
  errno = 0;
  hangs = false;
  /** The milliseconds that each operation takes. */
  latency = 0;
  /** The former content of what a killed process wrote, until the store is flushed. */
  #unflushed: [offset: number, before: Uint8Array][] = [];
  #stalled: (() => void)[] = [];
  #boots = 0;
  #counter = 0;

  constructor(slots: number) {
    this.bytes = new Uint8Array((slots + 2) * CHUNK_BYTES);
    this.bytes.set(emptyStore("data"));
  }

  /** Ends all faults. */
  repair(): void {
    this.errno = 0;
    this.hangs = false;
    for (const resume of this.#stalled.splice(0)) resume();
  }

  /** Returns the interface for an agent that is starting. */
  open(world: World, node: FakeNode, io: VolumeIo): StoreIo {
    if (node.boots !== this.#boots) {
      for (const [at, before] of this.#unflushed.splice(0).reverse()) this.bytes.set(before, at);
    }
    this.#boots = node.boots;
    const { life, index } = node;
    const memory = MEMORY[index]!;
    const submit = (done: Done, action: () => void, crash = (_power: boolean) => {}) => {
      const dueAt = world.now + this.latency;
      const run = () => {
        if (this.hangs) return void this.#stalled.push(() => submit(done, action, crash));
        if (this.errno === 0) action();
        done(this.errno);
      };
      if (node.life === life) world.pending.push({ what: "store", node: index, dueAt, run, crash });
    };
    return {
      bytes: this.bytes.length,
      beforeResync: true,
      unusable: null,
      memory,
      readData(offset, length, at, done) {
        const run = () => {
          const view = new DataView(memory.buffer, at);
          for (let i = 0; i < length; i += BLOCK) {
            view.setUint32(i, node.disk.get((offset + i) / BLOCK));
          }
          done(node.disk.readErrno(offset / BLOCK, length / BLOCK));
        };
        world.pending.push({ what: "disk chunk", node: index, run });
      },
      read: (offset, length, at, done) =>
        submit(done, () => memory.set(this.bytes.subarray(offset, offset + length), at)),
      write: (offset, length, at, done) => {
        const data = memory.subarray(at, at + length);
        submit(done, () => this.#write(offset, data), (power) => {
          if (!power) this.#unflushed.push([offset, this.bytes.slice(offset, offset + length)]);
          for (let i = 0; i < length; i += SECTOR) {
            if (world.random.is(0.5)) this.bytes.set(data.subarray(i, i + SECTOR), offset + i);
          }
        });
      },
      flush: (done) => submit(done, () => this.#unflushed = []),
      whenOpened: (done) => submit(done, () => {}),
      reject: () => {},
      retain: (buffer) => {
        const handle = 1e9 + ++this.#counter;
        node.buffers.set(handle, [...node.buffers.get(buffer)!]);
        return handle;
      },
      fill: (buffer, bytes) => node.buffers.set(buffer, valuesOf(bytes)),
      send: (message) => io.sendControl(0, message),
      randomId: () => `${node.name}-${++this.#counter}`,
    };
  }

  #write(offset: number, data: Uint8Array): void {
    this.bytes.set(data, offset);
    this.#unflushed = this.#unflushed.filter(([at, { length }]) =>
      at + length <= offset || at >= offset + data.length
    );
  }
}
