/** Two running replicas with snapshot stores, for tests of one particular sequence of events. */
import assert from "node:assert/strict";
import { CHUNK_BLOCKS } from "../../src/sim/checks/store_watch.ts";
import { RequestKind } from "../../src/volume/types.ts";
import type { Request, WorldOptions } from "../volume/harness.ts";
import { Pair } from "../volume/pair.ts";
import { sealStore } from "../volume/seal_store.ts";
import { Stores } from "./stores.ts";

/** Node 0 is Primary at first, and both replicas are in sync. */
export class Story extends Stores {
  readonly pair: Pair;

  constructor(slots = 16, options: WorldOptions = {}, hasSeals = false) {
    super(slots);
    const records = [new Map<number, Uint32Array>(), new Map<number, Uint32Array>()];
    const open: typeof this.open = (io, init, metadata) => {
      const node = init.node === "alpha" ? 0 : 1;
      const seals = sealStore(records[node]!, node, () => this.world);
      return this.open(hasSeals ? { ...io, seals } : io, init, metadata);
    };
    this.pair = new Pair({ ...options, open });
    this.world = this.pair.world;
    for (const index of [0, 1]) this.world.start(index);
    this.pair.settle(20);
    this.pair.take(0);
    this.pair.settle(2000);
  }

  /** The names of the snapshots on both nodes. */
  get names(): string[][] {
    return this.sites.map(({ names }) => names);
  }

  /** Begins a write to the first block of a chunk. */
  begin(chunk: number, kind = RequestKind.Write): Request {
    return this.world.request(0, kind, chunk * CHUNK_BLOCKS);
  }

  /** Writes to chunks, and expects that to succeed promptly. */
  write(...chunks: number[]): void {
    const requests = chunks.map((chunk) => this.begin(chunk));
    this.pair.settle(20);
    assert.deepEqual(requests.map(({ answered }) => answered), chunks.map(() => 0));
  }

  /** Takes a snapshot, and returns the result. */
  snapshot(name: string): string | null | undefined {
    const result = this.create(0, name);
    this.pair.settle(20);
    return result();
  }

  /** Expects that these chunks of a snapshot can be read and are correct. */
  check(index: number, id: string, ...chunks: number[]): void {
    const before = this.verified;
    for (const chunk of chunks) this.verify(index, id, chunk * CHUNK_BLOCKS);
    this.pair.settle(20);
    assert.equal(this.verified - before, chunks.length);
  }

  /** Kills the Secondary, and starts it again after `meanwhile`. */
  restartSecondary(meanwhile = () => {}, power = false): void {
    this.pair.fail(1, power);
    meanwhile();
    this.pair.restart(1, power);
    this.pair.settle(3000);
  }
}
