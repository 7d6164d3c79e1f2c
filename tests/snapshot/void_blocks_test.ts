/** Snapshots of a replica that has missed a write to a block which is now lost. */
import assert from "node:assert/strict";
import { Story } from "./story.ts";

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
  assert.deepEqual(story.names, [[], []]);
  assert.deepEqual(world.nodes[1].report!.integrity!.lost, []);
  assert.equal(world.nodes[1].report!.disk, "UpToDate");
});
