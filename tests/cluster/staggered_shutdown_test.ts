/** Tests a shutdown of all agents in which the signals arrive at different times. */
import assert from "node:assert/strict";
import { DEADTIME, makeConfig } from "./configs.ts";
import { World } from "./world.ts";
import { knownGroup } from "../../src/cluster/state/cluster_state.ts";

/** Starts a cluster and signals the nodes in `order` to shut down, `between` milliseconds apart. */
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

Deno.test("an owner that is shut down last still has a quorum to release its group", () => {
  // Breaks when the witness and the passive node each count on the other to stay, and both exit.
  for (const volume of [true, false]) {
    for (const order of [["w", "b"], ["b", "w"]]) {
      const world = afterTheOthers(volume, order, DEADTIME / 20);
      world.run(DEADTIME / 2);
      world.event("a", { type: "shutdown" });
      const haveEnded = () => [...world.nodes.values()].every(({ state }) => state === null);
      world.until("all have ended", haveEnded, DEADTIME);
      assert.ok(
        world.node("a").notes.some(({ rule }) => rule === "released"),
        world.recentEvents(),
      );
    }
  }
});

Deno.test("the other agents exit even if the owner keeps running, and the owner continues alone", () => {
  const world = afterTheOthers(true, ["w", "b"], 0);
  world.run(4 * DEADTIME);
  assert.deepEqual([world.node("w").state, world.node("b").state], [null, null]);
  assert.equal(world.owner(), "a");
});

Deno.test("stopping voters wait for the owner's release even if its messages are delayed", () => {
  // Breaks when the voters stay only as long as the owner requests a lease.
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
  assert.ok(world.node("a").notes.some(({ rule }) => rule === "released"), world.recentEvents());
});

Deno.test("a simultaneous shutdown of all nodes causes no failover and keeps both replicas in sync", () => {
  const world = afterTheOthers(true, [], 0);
  // Make the stop slow enough that the in-sync set could change meanwhile.
  world.node("a").ailment.hangs = 1;
  for (const name of world.nodes.keys()) world.event(name, { type: "shutdown" });
  const state = world.node("a").state!;
  world.run(4 * DEADTIME);
  const { epoch, owner, volumes } = knownGroup(state, state.groups.get("web")!)!;
  assert.deepEqual([epoch, owner, volumes["data"]!.upToDate.length], [1, null, 2]);
});
