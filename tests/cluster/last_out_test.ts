/** All agents are stopped, and their signals do not come at the same moment. */
import assert from "node:assert/strict";
import { DEADTIME, makeConfig } from "./configs.ts";
import { World } from "./world.ts";
import { knownGroup } from "../../src/cluster/state/cluster_state.ts";

/** Witness and standby are told to stop, `between` milliseconds apart. */
function afterTheOthers(volume: boolean, order: readonly string[], between: number): World {
  const world = new World({ config: makeConfig({ volume }) });
  world.startAll();
  world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
  world.run(4 * DEADTIME);
  for (const name of order) {
    world.event(name, { type: "shutdown" });
    world.run(between);
  }
  return world;
}

Deno.test("an owner whose signal comes last still has the votes to release its group", () => {
  // Breaks when witness and standby each rely on the other, and end at once.
  for (const volume of [true, false]) {
    for (const order of [["w", "b"], ["b", "w"]]) {
      const world = afterTheOthers(volume, order, DEADTIME / 20);
      world.run(DEADTIME / 2);
      world.event("a", { type: "shutdown" });
      const haveEnded = () => [...world.nodes.values()].every(({ state }) => state === null);
      world.until("all have ended", haveEnded, DEADTIME);
      assert.ok(world.node("a").notes.some(({ rule }) => rule === "released"), world.story());
    }
  }
});

Deno.test("the others end though the owner is left serving, and it goes on alone", () => {
  const world = afterTheOthers(true, ["w", "b"], 0);
  world.run(4 * DEADTIME);
  assert.deepEqual([world.node("w").state, world.node("b").state], [null, null]);
  assert.equal(world.owner(), "a");
});

Deno.test("the voters stay when the owner's heartbeats overtake its release", () => {
  // Breaks when they stay only while it asks for a lease.
  let isLossy = false;
  const world = new World({
    config: makeConfig(),
    wire: (frame) => isLossy && frame.body.type !== "HEARTBEAT" ? null : frame,
  });
  world.startAll();
  world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
  world.run(4 * DEADTIME);
  isLossy = true;
  for (const name of ["a", "b", "w"]) world.event(name, { type: "shutdown" });
  world.run(DEADTIME);
  isLossy = false;
  const haveEnded = () => [...world.nodes.values()].every(({ state }) => state === null);
  world.until("all have ended", haveEnded, 4 * DEADTIME);
  assert.ok(world.node("a").notes.some(({ rule }) => rule === "released"), world.story());
});

Deno.test("when all are stopped at once nobody takes the group, and both replicas stay up to date", () => {
  const world = afterTheOthers(true, [], 0);
  // Its stop takes long enough for a change of the in-sync set.
  world.node("a").ailment.hangs = 1;
  for (const name of world.nodes.keys()) world.event(name, { type: "shutdown" });
  const state = world.node("a").state!;
  world.run(4 * DEADTIME);
  const { epoch, owner, volumes } = knownGroup(state, state.groups.get("web")!)!;
  assert.deepEqual([epoch, owner, volumes["data"]!.upToDate.length], [1, null, 2]);
});
