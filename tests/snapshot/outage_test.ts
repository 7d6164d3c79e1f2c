/** Tests that snapshots outlast an outage of the replica's disk, and stay exact. */
import assert from "node:assert/strict";
import { EIO } from "../../src/volume/context.ts";
import { Story } from "./story.ts";

/** The write to chunk 0 after the snapshot is not flushed. */
function withSnapshot(): Story {
  const story = new Story(512, { onIoError: "detach" });
  story.write(0, 1, 2);
  story.snapshot("one");
  story.write(0);
  return story;
}

function setErrors({ world }: Story, index: number, errno: number): void {
  const { disk } = world.nodes[index]!;
  disk.readError = disk.writeError = disk.metaError = errno;
}

const FIRST_TO_FAIL: Record<string, (story: Story) => unknown> = {
  "a write": (story) => story.begin(0),
  "the read of a chunk that must be preserved": (story) => story.begin(1),
  "the creation of a newer snapshot": (story) => story.snapshot("two"),
};
for (const [what, provoke] of Object.entries(FIRST_TO_FAIL)) {
  // Breaks when the token is dropped, or when a snapshot of unflushed data returns.
  Deno.test(`a snapshot survives an outage that first fails ${what}`, () => {
    const story = withSnapshot();
    setErrors(story, 1, EIO);
    provoke(story);
    story.pair.settle(5000);
    assert.ok(story.world.nodes[1].cacheLost);
    story.write(2);
    story.restartSecondary(() => setErrors(story, 1, 0), true);
    assert.deepEqual(story.names[1], ["one"]);
    story.check(1, "one", 0, 1, 2);
  });
}

// Breaks when the writes that the disk has missed reach it without the store.
Deno.test("a snapshot survives the detachment and the resync of a Primary", () => {
  const story = withSnapshot();
  const { pair, world: { nodes } } = story;
  setErrors(story, 0, EIO);
  story.begin(0);
  pair.settle(2000);
  story.write(1, 2);
  pair.fail(0, false);
  setErrors(story, 0, 0);
  pair.take(1);
  pair.restart(0, false);
  pair.settle(10_000);
  assert.equal(nodes[0].report!.disk, "UpToDate");
  story.check(0, "one", 0, 1, 2);
});

// Breaks when the wait for the replica's disk counts against the store.
Deno.test("a snapshot survives while both disks hang", () => {
  const story = withSnapshot();
  story.world.diskMay = (_, what) => !what.startsWith("disk");
  const write = story.begin(1);
  story.pair.settle(40_000);
  story.world.diskMay = () => true;
  story.pair.settle(5000);
  assert.equal(write.answered, 0);
  for (const index of [0, 1]) story.check(index, "one", 0, 1, 2);
});
