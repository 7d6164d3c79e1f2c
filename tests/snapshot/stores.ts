/** Adds the simulator's snapshot stores, and its checks of them, to a pair of replicas. */
import assert from "node:assert/strict";
import { CHUNK_BLOCKS, type Image, StoreWatch } from "../../src/sim/checks/store_watch.ts";
import { StoreDisk, valuesOf } from "../../src/sim/hardware/store_disk.ts";
import type { StoreIo } from "../../src/snapshot/types.ts";
import type { Region } from "../../src/volume/disk/format.ts";
import { EXTENT_BLOCKS, EXTENT_BYTES } from "../../src/volume/disk/layout.ts";
import type { LayerCommand } from "../../src/volume/layer_types.ts";
import type { VolumeInit, VolumeIo } from "../../src/volume/types.ts";
import { openVolume, type Volume } from "../../src/volume/volume.ts";
import { BLOCK } from "../volume/fake_disk.ts";
import type { FakeNode } from "../volume/fake_node.ts";
import type { World } from "../volume/harness.ts";

/** The stores of both nodes. */
export class Stores {
  readonly sites: readonly [StoreWatch, StoreWatch];
  world!: World;
  /** The boot in which each node's agent last started. */
  readonly #boots = [0, 0];
  #orders = 1000;
  #handles = 1e9;

  constructor(slots: number) {
    const common = new Map<string, Image>();
    const site = (name: string) => new StoreWatch(new StoreDisk("data", name, slots), common);
    this.sites = [site("alpha"), site("beta")];
  }

  /** The number of chunks that were read and found to be correct. */
  get verified(): number {
    return this.sites[0].verified + this.sites[1].verified;
  }

  /** Pass this as `WorldOptions.open`. */
  readonly open = (io: VolumeIo, init: VolumeInit, metadata: Region): Volume => {
    const node = this.world.nodes.find(({ name }) => name === init.node)!;
    const site = this.sites[node.index]!;
    site.store.crash(node.boots !== this.#boots[node.index], this.world.random);
    this.#boots[node.index] = node.boots;
    return site.open({
      io,
      init,
      store: site.store.isConfigured ? this.storeIo(site.store, node, io) : null,
      open: (io) => openVolume(io, init, metadata),
      blocks: () => node.disk.cache,
      buffer: (handle) => node.buffers.get(handle)!,
    });
  };

  /** Sends a command. The returned function gives its result, or undefined while there is none. */
  order(index: number, order: LayerCommand): () => string | null | undefined {
    const id = ++this.#orders;
    this.sites[index]!.layer!.handleCommand({ type: "snapshot", id, ...order });
    const { asks } = this.world.nodes[index]!;
    return () => asks.filter((ask) => ask.type === "operated").find((ask) => ask.id === id)?.error;
  }

  /** Requests a snapshot whose id is its name. */
  create(index: number, name: string): () => string | null | undefined {
    const label = { id: name, name, at: 0, kind: "manual", frozen: false };
    return this.order(index, { what: "cut", label });
  }

  /** Begins to read the chunk that contains a block, and checks the result when it arrives. */
  verify(index: number, id: string, block: number): void {
    this.sites[index]!.verify(id, Math.floor(block / CHUNK_BLOCKS));
  }

  /** The extents of a snapshot that are reported as empty, after checking that they are. */
  emptyExtents(index: number, id: string): number[] {
    const { layer, images } = this.sites[index]!;
    const size = layer!.snapshots.find((label) => label.id === id)?.size ?? EXTENT_BYTES;
    const empty = [...Array(Math.ceil(size / EXTENT_BYTES)).keys()].filter(layer!.emptiness(id));
    for (const block of images.get(id)?.keys() ?? []) {
      assert.ok(!empty.includes(Math.floor(block / EXTENT_BLOCKS)), `${id} hides block ${block}`);
    }
    return empty;
  }

  /** The store as the present agent of a node uses it. */
  storeIo(store: StoreDisk, node: FakeNode, io: VolumeIo): StoreIo {
    const { world } = this;
    const { life, index } = node;
    const opened = store.open({
      beforeResync: true,
      later(run) {
        const dueAt = world.now + store.latency;
        if (node.life === life) world.pending.push({ what: "store", node: index, dueAt, run });
      },
      readBlocks(first, length, done) {
        const values = () => Array.from({ length }, (_, i) => node.disk.get(first + i));
        const run = () => done(values(), node.disk.readErrno(first, length));
        world.pending.push({ what: "disk chunk", node: index, run });
      },
      retain: (buffer) => {
        node.buffers.set(++this.#handles, [...node.buffers.get(buffer)!]);
        return this.#handles;
      },
      fill: (buffer, bytes) => node.buffers.set(buffer, valuesOf(bytes)),
      send: (message) => io.sendControl(0, message),
    });
    // This disk has a hole wherever it holds zeroes.
    const holeEnd = (offset: number) =>
      node.disk.cache.entries().reduce(
        (end, [block, value]) =>
          value && block * BLOCK >= offset ? Math.min(end, block * BLOCK) : end,
        Infinity,
      );
    return { ...opened, holeEnd };
  }
}
