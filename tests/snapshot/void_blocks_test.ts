/** Snapshots that share a block which no up-to-date replica can read. */
import assert from "node:assert/strict";
import { Story } from "./story.ts";
import { valuesOf } from "../../src/sim/hardware/store_disk.ts";

/** Reads the second chunk block by block, checks the data, and returns the blocks that fail. */
function gapsOf(story: Story, index: number): number[] {
  const { layer, images } = story.sites[index]!;
  const [{ id }, gaps] = [layer!.snapshots[0]!, [] as number[]];
  let answers = 0;
  for (let block = 16; block < 32; block++) {
    const check = (data: Uint8Array | null) => {
      answers++;
      if (data === null) return void gaps.push(block);
      const [value] = valuesOf(data.subarray((block - 16) * 4096, (block - 15) * 4096));
      assert.equal(value, images.get(id)!.get(block) ?? 0);
    };
    layer!.readChunk(id, 1, check, block * 4096, (block + 1) * 4096);
    story.pair.settle(50);
  }
  assert.equal(answers, 16);
  return gaps;
}

for (const lost of [16, 21, 31]) {
  Deno.test(`a write to the chunk of lost block ${lost} costs a snapshot only that block`, () => {
    const story = new Story(16, { extents: 1 });
    story.write(1, 2);
    assert.equal(story.snapshot("first"), null);
    for (const { disk } of story.world.nodes) disk.badBlocks.add(lost);
    story.write(1, 2);
    story.restartSecondary(() => {}, true);
    for (const index of [0, 1]) {
      const { id, suspect } = story.sites[index]!.layer!.snapshots[0]!;
      assert.deepEqual([gapsOf(story, index), suspect], [[lost], true]);
      story.check(index, id, 0, 2);
    }
    assert.match(story.order(0, { what: "rollback", name: "first", undo: false })()!, /damage/);
    assert.equal(story.world.nodes[0].report!.store!.rollback, undefined);
  });
}

Deno.test("a snapshot never returns a void block that was overwritten during a disconnection", () => {
  // Breaks when the entry is removed before the resync, so that the outdated block is preserved.
  const story = new Story(16, { extents: 1 });
  const { pair, world } = story;
  const writeAlone = () => {
    world.setLink(false);
    story.begin(1);
    pair.settle(5000);
    world.setLink(true);
  };
  for (const site of story.sites) site.wasListed = (block) => block === 16;
  writeAlone();
  world.nodes[0].disk.badBlocks.add(16);
  pair.settle(15_000);
  assert.equal(story.snapshot("first"), null);
  assert.deepEqual(story.names, [["first"], ["first"]]);
  writeAlone();
  pair.settle(5000);
  assert.deepEqual([gapsOf(story, 0), gapsOf(story, 1)], [[16], [16]]);
  assert.deepEqual(world.nodes[1].report!.integrity!.lost, []);
  assert.equal(world.nodes[1].report!.disk, "UpToDate");
});

Deno.test("a void block counts as changed on the replica that never received its write", () => {
  // Breaks when an incremental backup keeps the outdated block, and is reported as complete.
  const story = new Story(16, { extents: 1 });
  const { pair, world, sites } = story;
  for (const site of sites) site.wasListed = (block) => block === 16;
  assert.equal(story.snapshot("base"), null);
  world.setLink(false);
  story.begin(1);
  pair.settle(5000);
  world.nodes[0].disk.badBlocks.add(16);
  world.setLink(true);
  pair.settle(15_000);
  assert.equal(story.snapshot("next"), null);
  const changed = () => sites.map(({ layer }) => layer!.changes("base", "next")(1) & 1);
  assert.deepEqual(changed(), [1, 1]);
  story.write(1);
  assert.deepEqual(changed(), [1, 1]);
});
