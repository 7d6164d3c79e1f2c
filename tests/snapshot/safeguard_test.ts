import assert from "node:assert/strict";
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
