/** In a partition of a pair, no other group is a reason to fence the node with the last good replica. */
import assert from "node:assert/strict";
import type { Config } from "../../src/config/types.ts";
import { DEADTIME, makeConfig, type Shape } from "./configs.ts";
import { FENCE_FAILS } from "./devices.ts";
import { execute, restartAgent, started, stopAgent, submit } from "./operator.ts";
import type { World } from "./world.ts";

const PAIR: Shape = {
  nodes: ["a", "b"],
  witnesses: [],
  quorum: "fencing",
  failureTimeout: 15 * DEADTIME,
};

function settled(config: Config): World {
  const world = started(config);
  world.run(5 * DEADTIME);
  return world;
}

function degraded(world: World): World {
  for (const cut of ["a>b#0", "b>a#0"]) world.cuts.add(cut);
  world.run(6 * DEADTIME);
  return world;
}

function withFailedApp(world: World, node: string): World {
  world.event(node, { type: "failed", group: "app", reason: "the service has died" });
  world.run(2 * DEADTIME);
  return world;
}

/** In each situation, `sole` serves group web from its only good replica. Group app has no volume. */
function situations(sole: string, peer: string): Record<string, () => World> {
  const before = makeConfig({ ...PAIR, prefer: [sole] });
  const two = makeConfig({ ...PAIR, prefer: [sole], groups: ["app"], hash: "new" });
  const app = { ...two.groups[1]!, prefer: [peer], candidates: [peer] };
  const after = { ...two, groups: [two.groups[0]!, app] };
  const restartedWith = (pushed: Config, file: Config) => {
    const world = settled(pushed);
    world.copy(file, [peer]);
    restartAgent(world, peer, 15 * DEADTIME);
    return degraded(world);
  };
  const missedPush = () => {
    const world = settled(before);
    stopAgent(world, sole);
    world.run(4 * DEADTIME);
    world.copy(after, [peer]);
    assert.equal(execute(world, peer, { type: "push", hash: after.hash }), null);
    world.run(15 * DEADTIME);
    world.start(sole);
    world.run(15 * DEADTIME);
    assert.equal(execute(world, peer, { type: "move", group: "web", to: sole }), null);
    return degraded(world);
  };
  return {
    "a group from a missed push": missedPush,
    "a failed group from a missed push": () => withFailedApp(missedPush(), peer),
    "a group whose ban expires": () => withFailedApp(degraded(settled(after)), peer),
    "a group that was never pushed": () => restartedWith(before, after),
    "a file without the volume's group": () =>
      restartedWith(after, { ...after, hash: "other", groups: [app] }),
    "a group that is just being taken": () => {
      const world = missedPush();
      execute(world, peer, { type: "stop", group: "app" });
      submit(world, peer, { type: "start", group: "app" });
      const group = world.node(peer).state!.groups.get("app")!;
      for (let left = 5 * DEADTIME; group.phase === "idle"; world.run(1)) assert.ok(left-- > 0);
      return world;
    },
  };
}

// The order of the voters decides some races, so each node takes both roles.
for (const [sole, peer] of [["a", "b"], ["b", "a"]] as const) {
  for (const [name, create] of Object.entries(situations(sole, peer))) {
    Deno.test(`the last good replica on ${sole} survives a partition, despite ${name}`, () => {
      const world = create();
      world.cut(sole, [peer]);
      world.run(30 * DEADTIME);
      assert.equal(world.owner(), sole);
      assert.ok(!world.node(peer).notes.some(({ rule }) => rule === "fence"));
    });
  }
}

const banned = situations("a", "b")["a group whose ban expires"]!;

Deno.test("an outdated node still starts its other group if the sole owner is dead", () => {
  const world = banned();
  world.crash("a");
  world.run(30 * DEADTIME);
  assert.equal(world.owner("app"), "b");
});

Deno.test("a sole owner keeps serving while it fails to fence its dead peer", () => {
  const world = banned();
  world.fenceDevice = () => FENCE_FAILS;
  world.crash("b");
  world.watch = () => assert.equal(world.owner(), "a");
  world.run(20 * DEADTIME);
  assert.ok(world.node("a").notes.some(({ rule }) => rule === "fence-failed"));
});

// Breaks when a node fences first only for a replica that it is serving or may take.
for (const [good, diskless] of [["a", "b"], ["b", "a"]] as const) {
  const commands = [
    { type: "maintenance", on: true },
    { type: "standby", node: good, on: true },
  ] as const;
  for (const command of commands) {
    Deno.test(`the last good replica on ${good} survives a partition in ${command.type} mode`, () => {
      const world = settled(makeConfig({ ...PAIR, prefer: [diskless], groups: ["app"] }));
      world.node(diskless).disk.failing = 5;
      world.run(3 * DEADTIME);
      assert.equal(execute(world, good, command), null);
      world.run(DEADTIME);
      world.cut(good, [diskless]);
      world.run(30 * DEADTIME);
      assert.ok(!world.node(diskless).notes.some(({ rule }) => rule === "fence"));
      assert.equal(execute(world, good, { ...command, on: false }), null);
      world.until("web runs", () => world.owner() === good, 10 * DEADTIME);
    });
  }
}
