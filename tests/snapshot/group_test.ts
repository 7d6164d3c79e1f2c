/** Runs the agent's steps for a group against two simulated volumes. */
import assert from "node:assert/strict";
import {
  cutTogether,
  rollBackTogether,
  type SnapshotVolumes,
} from "../../src/agent/snapshots/group_cut.ts";
import type { LayerCommand } from "../../src/volume/layer_types.ts";
import { Story } from "./story.ts";

const PLAN = { members: ["data", "wal"], name: "one", kind: "manual", undo: true };

class Group implements SnapshotVolumes {
  readonly data = new Story();
  readonly wal = new Story(4);
  /** Called before each command. */
  interfere = (_volume: string, _order: LayerCommand) => {};

  device = () => null;

  report(volume: string) {
    return this[volume as "data" | "wal"].sites[0].layer!.report();
  }

  operate(volume: string, order: LayerCommand): Promise<string | null> {
    const story = this[volume as "data" | "wal"];
    this.interfere(volume, order);
    const result = story.order(0, order);
    story.pair.settle(50);
    assert.notEqual(result(), undefined);
    return Promise.resolve(result()!);
  }

  rollBack(): Promise<string | null> {
    return rollBackTogether(this, PLAN, () => Promise.resolve(null));
  }
}

// Breaks when the second volume accepts a write that depends on one after the first volume's cut.
Deno.test("a write between the cuts of two volumes is in neither snapshot", async () => {
  const group = new Group();
  let late!: ReturnType<Story["begin"]>;
  group.interfere = (volume, { what }) => {
    if (volume !== "wal" || what !== "cut") return;
    group.data.write(0);
    late = group.wal.begin(0);
    group.wal.pair.settle(20);
  };
  assert.equal(await cutTogether(group, PLAN), null);
  const { id } = group.report("data").store!.snapshots[0]!;
  assert.equal(late.answered, 0);
  for (const { images } of group.wal.sites) assert.notEqual(images.get(id)!.get(0), late.value);
});

// Breaks when a paused main thread blocks writes, or its late cut counts as the same moment.
Deno.test("writes held for a group snapshot resume if the agent stalls, and the snapshot is retried or fails", async () => {
  for (const [pauses, names] of [[2, ["one"]], [3, []]] as const) {
    const group = new Group();
    let left = pauses;
    group.interfere = (volume, { what }) => {
      if (volume !== "wal" || what !== "cut" || left-- <= 0) return;
      const write = group.wal.begin(0);
      group.wal.pair.settle(1200);
      assert.equal(write.answered, 0);
    };
    assert.equal(await cutTogether(group, PLAN) === null, names.length > 0);
    assert.deepEqual([...group.data.names, ...group.wal.names], Array(4).fill(names));
  }
});

Deno.test("a group is not rolled back to snapshots that only share their name", async () => {
  const group = new Group();
  for (const volume of PLAN.members) await cutTogether(group, { ...PLAN, members: [volume] });
  assert.match((await group.rollBack())!, /no snapshot one of one moment/);
});

Deno.test("no volume is rolled back if the store of another one has no room", async () => {
  const group = new Group();
  await cutTogether(group, PLAN);
  group.data.write(0);
  group.wal.write(0, 1, 2);
  const before = group.report("data").store!.snapshots;
  assert.match((await group.rollBack())!, /needs 1 MiB more/);
  const { snapshots, rollback } = group.report("data").store!;
  assert.deepEqual([snapshots, rollback], [before, undefined]);
});

// Breaks when the group could start after a crash between the rollbacks of two volumes.
Deno.test("all volumes are marked before the first one is rolled back", async () => {
  const group = new Group();
  const stores = () => PLAN.members.map((volume) => group.report(volume).store!);
  await cutTogether(group, PLAN);
  const marks: unknown[] = [];
  group.interfere = (_, order) => {
    if (order.what === "rollback" && !order.stage) marks.push(stores().map((it) => it.rollback));
  };
  assert.equal(await group.rollBack(), null);
  assert.deepEqual(marks, [["one", "one"], [undefined, "one"]]);
  assert.equal(new Set(stores().map(({ snapshots }) => snapshots[1]!.id)).size, 1);
});
