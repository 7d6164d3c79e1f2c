/** A pair of simulated replicas with seals, and the faults and commands that concern damage. */
import assert from "node:assert/strict";
import type { RepairOrder } from "../../src/volume/integrity_types.ts";
import { RequestKind, type VolumeOperation } from "../../src/volume/types.ts";
import { openVolume } from "../../src/volume/volume.ts";
import type { WorldOptions } from "./harness.ts";
import { Pair } from "./pair.ts";
import { sealStore } from "./seal_store.ts";

export const EIO = 5;
/** The value of every block after the start. */
export const GOOD = 1;
export const ROT = 4711;

/** Alpha is Primary of two extents, all of whose blocks have been written and flushed. */
export class DamagedPair {
  readonly pair: Pair;
  readonly records = [new Map<number, Uint32Array>(), new Map<number, Uint32Array>()] as const;
  primary = 0;

  constructor(options: WorldOptions = {}) {
    const open: typeof openVolume = (io, init, metadata) => {
      const node = init.node === "alpha" ? 0 : 1;
      const seals = sealStore(this.records[node], node, () => this.pair.world);
      return openVolume({ ...io, seals }, { ...init, probesDisk: true }, metadata);
    };
    this.pair = Pair.settled({ extents: 2, onIoError: "detach", ...options, open });
    this.write(0, 2048);
    this.request(RequestKind.Flush, 0);
  }

  get nodes() {
    return this.pair.world.nodes;
  }

  integrity(index = this.primary) {
    return this.nodes[index]!.volume!.report().integrity!;
  }

  /** The content of a block on both disks. */
  values(block: number): number[] {
    return this.nodes.map(({ disk }) => disk.get(block));
  }

  rot(index: number, block: number, value = ROT): void {
    this.nodes[index]!.disk.write(block, value, true);
  }

  /** Makes a block unreadable, and destroys its content. */
  bad(index: number, block: number): void {
    this.rot(index, block, -7);
    this.nodes[index]!.disk.badBlocks.add(block);
  }

  until(what: string, condition: () => boolean): void {
    for (let round = 0; round === 0 || !condition(); round++) {
      assert.ok(round < 4000, `timed out waiting for ${what}`);
      this.pair.settle(10);
    }
  }

  request(kind: RequestKind, first: number, blocks = 1) {
    const request = this.pair.world.request(this.primary, kind, first, blocks);
    this.until("an answer", () => request.answered !== null);
    return request;
  }

  /** Returns the value that was written. */
  write(first: number, blocks = 1): number {
    const { answered, value } = this.request(RequestKind.Write, first, blocks);
    assert.equal(answered, 0);
    return value;
  }

  /** Returns the distinct values, or the errno. */
  read(first: number, blocks = 1): number[] | number {
    const request = this.request(RequestKind.Read, first, blocks);
    return request.answered || [...new Set(this.pair.world.dataOf(request))];
  }

  /** Runs a command to its end, and returns any refusal. */
  operate(what: VolumeOperation, order: RepairOrder = {}): string | null {
    const node = this.nodes[this.primary]!;
    node.volume!.handleCommand({ type: "operate", id: 0, what, ...order });
    this.until(what, () => !node.report!.peers[0]!.verify && !this.integrity().repairing);
    this.pair.settle(600);
    return node.asks.findLast((ask) => ask.type === "operated")!.error;
  }

  /** Waits until both replicas are connected members. */
  synchronize(): void {
    this.pair.world.setLink(true);
    this.pair.settle(100);
    this.until("the resync", () => {
      const { connection, disk } = this.nodes[this.primary]!.report!.peers[0]!;
      return connection === "Connected" && disk === "UpToDate";
    });
  }

  /** Cuts the power of the Primary, and lets the other node take over. */
  failOver(): void {
    this.pair.fail(this.primary, true);
    this.primary = 1 - this.primary;
    this.until("a take", () => this.pair.cluster.mayTake(this.nodes[this.primary]!));
    this.pair.take(this.primary);
  }

  /** Boots the node that has failed. */
  revive(): void {
    this.pair.restart(1 - this.primary, true);
    this.synchronize();
  }
}
