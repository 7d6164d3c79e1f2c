/** A `survivor` pair whose link is cut, with clients that write only when and where a test tells them to. */
import assert from "node:assert/strict";
import type { ClusterEvent } from "../../src/protocol/events.ts";
import type { Frame } from "../../src/protocol/messages.ts";
import type { Config } from "../../src/config/types.ts";
import { SeededRandom } from "../../src/sim/ground/seeded_random.ts";
import { createReplica } from "../../src/sim/hardware/replica.ts";
import { RequestKind } from "../../src/volume/types.ts";
import { DEADTIME, makeConfig } from "./configs.ts";
import { World } from "./world.ts";

export const NODES = ["a", "b"] as const;

/** Milliseconds that a probe for an address takes. */
const PROBE = 30;

interface Write {
  readonly node: string;
  readonly volume: string;
  readonly block: number;
}

function configWith(volumes: readonly string[]): Config {
  const config = makeConfig({ nodes: NODES, witnesses: [], quorum: "survivor" });
  const group = config.groups[0]!;
  const [resource, service] = group.resources;
  const resources = volumes.map((volume) => ({ ...resource!, id: `volume:${volume}`, volume }));
  return {
    ...config,
    cluster: { ...config.cluster, shrinkAfter: 3 * DEADTIME },
    volumes: volumes.map((name) => ({ ...config.volumes[0]!, name })),
    groups: [{ ...group, resources: [...resources, service!] }],
  };
}

/** `a` runs the group `web` until the cut; `b` takes it afterwards, in a later epoch. */
export class PartitionedPair {
  readonly world: World;
  readonly volumes: readonly string[];
  /** Each write goes to its own block, and has the block number as its content. */
  readonly acknowledged: Write[] = [];
  /** Sees every frame; null drops it. */
  wire: (frame: Frame) => Frame | null = (frame) => frame;
  #block = 0;

  constructor(volumes: readonly string[], seed = 1) {
    this.volumes = volumes;
    const config = configWith(volumes);
    const world = this.world = new World({ config, seed, wire: (frame) => this.wire(frame) });
    world.client.stop();
    world.allowsSplitBrain = true;
    world.allowDataLoss();
    for (const volume of config.volumes.slice(1)) {
      for (const name of NODES) {
        const disk = createReplica(volume, name, 1, false, true, new SeededRandom(seed));
        world.node(name).disks.set(volume.name, disk);
      }
    }
    world.startAll();
    const isJoint = () => NODES.every((name) => world.view(name).quorum.joint);
    const isReady = () => world.owner() === "a" && this.isInSync() && isJoint();
    world.until("a serves and b is in sync", isReady, 6 * DEADTIME);
    // Blocks that were written before the cut stay in the activity log, and become dirty at a crash.
    for (const volume of volumes) this.write("a", volume);
    world.run(DEADTIME / 4);
    this.acknowledged.length = 0;
  }

  /**
   * Cuts the link and waits until `b` has taken the group. With `starts`, the start on `b` remains
   * blocked while `a` has the address.
   */
  part(b: "starts" | "runs"): void {
    const { world } = this;
    const agent = world.node("b").agent!;
    const dispatch = agent.dispatch.bind(agent);
    const probe = (event: ClusterEvent, wasFree: boolean) => {
      const isFree = !world.serving().includes("a");
      if (isFree && wasFree) return dispatch(event);
      agent.machine.world.schedule.after(PROBE, () => probe(event, isFree));
    };
    agent.dispatch = (event) =>
      b === "starts" && event.type === "started" ? probe(event, false) : dispatch(event);
    world.cut("a", ["b"]);
    world.until("both hold the address", () => world.serving().length === 2, 3 * DEADTIME);
  }

  /** Submits a write with FUA, if the volume is Primary on that node. */
  write(node: string, volume: string): void {
    const plane = this.world.node(node).agent?.volumes.get(volume)?.plane;
    if (!plane?.serving) return;
    const block = ++this.#block;
    const answered = (errno: number) => {
      if (errno === 0) this.acknowledged.push({ node, volume, block });
    };
    const request = { kind: RequestKind.Write, first: block, blocks: 1, value: block, fua: true };
    plane.turn(() => plane.submit({ ...request, answered }));
  }

  /** Writes and waits for the acknowledgement. */
  commit(node: string, volume: string): void {
    const before = this.acknowledged.length;
    this.write(node, volume);
    this.world.until(`${node} writes`, () => this.acknowledged.length > before, 6 * DEADTIME);
  }

  /** Whether both nodes know one record, which names both replicas of every volume. */
  isInSync(): boolean {
    if (NODES.some((name) => this.world.node(name).state === null)) return false;
    const [one, other] = NODES.map((name) => this.world.view(name).records.groups["web"]);
    return !!one && one.version === other?.version && one.epoch === other.epoch &&
      this.volumes.every((volume) => one.volumes[volume]?.upToDate.length === 2);
  }

  /** Whether exactly one node runs the group. */
  hasOneOwner(): boolean {
    return this.world.serving().length === 1 && this.world.owner() !== null;
  }

  /** The content of a node's replica. */
  blocks(node: string, volume: string): number[] {
    return [...this.world.node(node).disks.get(volume)!.cache];
  }

  /** Waits until the pair is in sync, and checks that both replicas hold every acknowledged write. */
  assertWhole(): void {
    const isWhole = () => this.hasOneOwner() && this.isInSync();
    this.world.until("one node serves and both are in sync", isWhole, 25 * DEADTIME);
    for (const volume of this.volumes) {
      assert.deepEqual(this.blocks("a", volume), this.blocks("b", volume));
    }
    this.assertKept();
  }

  /** Checks that every acknowledged write is still on the node that acknowledged it. */
  assertKept(): void {
    for (const { node, volume, block } of this.acknowledged) {
      const story =
        `${node} lost its write to block ${block} of ${volume}\n${this.world.recentEvents()}`;
      assert.equal(this.blocks(node, volume)[block], block, story);
    }
  }
}
