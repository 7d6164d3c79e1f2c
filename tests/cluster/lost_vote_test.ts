/**
 * Tests the status of a cluster in which enough nodes are reachable, but too few of them can vote.
 */
import assert from "node:assert/strict";
import { DEADTIME, makeConfig } from "./configs.ts";
import { World } from "./world.ts";

Deno.test("status names a voter that lost its state and the absent node that is needed to readmit it", () => {
  // Breaks when status shows "NO QUORUM, 2 of 3 votes" without an explanation.
  for (const restarts of [false, true]) {
    const world = new World({ config: makeConfig({ volume: false }) });
    world.startAll();
    world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
    world.run(2 * DEADTIME);
    for (const name of restarts ? ["a", "b", "w"] : ["b", "w"]) world.crash(name);
    world.node("w").voterLog = [];
    for (const name of restarts ? ["a", "w"] : ["w"]) world.start(name);
    world.run(4 * DEADTIME);
    for (const at of ["a", "w"]) {
      assert.match(
        world.view(at).quorum.problem ?? "",
        /^w has a new or lost .* Bring b back online$/,
      );
    }
    world.start("b");
    world.until("all vote", () => world.view("a").quorum.votes === 3, 20 * DEADTIME);
    world.until("it runs", () => world.owner() !== null, 20 * DEADTIME);
    assert.equal(world.view("a").quorum.problem, undefined);
  }
});
