/** The previous Primary returns at each moment of a forced promotion whose votes are slow. */
import assert from "node:assert/strict";
import { DEADTIME, makeConfig } from "./configs.ts";
import { logged, MODES, runsAndStays, started, submit } from "./operator.ts";

for (const [mode, shape] of Object.entries(MODES)) {
  Deno.test(`${mode}: a returning Primary does not resync a replica that is being promoted`, () => {
    // Breaks when the replica accepts that Primary until the new era is durable.
    for (const delay of [0, 1, 100, 300, 600, 1200]) {
      for (const crashes of [false, true]) {
        const world = started(makeConfig(shape));
        const b = world.node("b");
        world.allowDataLoss();
        world.allowsSplitBrain = true;
        world.crash("b");
        world.run(3 * DEADTIME);
        world.cut("b", ["a", "w"]);
        world.start("b");
        world.run(3 * DEADTIME);
        b.voteDisk.latency = [DEADTIME / 2, DEADTIME / 2];
        const resyncs = logged(world, "resync-done");
        submit(world, "b", { type: "promote", group: "web" });
        world.run(delay);
        world.heal();
        world.run(crashes ? 10 : 2 * DEADTIME);
        b.voteDisk.latency = null;
        if (crashes) {
          world.crash("b");
          world.start("b");
        }
        const when = `after ${delay} ms${crashes ? " and a crash" : ""}`;
        assert.ok(runsAndStays(world, ["web"], 20 * DEADTIME), `${when}\n${world.recentEvents()}`);
        if (world.owner() === "b") assert.equal(logged(world, "resync-done"), resyncs, when);
      }
    }
  });
}
