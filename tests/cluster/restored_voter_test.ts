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

/**
 * Moves the group to b and restarts w from a backup. After `downgrade`, the heartbeats of w omit
 * its progress, as in an older release.
 */
function restoredWitness({ isTold = true } = {}) {
  let isReleased = false;
  const world = new World({
    config: makeConfig({ volume: false }),
    wire: (frame, from, to) => {
      if (frame.body.type !== "HEARTBEAT") return frame;
      const body = { ...frame.body };
      if (isReleased && from === "w") delete body.votes;
      if (!isTold && to === "w") delete body.forgot;
      return { ...frame, body };
    },
  });
  world.startAll();
  world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
  const w = world.node("w");
  const backup = [...w.voterLog];
  world.event("a", { type: "command", id: 2, command: { type: "move", group: "web" } });
  world.run(4 * DEADTIME);
  world.crash("w");
  Object.assign(w, { voterLog: backup, restored: true });
  world.start("w");
  return { world, downgrade: () => isReleased = true };
}

Deno.test("a restored voter counts again under its new ID, even if its release reports no progress", () => {
  // Breaks when a node that returns with an older release is never trusted again.
  const { world, downgrade } = restoredWitness();
  world.until("w has reset its state", () => !world.node("w").restored, 3 * DEADTIME);
  downgrade();
  world.start("w");
  world.run(8 * DEADTIME);
  world.crash("b");
  world.until("a serves", () => world.owner() === "a", 6 * DEADTIME);
});

Deno.test("a restored voter remains distrusted under its old ID, even after a downgrade", () => {
  const { world, downgrade } = restoredWitness({ isTold: false });
  const w = world.node("a").state!.membership.peers.get("w")!;
  world.until("a mistrusts w", () => w.hasLostVotes, 3 * DEADTIME);
  downgrade();
  world.run(3 * DEADTIME);
  assert.ok(world.node("w").restored);
  assert.ok(w.hasLostVotes);
});
