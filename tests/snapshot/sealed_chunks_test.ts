/** Snapshots of chunks that contradict their seal. */
import assert from "node:assert/strict";
import { RequestKind } from "../../src/volume/types.ts";
import { Story } from "./story.ts";

const [BLOCK, ROT] = [17, 4711];

/** Chunks 1 and 2 have been written, and the volume is sealed. */
function sealed(): Story {
  const story = new Story(16, { extents: 1 }, true);
  story.write(1, 2);
  story.world.nodes[0].volume!.handleCommand({ type: "operate", id: 0, what: "verify" });
  story.pair.settle(1500);
  return story;
}

function isReadable({ sites, pair }: Story, index: number, chunk: number): boolean {
  const { layer } = sites[index]!;
  let result: boolean | undefined;
  layer!.readChunk(layer!.snapshots.at(-1)!.id, chunk, (data) => result = data !== null);
  pair.settle(200);
  return result!;
}

const suspects = ({ sites }: Story) => sites.map(({ layer }) => layer!.snapshots[0]?.suspect);
const mismatched = ({ world }: Story, index: number) =>
  world.nodes[index]!.volume!.report().integrity!.mismatched;

Deno.test("a wrong chunk that a write moves into the store is never rolled back to", () => {
  // Breaks when the write removes the seal before the store has used it.
  const story = sealed();
  story.snapshot("first");
  story.world.nodes[0].disk.write(BLOCK, ROT, true);
  story.write(2);
  story.world.request(0, RequestKind.Write, BLOCK);
  story.pair.settle(200);
  assert.deepEqual([suspects(story), mismatched(story, 0)], [[true, undefined], undefined]);
  assert.match(story.order(0, { what: "rollback", name: "first", undo: false })()!, /damage/);
});

Deno.test("the snapshot of a backup is dropped if a wrong chunk enters the store", () => {
  const story = sealed();
  const label = { id: "b", name: "backup-b", at: 0, kind: "backup", frozen: false };
  story.order(0, { what: "cut", label });
  story.pair.settle(20);
  story.world.nodes[1].disk.write(16, ROT, true);
  story.write(1);
  story.pair.settle(200);
  assert.deepEqual(story.names, [["backup-b"], []]);
});

Deno.test("a write beside a chunk does not keep its snapshot from being checked", () => {
  // Breaks when a backup of a busy volume copies wrong data without a report.
  const story = sealed();
  story.snapshot("first");
  story.world.setLink(false);
  story.pair.settle(5000);
  story.world.nodes[0].disk.write(BLOCK, ROT, true);
  [story.begin(2), story.pair.settle(5000)];
  assert.deepEqual([isReadable(story, 0, 1), mismatched(story, 0)], [false, [16, 16]]);
  assert.equal(isReadable(story, 0, 2), true);
});

Deno.test("a write just beyond the end of a snapshot causes no mismatch in its last chunk", () => {
  // Breaks when a broken seal judges a chunk that was written without a copy to the store.
  const story = new Story(16, { extents: 1016 / 1024 }, true);
  story.snapshot("first");
  for (const node of story.world.nodes) node.resize(8 << 20);
  story.pair.settle(1500);
  story.world.nodes[0].volume!.handleCommand({ type: "operate", id: 0, what: "verify" });
  story.pair.settle(1500);
  assert.equal(story.world.nodes[0].report!.integrity!.coveredBytes, 8 << 20);
  story.world.request(0, RequestKind.Write, 1020);
  story.pair.settle(200);
  assert.deepEqual([isReadable(story, 0, 63), mismatched(story, 0)], [true, undefined]);
});

Deno.test("a seal that was broken before a snapshot says nothing about that snapshot", () => {
  const story = sealed();
  [story.write(1), story.snapshot("first"), story.write(1), story.pair.settle(200)];
  assert.deepEqual(suspects(story), [undefined, undefined]);
});

Deno.test("a mismatch without the peer is listed, and is repaired when the peer returns", () => {
  // Breaks when only the failed read shows it.
  for (const index of [0, 1]) {
    const story = sealed();
    story.snapshot("first");
    story.world.setLink(false);
    story.pair.settle(5000);
    story.world.nodes[index]!.disk.write(BLOCK, ROT, true);
    assert.deepEqual([isReadable(story, index, 1), mismatched(story, index)], [false, [16, 16]]);
    story.world.setLink(true);
    story.pair.settle(5000);
    assert.deepEqual([mismatched(story, index), story.world.nodes[index]!.disk.get(BLOCK)], [
      undefined,
      0,
    ]);
    story.check(index, "first", 1);
  }
});

Deno.test("a mismatch stays out of snapshots after its seal has been broken", () => {
  const story = sealed();
  story.snapshot("first");
  story.world.setLink(false);
  story.world.nodes[0].disk.write(BLOCK, ROT, true);
  story.pair.settle(5000);
  assert.equal(isReadable(story, 0, 1), false);
  [story.begin(2), story.pair.settle(5000), story.snapshot("second")];
  assert.deepEqual([isReadable(story, 0, 1), isReadable(story, 0, 2)], [false, true]);
  story.write(1);
  assert.deepEqual(story.sites[0].layer!.snapshots.map(({ suspect }) => suspect), [true, true]);
});

Deno.test("the seal of a crashed Secondary does not withhold a write that it has missed", () => {
  // Breaks when an intact survivor cannot be backed up.
  const story = sealed();
  const { pair, world: { nodes: [, beta] } } = story;
  const metadata = beta.disk.metadata.slice();
  story.write(1);
  [pair.fail(1, false), pair.fail(0, false), beta.disk.metadata.set(metadata), pair.restart(1)];
  pair.settle(10_000, [1]);
  pair.take(1);
  story.create(1, "first");
  pair.settle(200, [1]);
  assert.equal(beta.report!.integrity!.coveredBytes, beta.report!.size);
  assert.deepEqual([isReadable(story, 1, 1), mismatched(story, 1)], [true, undefined]);
});
