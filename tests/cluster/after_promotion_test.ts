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

Deno.test("an era admits nobody who fell silent just before it began", () => {
  // Breaks when the take waits for the vote of a node that is gone.
  const world = settled();
  for (const node of ["a", "w"]) world.crash(node);
  world.node("w").voterLog = [];
  world.start("w");
  world.run(4 * DEADTIME);
  world.crash("w");
  world.event("b", { type: "command", id: 1, command: { type: "promote", group: "web" } });
  world.until("b serves", () => world.owner() === "b", 3 * DEADTIME);
  world.run(3 * DEADTIME);
  assert.ok(world.view("b").quorum.have);
});

/** `b` serves in an era of two voters, of which `w` has lost its state; `a` is back, and outside. */
function eraWithoutMajority(): World {
  const world = settled();
  for (const node of ["a", "b", "w"]) world.crash(node);
  startAndPromote(world, "web");
  world.start("w");
  world.until("w votes", () => voters(world, "b") === 2, 5 * DEADTIME);
  world.run(DEADTIME);
  world.crash("w");
  world.node("w").voterLog = [];
  for (const node of ["a", "w"]) world.start(node);
  world.run(8 * DEADTIME);
  assert.ok(!world.view("b").quorum.have);
  return world;
}

function voters(world: World, node: string): number {
  return world.view(node).records.cluster?.voters.length ?? 0;
}

function promoted(world: World, node: string): string | null {
  const { commands } = world.node(node);
  world.event(node, { type: "command", id: 2, command: { type: "promote", group: "web" } });
  world.until("it is answered", () => commands.has(2), 12 * DEADTIME);
  return commands.get(2)!;
}

Deno.test("an era that lost its majority for good says so, and its owner begins another", () => {
  const world = eraWithoutMajority();
  assert.match(world.view("b").quorum.problem ?? "", /needs the vote of w\..*--force" again/);
  assert.match(promoted(world, "a") ?? "", /^b is heard and runs web since a later forced/);
  assert.equal(promoted(world, "b"), null);
  world.until("all vote", () => voters(world, "b") === 3, 10 * DEADTIME);
  assert.equal(world.owner(), "b");
});

Deno.test("a promotion does not wait for ever for an era that admits nobody", () => {
  const world = eraWithoutMajority();
  world.crash("b");
  world.node("b").newDisk();
  world.start("b");
  world.run(4 * DEADTIME);
  assert.deepEqual(world.serving(), []);
  assert.equal(promoted(world, "a"), null);
  world.until("all vote", () => voters(world, "a") === 3, 10 * DEADTIME);
  world.run(DEADTIME);
  assert.equal(world.owner(), "a");
});

for (const quorum of ["majority", "fencing", "survivor"] as const) {
  Deno.test(`${quorum}: a promotion goes on without a node that was lost in its admission`, () => {
    const pair = quorum === "majority" ? {} : { nodes: ["a", "b"], witnesses: [] };
    let isLost = false;
    const world: World = settled({ quorum, ...pair }, (frame, _, to) => {
      if (!isLost || to !== "a" || frame.body.type !== "ACCEPT") return frame;
      world.crash("a");
      return null;
    });
    for (const node of world.nodes.keys()) world.crash(node);
    startAndPromote(world, "web");
    isLost = true;
    world.start("a");
    world.run(6 * DEADTIME);
    assert.match(world.view("b").quorum.problem ?? "", /needs the vote of a\./);
    assert.equal(promoted(world, "b"), null);
    assert.equal(world.view("b").quorum.problem, undefined);
    assert.equal(world.owner(), "b");
  });
}
