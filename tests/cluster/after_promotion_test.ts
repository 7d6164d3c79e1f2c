/**
 * After a forced promotion, the previous owner must stop serving and the new lineage must persist.
 */
import assert from "node:assert/strict";
import { WITHDRAWN } from "../../src/protocol/events.ts";
import { DEADTIME } from "./configs.ts";
import { makeOwnerSole, members, settled, startAndPromote } from "./promoted_world.ts";
import type { World } from "./world.ts";

for (const [how, cutOff] of [["with a quorum", "a"], ["without a quorum", "b"]] as const) {
  Deno.test(`a sole owner freezes its I/O when it learns of a forced promotion ${how}`, () => {
    let onlyHeartbeats = false;
    const world = settled(
      {},
      (frame, _, to) =>
        onlyHeartbeats && to === "a" && frame.body.type !== "HEARTBEAT" ? null : frame,
    );
    makeOwnerSole(world);
    world.cut(cutOff, ["a", "b", "w"].filter((node) => node !== cutOff));
    startAndPromote(world, "web");
    const isFrozen = () => world.node("a").plane!.state.frozen;
    assert.ok(!isFrozen());
    onlyHeartbeats = true;
    world.heal();
    // Cut the replication link too, so that only heartbeats can inform a.
    for (const way of ["a>b#0", "b>a#0"]) world.cuts.add(way);
    world.run(DEADTIME / 2);
    assert.deepEqual(world.serving(), ["b"]);
    assert.ok(isFrozen());
    world.cut("a", ["b"]);
    world.run(3 * DEADTIME);
    assert.ok(isFrozen() && !world.serving().includes("a"), "a stays frozen without b");
  });
}

Deno.test("a promoted node keeps its lease when a node of an earlier era reports a higher epoch", () => {
  // A hint in the heartbeats stands in for the thousands of starts that outrun the gap of an era.
  let hint = {};
  const world = settled(
    {},
    (frame) =>
      frame.body.type === "HEARTBEAT" ? { ...frame, body: { ...frame.body, ...hint } } : frame,
  );
  makeOwnerSole(world);
  hint = { lostEpochs: { web: 5000 } };
  world.crash("a");
  world.start("a");
  world.run(4 * DEADTIME);
  hint = {};
  world.cut("b", ["a", "w"]);
  startAndPromote(world, "web");
  assert.ok(world.node("a").superblock.epoch > world.node("b").superblock.epoch);
  world.node("a").voteDisk.latency = [300, 300];
  world.heal();
  world.watch = () => assert.ok(world.serving().includes("b"));
  world.run(15 * DEADTIME);
  assert.deepEqual(world.serving(), ["b"]);
});

Deno.test("a volume keeps its lineage when the promotion of another group begins a new era", () => {
  const world = settled({ groups: ["other"] });
  const promoteAlone = (group: string) => {
    for (const node of ["a", "b", "w"]) world.crash(node);
    startAndPromote(world, group);
    for (const node of ["a", "w"]) world.start(node);
  };
  promoteAlone("web");
  world.discard("a");
  world.until("a is in sync", () => members(world, "b") === 2, 15 * DEADTIME);
  const { lineage } = world.node("b").superblock;
  promoteAlone("other");
  world.until("both are in sync again", () => members(world, "b") === 2, 30 * DEADTIME);
  assert.deepEqual(["a", "b"].map((node) => world.node(node).superblock.lineage), [
    lineage,
    lineage,
  ]);
});

/**
 * Promotes b with the vote of w, while the partitioned node a keeps serving under its `sole` mark.
 */
function promotedBeside(): World {
  const world = settled();
  makeOwnerSole(world);
  world.cut("a", ["b", "w"]);
  startAndPromote(world, "web");
  world.run(2 * DEADTIME);
  return world;
}

function hearOnlyWitness(world: World): void {
  world.heal();
  world.cut("a", ["b"]);
}

Deno.test("a sole owner freezes immediately when the witness reports a grant to its successor", () => {
  const world = promotedBeside();
  hearOnlyWitness(world);
  world.run(DEADTIME / 2);
  assert.deepEqual(world.serving(), ["b"]);
  world.until(
    "a has stopped",
    () => world.node("a").plane!.state.role === "Secondary",
    6 * DEADTIME,
  );
});

for (const how of ["is gone", "has released the group"]) {
  Deno.test(`a sole owner withdraws its volume's lease when it learns of a successor that ${how}`, () => {
    const world = promotedBeside();
    const standby = { type: "standby", node: "b", on: true } as const;
    if (how === "is gone") world.crash("b");
    else world.event("b", { type: "command", id: 2, command: standby });
    world.run(4 * DEADTIME);
    const volume = world.node("a").agent!.volumes.get("data")!;
    const leases: number[] = [];
    const lease = volume.lease.bind(volume);
    volume.lease = (epoch, until) => {
      leases.push(until);
      lease(epoch, until);
    };
    hearOnlyWitness(world);
    world.until(
      "a has stopped",
      () => world.node("a").plane!.state.role === "Secondary",
      6 * DEADTIME,
    );
    assert.deepEqual(leases, [WITHDRAWN]);
  });
}
