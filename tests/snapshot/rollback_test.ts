import assert from "node:assert/strict";
import type { SnapshotLayer } from "../../src/snapshot/layer.ts";
import { RequestKind } from "../../src/volume/types.ts";
import { sized } from "../size.ts";
import { Story } from "./story.ts";

function changed(slots = 16, seed = 1): Story {
  const story = new Story(slots, { seed });
  story.write(0, 1);
  story.snapshot("one");
  story.write(1, 2, 3);
  return story;
}

function rollBack(story: Story, index: number, name: string, undo = true) {
  const result = story.order(index, { what: "rollback", name, undo });
  story.pair.settle(3000);
  return result();
}

const imageOf = ({ sites }: Story, index: number) => sites[index]!.image;
const marks = ({ pair }: Story) => [0, 1].map((index) => pair.superblock(index).rollback);

Deno.test("a rollback reaches both replicas and can be undone", () => {
  const story = changed();
  const before = imageOf(story, 0);
  assert.match(rollBack(story, 1, "one")!, /beta is not serving/);
  assert.equal(rollBack(story, 0, "one"), null);
  for (const index of [0, 1]) {
    assert.deepEqual(imageOf(story, index), story.sites[0].images.get("one"));
  }
  assert.equal(rollBack(story, 0, story.names[1]![1]!), null);
  for (const index of [0, 1]) assert.deepEqual(imageOf(story, index), before);
  assert.deepEqual(marks(story), [undefined, undefined]);
  assert.equal(story.world.nodes[0].buffers.size, 0);
});

Deno.test("a rollback that would overflow the store is refused, but works without undo", () => {
  const story = changed(4);
  const before = imageOf(story, 0);
  assert.match(rollBack(story, 0, "one")!, /needs 1 MiB more.*--no-undo/);
  assert.deepEqual(imageOf(story, 0), before);
  assert.equal(rollBack(story, 0, "one", false), null);
  assert.deepEqual(imageOf(story, 1), story.sites[0].images.get("one"));
});

Deno.test("if the Primary dies during a rollback, partial data is marked and the survivor can finish", () => {
  let mixtures = 0;
  for (let steps = 0; steps < 80; steps += sized(3, 1)) {
    const story = changed(16, steps);
    const { pair } = story;
    const states = [imageOf(story, 1), story.sites[0].images.get("one")!];
    story.order(0, { what: "rollback", name: "one", undo: true });
    shuffle(story, steps);
    const text = (image: Map<number, number>) => [...image].sort().join();
    if (!states.map(text).includes(text(imageOf(story, 1)))) {
      mixtures++;
      assert.deepEqual(marks(story), ["one", "one"]);
    }
    pair.fail(0, true);
    pair.take(1);
    assert.equal(rollBack(story, 1, "one"), null);
    pair.restart(0, true);
    pair.settle(5000);
    assert.deepEqual([imageOf(story, 0), marks(story)], [states[1], [undefined, undefined]]);
  }
  assert.ok(mixtures > 0);
});

Deno.test("a rollback excludes other writers, and stays marked after its store has failed", () => {
  const story = changed();
  story.world.onAsk = () => story.sites[0].store.errno = 5;
  story.order(0, { what: "rollback", name: "one", undo: true });
  assert.equal(story.begin(5).answered, 1);
  story.pair.settle(100);
  assert.match(story.world.nodes[0].report!.store!.rollbackFailure!, /reading the store failed/);
  assert.deepEqual(marks(story), ["one", "one"]);
  assert.equal(story.begin(5).answered, 1);
  story.order(0, { what: "abandon" });
  story.pair.settle(100);
  assert.deepEqual(marks(story), [undefined, undefined]);
  story.write(5);
});

// Breaks when a restore can report success although something else has written to the volume.
Deno.test("a volume being restored admits only the latest restore, and no clients even after a failover", () => {
  const story = changed();
  const layer = story.world.nodes[0].volume as SnapshotLayer;
  const begin = () => {
    story.order(0, { what: "restore", name: "1" });
    story.pair.settle(100);
    return layer.restoreGrant!.id;
  };
  const flush = (grant: string) => {
    let result = -1;
    const done = (errno: number) => result = errno;
    layer.restore({
      grant,
      kind: RequestKind.Flush,
      offset: 0,
      length: 0,
      transfer: () => true,
      done,
    });
    story.pair.settle(100);
    return result;
  };
  assert.deepEqual([begin(), begin()].map(flush), [1, 0]);
  assert.equal(story.begin(5).answered, 1);
  story.pair.fail(0, true);
  story.pair.take(1);
  assert.equal(story.world.request(1, RequestKind.Write, 0).answered, 1);
});

Deno.test("no snapshot is taken during a restore", () => {
  const story = changed();
  story.order(0, { what: "restore", name: "1" });
  story.pair.settle(100);
  assert.match(story.snapshot("mixture")!, /restore has not finished/);
});

Deno.test("the snapshot that a rollback reads cannot be deleted from the Secondary", () => {
  const story = changed();
  story.world.diskMay = (_, what) => what !== "disk flush";
  story.order(0, { what: "rollback", name: "one", undo: false });
  story.pair.settle(100);
  const result = story.order(1, { what: "delete", name: "one" });
  story.pair.settle(100);
  assert.match(result()!, /has not finished/);
  assert.deepEqual(story.names, [["one"], ["one"]]);
});

function shuffle({ world }: Story, steps: number): void {
  for (let step = 0; step < steps; step++) {
    for (const index of [0, 1]) world.deliver(index);
    if (world.pending.length > 0) world.perform(world.random.below(world.pending.length));
  }
}

Deno.test("a rollback does not damage a chunk that is being preserved", () => {
  for (let seed = 0; seed < 12; seed++) {
    const story = changed(16, seed);
    story.begin(0);
    story.order(0, { what: "rollback", name: "one", undo: true });
    shuffle(story, 30);
    story.pair.settle(100);
    story.check(0, "one", 0);
  }
});

Deno.test("a rollback that is still being prepared ends with a demotion", () => {
  const story = changed();
  const { pair, world, sites: [{ store }] } = story;
  const before = imageOf(story, 0);
  store.hangs = true;
  const result = story.order(0, { what: "rollback", name: "one", undo: false });
  world.nodes[0].volume!.handleCommand({ type: "demote", forced: false });
  pair.settle(100);
  store.repair();
  pair.settle(1000);
  assert.deepEqual([imageOf(story, 0), marks(story)], [before, [undefined, undefined]]);
  assert.match(result()!, /was started or moved/);
});
