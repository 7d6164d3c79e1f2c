/** A witness that is far away, behind a slow or lossy network. */
import assert from "node:assert/strict";
import { deadtimeFor } from "../../src/agent/links/link_meter.ts";
import { DEADTIME, makeConfig } from "./configs.ts";
import { execute } from "./operator.ts";
import { World } from "./world.ts";

function withWitness(delay: [number, number], loss: number): World {
  const world = new World({ config: makeConfig({ volume: false }) });
  world.startAll();
  world.run(3 * DEADTIME);
  world.distant = { node: "w", delay, loss };
  return world;
}

/** The simulated milliseconds of `work` during which no node serves the group. */
function outage(world: World, work: () => unknown): number {
  let [last, sum] = [world.now, 0];
  world.watch = () => {
    if (world.serving().length === 0) sum += world.now - last;
    last = world.now;
  };
  work();
  return sum;
}

Deno.test("a slow or lossy witness delays neither the lease nor a switchover", () => {
  for (const [least, most, loss] of [[450, 450, 0], [0, 3000, 0.3], [40, 40, 0.8]] as const) {
    const world = withWitness([least, most], loss);
    for (const to of ["b", "a", "b"]) {
      assert.equal(outage(world, () => world.run(5 * DEADTIME)), 0);
      assert.ok(outage(world, () => execute(world, "a", { type: "move", group: "web", to })) < 80);
      assert.equal(world.owner(), to);
    }
  }
});

Deno.test("a failover succeeds with a witness whose round trip is just below the warning threshold", () => {
  let trip = DEADTIME;
  while (deadtimeFor(trip, DEADTIME / 5) > DEADTIME) trip--;
  const world = withWitness([trip / 2, trip / 2], 0);
  world.crash("a");
  world.until("b serves", () => world.serving().includes("b"), 3 * DEADTIME);
  const loseHeartbeats = () => {
    for (let round = 0; round < 10; round++) {
      world.run(1.13 * DEADTIME);
      world.cuts.add("b>w");
      world.run(DEADTIME / 5);
      world.heal();
    }
  };
  assert.equal(outage(world, loseHeartbeats), 0);
});
