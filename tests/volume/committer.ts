/** A client that commits to a pair of simulated replicas, one round trip at a time. */
import assert from "node:assert/strict";
import { RequestKind } from "../../src/volume/types.ts";
import { FrameKind } from "../../src/wire/link_frames.ts";
import { isFrame, type Request, type WorldOptions } from "./harness.ts";
import { Pair } from "./pair.ts";

/** The simulated times, in milliseconds. The disks take no time. */
const ROUND_TRIP = 1;
const GAP_IN_BURST = 0.02;

/**
 * Alpha is Primary. A *script* lists requests that wait for each other: a digit is that number of
 * concurrent writes, `F` a FLUSH, `U` a write with FUA, `T` a TRIM and `Z` a ZERO.
 */
export class Committer {
  readonly pair: Pair;
  /** The number of FLUSH frames that beta has received. */
  peerFlushes = 0;
  /** The last acknowledged value of each block. */
  readonly #values = new Map<number, number>();
  #block = 0;

  constructor(options: WorldOptions = {}, pair?: Pair) {
    this.pair = pair ?? Pair.settled({ extents: 1, volatileCache: true, ...options });
    this.world.onDeliver = (_, frame) => this.peerFlushes += +isFrame(frame, FrameKind.Flush);
  }

  get world() {
    return this.pair.world;
  }

  /** Repeats a script until the Primary has learned it. */
  learn(script: string): this {
    for (let n = 0; n < 40; n++) this.run(script);
    return this;
  }

  /** Returns the number of round trips. Each FLUSH must leave all writes durable on both disks. */
  run(script: string): number {
    let trips = 0;
    for (const step of script) {
      const requests = this.send(step);
      for (this.pass(); requests.some(({ answered }) => answered === null); trips++) {
        assert.ok(trips < 10 * script.length, `no answer to ${step}`);
        this.roundTrip();
      }
      assert.ok(requests.every(({ answered }) => answered === 0));
      if (step === "F") this.assertDurable();
    }
    return trips;
  }

  /** Submits one step of a script. */
  send(step: string): Request[] {
    if (step === "F") return [this.world.request(0, RequestKind.Flush)];
    const kind = { T: RequestKind.Trim, Z: RequestKind.Zero }[step] ?? RequestKind.Write;
    return Array.from({ length: Number(step) || 1 }, (_, index) => {
      if (index > 0) this.pass(GAP_IN_BURST);
      const block = this.#block++ % 7;
      const request = this.world.request(0, kind, block, 1, step === "U");
      this.#values.set(block, request.value);
      return request;
    });
  }

  /** Advances the time and completes disk I/O, but delivers no frame. */
  pass(milliseconds = 2 * GAP_IN_BURST): void {
    const { world } = this;
    world.now += milliseconds;
    for (const { volume } of world.nodes) volume?.tick(world.now);
    for (let place = 0; place < world.pending.length;) {
      place = world.perform(place) ? 0 : place + 1;
    }
  }

  /** Delivers the frames that are in transit, and then their answers. */
  roundTrip(): void {
    for (const node of [1, 0]) {
      this.pass(node === 0 ? ROUND_TRIP : 0);
      while (this.world.deliver(node));
    }
    this.pass(0);
  }

  /** Asserts that these nodes would keep every write in a power failure. */
  assertDurable(nodes: readonly number[] = [0, 1]): void {
    for (const node of nodes) {
      const { disk, name } = this.world.nodes[node]!;
      for (const [block, value] of this.#values) {
        assert.equal(disk.stable.get(block) ?? 0, value, `block ${block} on ${name}`);
      }
    }
  }
}
