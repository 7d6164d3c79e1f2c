/** Two simulated replicas, for tests of one particular sequence of events. */

import { type Metadata, readMetadata } from "../../src/volume/disk/format.ts";
import type { Superblock } from "../../src/volume/disk/superblock.ts";
import { World, type WorldOptions } from "./harness.ts";
import { Cluster } from "./register.ts";

/** The replicas alpha (index 0) and beta (index 1), with their register. */
export class Pair {
  readonly world: World;
  readonly cluster: Cluster;

  constructor(options: WorldOptions = {}) {
    this.world = new World(options);
    this.cluster = new Cluster(this.world);
  }

  /** Returns a pair in which alpha is Primary, and both replicas are connected and in sync. */
  static settled(options: WorldOptions = {}): Pair {
    const pair = new Pair(options);
    pair.world.start(0);
    pair.world.start(1);
    pair.settle(20);
    pair.take(0);
    pair.settle(2000);
    return pair;
  }

  /** Restarts a node's agent, after a reboot if `boot` is set. */
  restart(index: number, boot = false): void {
    this.cluster.forget(index);
    this.world.start(index, boot);
  }

  /** Kills a node's agent. With `power`, all unflushed writes on its disk are lost too. */
  fail(index: number, power: boolean): void {
    const { disk } = this.world.nodes[index]!;
    const stable = new Map(disk.stable);
    this.world.crash(index, power);
    if (!power) return;
    for (const block of disk.cache.keys()) {
      disk.cache.set(block, stable.get(block) ?? 0);
      disk.stable.set(block, stable.get(block) ?? 0);
    }
  }

  /** Lets a node take the group. Its proposal is chosen immediately. */
  take(index: number): void {
    const node = this.world.nodes[index]!;
    this.cluster.read(node);
    if (!this.cluster.mayTake(node)) throw new Error(`${node.name} may not take`);
    this.cluster.take(node);
    this.settle(50);
  }

  /**
   * Advances the time and chooses all proposals promptly. Only the `reading` nodes receive records
   * and leases.
   */
  settle(milliseconds: number, reading: readonly number[] = [0, 1]): void {
    for (let passed = 0; passed < milliseconds; passed += 10) {
      this.world.run(10);
      while (this.cluster.proposals.length > 0) this.cluster.apply(0);
      for (const index of reading) this.cluster.read(this.world.nodes[index]!);
    }
  }

  /** Reads a node's superblock from its disk. */
  superblock(index: number): Superblock {
    return this.#metadata(index).superblock;
  }

  /** Reads the extents in a node's activity log from its disk. */
  logExtents(index: number): readonly number[] {
    return this.#metadata(index).logExtents;
  }

  /** Counts the dirty blocks in the bitmap on a node's disk. */
  dirtyOnDisk(index: number): number {
    return this.#metadata(index).bitmaps[0]!.count;
  }

  #metadata(index: number): Metadata {
    const { disk, wanted: size } = this.world.nodes[index]!;
    return readMetadata(disk.region(size), { volume: "data", size });
  }
}
