/** Two production replicas with snapshot layers in simulated time, and what can happen to them. */
import assert from "node:assert/strict";
import type { Source } from "../../../src/backup/image.ts";
import { CHUNK_BLOCKS } from "../../../src/sim/checks/store_watch.ts";
import { valuesOf } from "../../../src/sim/hardware/store_disk.ts";
import { SnapshotLayer } from "../../../src/snapshot/layer.ts";
import type { LayerCommand } from "../../../src/volume/layer_types.ts";
import { RequestKind, type VolumeOperation } from "../../../src/volume/types.ts";
import { openVolume } from "../../../src/volume/volume.ts";
import type { SnapshotLabel } from "../../../src/wire/snapshot_frames.ts";
import { Stores } from "../../snapshot/stores.ts";
import { BLOCK, FakeDisk } from "../../volume/fake_disk.ts";
import { Pair } from "../../volume/pair.ts";

/** A simulated block has one value, which fills all its bytes in a copy. */
export function bytesOf(values: readonly number[]): Uint8Array {
  const words = new Int32Array(values.length * BLOCK / 4);
  values.forEach((value, i) => value && words.fill(value, i * BLOCK / 4, (i + 1) * BLOCK / 4));
  return new Uint8Array(words.buffer);
}

/** One volume, from its creation. */
export class Replicas {
  primary = 0;
  readonly pair: Pair;
  readonly #stores = new Stores(96);

  /** Volumes with different serial numbers have different generations. */
  constructor(serial: number, lineage = "first") {
    // The simulator's checks of snapshots are left out, because they assume that no block decays.
    const open: typeof openVolume = (io, given, metadata) => {
      const init = { ...given, survivor: true };
      const node = this.pair.world.nodes.find(({ name }) => name === init.node)!;
      const site = this.#stores.sites[node.index]!;
      site.store.crash(false, this.pair.world.random);
      const store = this.#stores.storeIo(site.store, node, io);
      return site.layer = new SnapshotLayer(
        io,
        store,
        init,
        (io) => openVolume(io, init, metadata),
      );
    };
    const { world, cluster } = this.pair = new Pair({ seed: serial, extents: 1, open });
    this.#stores.world = world;
    cluster.lineage = lineage;
    // As in a real cluster, the first take creates a generation.
    cluster.generations = serial * 10_000;
    cluster.register.owner = { node: 1, life: 0 };
    for (const index of [0, 1]) world.start(index);
    this.#take(0);
    this.synchronize();
  }

  /** The latest report of a replica. */
  report(index = this.primary) {
    return this.pair.world.nodes[index]!.report!;
  }

  /** Lets time pass until the condition holds. */
  until(what: string, condition: () => boolean): void {
    for (let round = 0; round === 0 || !condition(); round++) {
      assert.ok(round < 2000, `timed out waiting for ${what}`);
      this.pair.settle(20);
    }
  }

  /** Waits until both replicas are in sync. */
  synchronize(): void {
    this.pair.world.setLink(true);
    this.until("the resync", () =>
      [0, 1].every((index) => {
        const { disk, peers: [peer] } = this.report(index);
        return disk === "UpToDate" && peer!.disk === disk && !peer!.resync;
      }));
  }

  /** Writes or zeroes a block, and returns its value. */
  write(block: number, kind = RequestKind.Write): number {
    const request = this.pair.world.request(this.primary, kind, block);
    this.until("a write", () => request.answered === 0);
    return request.value;
  }

  /** Runs a command in the Primary's snapshot layer, and returns its result. */
  order(order: LayerCommand): string | null {
    const result = this.#stores.order(this.primary, order);
    this.until(order.what, () => result() !== undefined && !this.report().store!.rollingBack);
    return result()!;
  }

  /** Runs an administrator's command. A verification runs to its end. */
  operate(what: VolumeOperation, index = this.primary, order = {}): void {
    this.pair.world.nodes[index]!.volume!.handleCommand({ type: "operate", id: 0, what, ...order });
    this.until(what, () => !this.report().peers[0]!.verify);
  }

  /** Disconnects the replicas, kills the Primary and restarts it, and lets a node take over. */
  crash(successor: number): void {
    this.pair.world.setLink(false);
    this.pair.fail(this.primary, false);
    this.pair.restart(this.primary);
    this.#take(successor);
  }

  /** Moves the volume to the other node in an orderly way. */
  move(): void {
    const node = this.pair.world.nodes[this.primary]!;
    node.volume!.handleCommand({ type: "demote", forced: false });
    this.until("the demotion", () => this.report().role === "Secondary");
    this.pair.cluster.release(node);
    this.#take(node.peer);
  }

  /** The disconnected Secondary takes over, although the Primary has continued without it. */
  usurp(): void {
    const { register } = this.pair.cluster;
    const { replicaId, generation } = this.report(1 - this.primary);
    const owner = { node: 1 - this.primary, life: 0 };
    Object.assign(register, { upToDate: [replicaId], generation, owner });
    register.version++;
    this.#take(1 - this.primary);
  }

  /** Reconnects after a split brain, and discards the Secondary's data. */
  reunite(): void {
    this.pair.world.setLink(true);
    this.until("the split brain", () => this.report(1 - this.primary).split !== undefined);
    this.operate("discard", 1 - this.primary);
    this.synchronize();
  }

  /** Gives the Secondary an empty disk. */
  replaceDisk(): void {
    const { world } = this.pair;
    const node = world.nodes[1 - this.primary]!;
    const replicaId = `${node.name}-${node.life}`;
    this.crash(this.primary);
    this.pair.fail(node.index, false);
    const disk = new FakeDisk(world.format(node.index, replicaId), world.layout.size, {});
    Object.assign(node, { replicaId, disk });
    this.pair.restart(node.index);
    this.synchronize();
  }

  /** Enlarges the volume. */
  resize(size: number): void {
    for (const node of this.pair.world.nodes) node.resize(size);
    this.until("the resize", () => [0, 1].every((index) => this.report(index).size === size));
    this.synchronize();
  }

  /** Reads a snapshot on a node. As over NBD, changes are known only if that node has the base. */
  source(index: number, { id, size }: SnapshotLabel, base: SnapshotLabel | undefined): Source {
    const layer = this.#stores.sites[index]!.layer!;
    const chunks = Array.from({ length: size / BLOCK / CHUNK_BLOCKS }, (): number[] => []);
    for (const i of chunks.keys()) layer.readChunk(id, i, (data) => chunks[i] = valuesOf(data!));
    this.until("the snapshot", () => chunks.every(({ length }) => length > 0));
    const values = chunks.flat();
    const part = (at: number, length: number) => values.slice(at / BLOCK, (at + length) / BLOCK);
    const readChanges = (at: number, length: number) => {
      const maskOf = layer.changes(base!.id, id);
      return Promise.resolve(
        part(at, length).flatMap((value, i) => {
          const mask = maskOf(Math.floor((at / BLOCK + i) / CHUNK_BLOCKS));
          return mask >> i % CHUNK_BLOCKS & 1 ? { offset: i * BLOCK, data: bytesOf([value]) } : [];
        }),
      );
    };
    return {
      read: (at, length) => Promise.resolve(bytesOf(part(at, length))),
      readChanges: layer.snapshots.some((each) => each.id === base?.id) ? readChanges : null,
    };
  }

  #take(index: number): void {
    this.until("a take", () => this.pair.cluster.mayTake(this.pair.world.nodes[index]!));
    this.pair.take(this.primary = index);
    this.until("the promotion", () => this.report().role === "Primary");
  }
}
