/** What a forced promotion leaves: a rival that may still serve, and a lineage that has to last. */
import assert from "node:assert/strict";
import { DEADTIME, makeConfig, type Shape } from "./configs.ts";
import type { Wire } from "./devices.ts";
import { World } from "./world.ts";

function members(world: World, node: string): number {
  return world.view(node).records.groups["web"]?.volumes["data"]?.upToDate.length ?? 0;
}

function settled(shape: Shape = {}, wire: Wire = (frame) => frame): World {
  const world = new World({ config: makeConfig(shape), wire });
  world.startAll();
  world.until("a serves", () => world.owner() === "a" && members(world, "b") === 2, 9 * DEADTIME);
  world.mayLose();
  world.mayDouble = true;
  return world;
}

/** `a` serves under its mark. */
function leaveAlone(world: World): void {
  world.crash("b");
  world.until("b is out", () => members(world, "a") === 1, 14 * DEADTIME);
  world.run(DEADTIME);
}

function startAndPromote(world: World, group: string): void {
  world.start("b");
  world.run(4 * DEADTIME);
  world.event("b", { type: "command", id: 1, command: { type: "promote", group } });
  world.until(`b serves ${group}`, () => world.serving(group).includes("b"), 5 * DEADTIME);
}

for (const [how, cutOff] of [["with a quorum", "a"], ["without one", "b"]] as const) {
  Deno.test(`a sole owner that hears of a promotion ${how} answers no write any more`, () => {
    let onlyHeartbeats = false;
    const world = settled(
      {},
      (frame, _, to) =>
        onlyHeartbeats && to === "a" && frame.body.type !== "HEARTBEAT" ? null : frame,
    );
    leaveAlone(world);
    world.cut(cutOff, ["a", "b", "w"].filter((node) => node !== cutOff));
    startAndPromote(world, "web");
    const isFrozen = () => world.node("a").plane!.state.frozen;
    assert.ok(!isFrozen());
    onlyHeartbeats = true;
    world.heal();
    // No session between the replicas tells it either.
    for (const way of ["a>b#0", "b>a#0"]) world.cuts.add(way);
    world.run(DEADTIME / 2);
    assert.deepEqual(world.serving(), ["b"]);
    assert.ok(isFrozen());
    world.cut("a", ["b"]);
    world.run(3 * DEADTIME);
    assert.ok(isFrozen() && !world.serving().includes("a"), "silence takes nothing back");
  });
}

Deno.test("the higher epoch of a past era costs the promoted node no lease", () => {
  const world = settled();
  leaveAlone(world);
  for (let round = 0; round < 4; round++) {
    world.crash("a");
    world.start("a");
    world.run(4 * DEADTIME);
  }
  world.cut("b", ["a", "w"]);
  startAndPromote(world, "web");
  assert.ok(world.node("a").superblock.epoch > world.node("b").superblock.epoch);
  world.node("a").voteDisk.latency = [300, 300];
  world.heal();
  world.watch = () => assert.ok(world.serving().includes("b"));
  world.run(15 * DEADTIME);
  assert.deepEqual(world.serving(), ["b"]);
});

Deno.test("data keep their lineage through an era that another group's promotion begins", () => {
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
