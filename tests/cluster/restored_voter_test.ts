/**
 * Tests voter logs that are restored from a backup, including from a time when the node decided
 * alone. The world's checkers fail the test if two values are chosen for one version.
 */
import assert from "node:assert/strict";
import { DEADTIME, makeConfig } from "./configs.ts";
import { World } from "./world.ts";

/** Backs up the voter log of a, moves the group to b, and then restarts a from the backup. */
function restoreAfterMove(world: World, others: readonly string[], stall = 0): void {
  const a = world.node("a");
  world.run(DEADTIME);
  const backup = [...a.voterLog];
  for (const node of others) world.start(node);
  world.run(10 * DEADTIME);
  world.event("a", { type: "command", id: 2, command: { type: "move", group: "web" } });
  world.until("b serves", () => world.owner() === "b", 4 * DEADTIME);
  world.run(DEADTIME);
  world.crash("a");
  Object.assign(a, { voterLog: backup, restored: true });
  world.delay = [20, 25];
  world.start("a");
  world.run(1);
  if (stall > 0) world.pause("a", stall);
  world.run(5 * DEADTIME + stall);
  assert.ok(world.node("b").notes.some(({ rule }) => rule === "voter-restored"));
  assert.equal(world.serving().length, 1);
}

function serving(shape: Parameters<typeof makeConfig>[0], seed: number): World {
  const world = new World({ config: makeConfig({ ...shape, volume: false }), seed });
  world.startAll();
  world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
  world.run(DEADTIME);
  return world;
}

Deno.test("a node restored from a time when it was solo decides nothing before its peer can object", () => {
  for (let seed = 1; seed <= 6; seed++) {
    const world = serving({ nodes: ["a", "b"], witnesses: [], quorum: "fencing" }, seed);
    world.crash("b");
    world.until("a is solo", () => world.view("a").records.cluster?.solo === "a", 14 * DEADTIME);
    restoreAfterMove(world, ["b"]);
  }
});

Deno.test("a node restored as the only voter of an era waits for its peers, even if its start stalls", () => {
  for (let seed = 1; seed <= 6; seed++) {
    const world = serving({}, seed);
    for (const node of ["a", "b", "w"]) world.crash(node);
    world.allowDataLoss();
    world.start("a");
    world.run(3 * DEADTIME);
    world.event("a", { type: "command", id: 1, command: { type: "promote", group: "web" } });
    world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
    restoreAfterMove(world, ["b", "w"], [0, 300, 1200][seed % 3]);
  }
});
