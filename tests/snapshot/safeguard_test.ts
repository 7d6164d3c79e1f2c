import assert from "node:assert/strict";
import { RequestKind } from "../../src/volume/types.ts";
import { bytesOf, Replicas } from "../backup/model/replicas.ts";
import { Story } from "./story.ts";

/** The Secondary misses some writes, and its resync stops just before the end. */
function nearlyResynced(story: Story, chunks: number[], meanwhile = () => {}): Story {
  story.world.filter = (_, message) => !("type" in message && message.type === "JOIN");
  story.restartSecondary(() => {
    story.pair.settle(3000);
    story.write(...chunks);
    meanwhile();
  });
  return story;
}

function finish({ world, pair }: Story): void {
  world.filter = () => true;
  pair.settle(20_000);
  assert.equal(world.nodes[1].report!.disk, "UpToDate");
}

Deno.test("the snapshot before a resync survives a restart, and is deleted afterwards", () => {
  const story = nearlyResynced(new Story(), [0, 1]);
  const [label] = story.sites[1].layer!.snapshots;
  story.restartSecondary();
  assert.equal(story.world.nodes[1].report!.disk, "Inconsistent");
  assert.deepEqual(story.names, [[], ["before-resync"]]);
  assert.notEqual(story.world.nodes[1].disk.get(0), 0);
  story.check(1, label!.id, 0, 1);
  finish(story);
  assert.deepEqual(story.names, [[], []]);
});

Deno.test("a resync finishes although the store is too small or hangs", () => {
  finish(nearlyResynced(new Story(2), [0, 1, 2]));
  const story = new Story();
  finish(nearlyResynced(story, [0], () => story.sites[1].store.hangs = true));
});

// Breaks when a resync stops comparing after a run of changed blocks, and rewrites the equal ones.
Deno.test("a resync uses the store only for the blocks that differ", () => {
  const replicas = new Replicas(1);
  const { pair, pair: { world } } = replicas;
  world.request(0, RequestKind.Write, 0, 512);
  pair.settle(100);
  // After the crash, the whole extent is dirty.
  replicas.crash(1);
  world.request(1, RequestKind.Write, 0, 16);
  world.filter = (_, message) => !("type" in message && message.type === "JOIN");
  world.setLink(true);
  pair.settle(8000);
  assert.equal(replicas.report(0).store!.usedBytes, 16 * 4096);
});

/** The ways in which a difference is repaired, and the node whose data each of them keeps. */
const REPAIRS: Record<string, readonly [number, (replicas: Replicas) => void]> = {
  "verify --repair": [0, (replicas) => replicas.operate("verify-repair")],
  "keeping the active node": [0, (replicas) => replicas.operate("repair", 0, { keep: "alpha" })],
  "keeping the passive node": [1, (replicas) => replicas.operate("repair", 0, { keep: "beta" })],
  "a choice that follows a failover": [0, (replicas) => {
    replicas.crash(1);
    replicas.synchronize();
    replicas.operate("repair", 1, { keep: "alpha" });
  }],
};

for (const [way, [kept, repair]] of Object.entries(REPAIRS)) {
  // Breaks when a side cannot be chosen, or a repair destroys the only correct version of a block.
  Deno.test(`the data that is overwritten after ${way} remains in a snapshot`, async () => {
    const replicas = new Replicas(1);
    const { nodes } = replicas.pair.world;
    const values = [4711, replicas.write(5)];
    nodes[0].disk.write(5, 4711, true);
    replicas.operate("verify");
    repair(replicas);
    replicas.synchronize();
    replicas.pair.settle(2000);
    for (const { disk } of nodes) assert.equal(disk.get(5), values[kept]);
    const { snapshots } = replicas.report(1 - kept).store!;
    assert.deepEqual(snapshots.map(({ kind }) => kind), ["before-repair"]);
    const block = await replicas.source(1 - kept, snapshots[0]!, undefined).read(5 * 4096, 4096);
    assert.deepEqual(block, bytesOf([values[1 - kept]!]));
  });
}

for (const way of ["a read", "a scrub", "a write to it", "a write beside it"]) {
  Deno.test(`a snapshot keeps an unreadable block that is met by ${way}`, async () => {
    const replicas = new Replicas(1);
    const { nodes } = replicas.pair.world;
    const values = [replicas.write(5), replicas.write(6)];
    const label = { id: "s", name: "s", at: 0, kind: "manual", frozen: false };
    assert.equal(replicas.order({ what: "cut", label }), null);
    for (const { disk, index } of nodes) {
      disk.write(5 + index, 4711, true);
      disk.badBlocks.add(5 + index);
    }
    if (way === "a scrub") replicas.operate("verify");
    else if (way !== "a read") replicas.write(way === "a write to it" ? 5 : 9);
    for (const { disk, index } of nodes) {
      const source = replicas.source(index, replicas.report(index).store!.snapshots[0]!, undefined);
      assert.deepEqual(await source.read(5 * 4096, 2 * 4096), bytesOf(values));
      assert.equal(disk.badBlocks.size, 0);
    }
  });
}
