/** The extents of a snapshot that a backup may skip. A wrong answer loses data without any error. */
import assert from "node:assert/strict";
import { EXTENT_CHUNKS } from "../../src/volume/disk/seals.ts";
import { RequestKind } from "../../src/volume/types.ts";
import { Story } from "./story.ts";

/** The second chunk of the second extent, and its first block. */
const CHUNK = EXTENT_CHUNKS + 1;
const BLOCK = 16 * CHUNK;

/** Only the second of three extents has data. */
function sparse(): Story {
  const story = new Story(16, { extents: 3 }, true);
  story.write(CHUNK);
  return story;
}

function scrub({ world, pair }: Story): void {
  world.nodes[0].volume!.handleCommand({ type: "operate", id: 0, what: "verify" });
  pair.settle(3000);
  assert.equal(world.nodes[0].volume!.report().integrity!.coveredBytes, 12 << 20);
}

// Breaks when the present holes of the volume are taken for those of the snapshot.
Deno.test("data that is zeroed after a snapshot is not empty in it, at any step or after a crash", () => {
  const story = sparse();
  story.snapshot("old");
  const request = story.begin(CHUNK, RequestKind.Zero);
  while (story.world.pending.length > 0) {
    story.world.perform(0);
    for (const index of [0, 1]) assert.deepEqual(story.emptyExtents(index, "old"), [0, 2]);
  }
  story.pair.settle(20);
  assert.equal(request.answered, 0);
  story.snapshot("new");
  story.restartSecondary(() => {}, true);
  for (const index of [0, 1]) {
    assert.deepEqual(story.emptyExtents(index, "old"), [0, 2]);
    assert.deepEqual(story.emptyExtents(index, "new"), [0, 1, 2]);
  }
});

Deno.test("a hole is empty if it is sealed as zeroes, and is left to a read if data was sealed", () => {
  const story = sparse();
  scrub(story);
  story.snapshot("first");
  story.world.nodes[0].disk.write(BLOCK, 0, true);
  assert.deepEqual(story.emptyExtents(0, "first"), [0, 2]);
  // The read fetches the lost block from the other replica.
  story.verify(0, "first", BLOCK);
  story.pair.settle(500);
  assert.equal(story.verified, 1);
});

Deno.test("a hole that the replicas dispute is not empty", () => {
  const story = sparse();
  story.snapshot("first");
  story.world.nodes[0].disk.write(BLOCK, 0, true);
  story.world.nodes[0].volume!.handleCommand({ type: "operate", id: 0, what: "verify" });
  story.pair.settle(3000);
  assert.deepEqual(story.emptyExtents(0, "first"), [0, 2]);
});

// Breaks when a backup succeeds with zeroes, because the store no longer preserves anything.
Deno.test("nothing is empty in a snapshot that is deleted, or whose store has failed", () => {
  const story = sparse();
  story.snapshot("first");
  story.snapshot("second");
  story.order(0, { what: "delete", name: "first" });
  assert.deepEqual(story.emptyExtents(0, "first"), []);
  story.pair.settle(20);
  story.sites[0].store.errno = 5;
  story.begin(CHUNK, RequestKind.Zero);
  story.pair.settle(200);
  assert.deepEqual(story.emptyExtents(0, "second"), []);
  assert.deepEqual(story.emptyExtents(1, "second"), [0, 2]);
});
