/**
 * Adds snapshot stores to a simulated pair of replicas, and checks these invariants:
 *
 * - A read returns exactly what the volume had submitted to its disk before the cut.
 * - A snapshot has the same content on both replicas.
 * - Every block in which two snapshots differ is reported as changed.
 * - A snapshot can be read until it is deleted, unless a fault explains its loss.
 */
import assert from "node:assert/strict";
import { CHUNK_BYTES } from "../../src/snapshot/format.ts";
import { SnapshotLayer } from "../../src/snapshot/layer.ts";
import type { SnapshotOrder } from "../../src/volume/layer_types.ts";
import type { VolumeInit, VolumeIo } from "../../src/volume/types.ts";
import { openVolume, type Volume } from "../../src/volume/volume.ts";
import { BLOCK } from "../volume/fake_disk.ts";
import type { FakeNode } from "../volume/fake_node.ts";
import type { World } from "../volume/harness.ts";
import { FakeStore, valuesOf } from "./fake_store.ts";

/** The blocks in a chunk. */
export const CHUNK_BLOCKS = CHUNK_BYTES / BLOCK;

type Image = Map<number, number>;

/** The snapshots of one node. */
export class Site {
  readonly store: FakeStore;
  layer: SnapshotLayer | null = null;
  /** Whether the next agent has the store in its configuration. */
  isConfigured = true;
  /** Whether a fault may have cost snapshots without an event that names them. */
  isExcused = false;
  /** The expected content, by the id of the snapshot. */
  readonly images = new Map<string, Image>();
  /** The names of the snapshots that were reported, and not reported as lost or deleted. */
  readonly promised = new Set<string>();
  /** The changes that the volume has submitted and that are not complete, by tag. */
  readonly submitted = new Map<number, { left: number; blocks: Image }>();

  constructor(slots: number) {
    this.store = new FakeStore(slots);
  }

  /** The names of the snapshots. */
  get names(): string[] {
    return this.layer?.snapshots.map(({ name }) => name) ?? [];
  }

  /** What the disk will hold when all submitted changes are complete. */
  imageOf({ disk }: FakeNode): Image {
    const changes = [...this.submitted.values()].flatMap(({ blocks }) => [...blocks]);
    return new Map([...disk.cache, ...changes].filter(([, value]) => value !== 0));
  }
}

/** The stores of both nodes. */
export class Stores {
  readonly sites: readonly [Site, Site];
  world!: World;
  /** The number of chunks that were read and found to be correct. */
  verified = 0;
  readonly #reported = new Map<string, Image>();
  #orders = 1000;

  constructor(slots: number) {
    this.sites = [new Site(slots), new Site(slots)];
  }

  /** For `WorldOptions.open`. */
  readonly open = (io: VolumeIo, init: VolumeInit, metadata: Uint8Array): Volume => {
    const node = this.world.nodes.find(({ name }) => name === init.node)!;
    const site = this.sites[node.index]!;
    site.submitted.clear();
    site.layer = null;
    if (!site.isConfigured || init.cacheLost) site.isExcused = true;
    if (!site.isConfigured) return openVolume(io, init, metadata);
    const store = site.store.open(this.world, node, io);
    const { randomId } = store;
    // Any of these ids may become the id of an automatic snapshot.
    store.randomId = () => {
      const id = randomId();
      site.images.set(id, site.imageOf(node));
      return id;
    };
    const layer = new SnapshotLayer(this.#checked(site, io), store, init, (inner) => {
      const volume = openVolume(recorded(site, node, inner), init, metadata);
      const done = volume.done.bind(volume);
      volume.done = (tag, errno) => {
        const change = site.submitted.get(tag);
        if (change !== undefined && --change.left === 0) site.submitted.delete(tag);
        done(tag, errno);
      };
      return volume;
    });
    const control = layer.control.bind(layer);
    layer.control = (peer, message) => {
      if (message.type === "CUT") site.images.set(message.label.id, site.imageOf(node));
      control(peer, message);
    };
    return site.layer = layer;
  };

  /** Gives an order. The returned function returns its result, or undefined while there is none. */
  order(index: number, order: SnapshotOrder): () => string | null | undefined {
    const id = ++this.#orders;
    this.sites[index]!.layer!.order({ type: "snapshot", id, ...order });
    const { asks } = this.world.nodes[index]!;
    return () => asks.filter((ask) => ask.type === "operated").find((ask) => ask.id === id)?.error;
  }

  /** Orders a snapshot whose id is its name. */
  create(index: number, name: string): () => string | null | undefined {
    const site = this.sites[index]!;
    if (!site.images.has(name)) site.images.set(name, site.imageOf(this.world.nodes[index]!));
    const label = { id: name, name, at: 0, kind: "manual", frozen: false };
    return this.order(index, { what: "cut", label });
  }

  /** Begins to read the chunk that contains a block, and checks the result when it arrives. */
  verify(index: number, id: string, block: number): void {
    const site = this.sites[index]!;
    const chunk = Math.floor(block / CHUNK_BLOCKS);
    site.layer!.readChunk(id, chunk, (data) => {
      if (data === null) return;
      const found = valuesOf(data);
      const expected = found.map((_, i) => site.images.get(id)!.get(chunk * CHUNK_BLOCKS + i) ?? 0);
      assert.deepEqual(found, expected, `chunk ${chunk} of ${id} on node ${index} has changed`);
      this.verified++;
    });
  }

  /** Checks the changes that are reported between two snapshots. */
  verifyChanges(index: number, older: string, newer: string): void {
    const { layer, images } = this.sites[index]!;
    const changedBlocks = layer!.changes(older, newer);
    for (const [block, value] of images.get(newer)!) {
      if (images.get(older)!.get(block) === value) continue;
      assert.ok(
        changedBlocks(Math.floor(block / CHUNK_BLOCKS)) >> block % CHUNK_BLOCKS & 1,
        `the change of block ${block} is missing`,
      );
    }
  }

  #checked(site: Site, io: VolumeIo): VolumeIo {
    return {
      ...io,
      note: (note) => {
        if (note.rule === "store-failed") site.isExcused = true;
        if (note.rule === "snapshot-dropped" || note.rule === "snapshot-deleted") {
          site.promised.delete(/snapshot (\S+) on/.exec(note.text)![1]!);
          assert.ok(site.isExcused || !/damaged|without the store/.test(note.text), note.text);
        }
        io.note(note);
      },
      report: (report) => {
        const { snapshots, sizeBytes } = report.store!;
        for (const { id, name } of snapshots.filter(({ name }) => !site.promised.has(name))) {
          site.promised.add(name);
          const image = site.images.get(id)!;
          assert.deepEqual(image, this.#reported.get(id) ?? image, `the replicas of ${id} differ`);
          this.#reported.set(id, image);
        }
        if (sizeBytes > 0 && !site.isExcused) {
          assert.equal(snapshots.length, site.promised.size, "a snapshot has vanished");
        }
        io.report(report);
      },
    };
  }
}

function recorded({ submitted }: Site, node: FakeNode, io: VolumeIo): VolumeIo {
  const record = (tag: number, offset: number, length: number, values: readonly number[]) => {
    const change = submitted.get(tag) ?? { left: 0, blocks: new Map() };
    submitted.set(tag, change);
    change.left++;
    for (let i = 0; i < length / BLOCK; i++) change.blocks.set(offset / BLOCK + i, values[i] ?? 0);
  };
  return {
    ...io,
    write(tag, offset, length, buffer, at, durable) {
      record(tag, offset, length, node.buffers.get(buffer)!.slice(at / BLOCK));
      io.write(tag, offset, length, buffer, at, durable);
    },
    zero(tag, offset, length, keepAllocated) {
      record(tag, offset, length, []);
      io.zero(tag, offset, length, keepAllocated);
    },
  };
}
