/** A pair that readmits a node after a forced quorum survives a failure at any moment of it. */
import assert from "node:assert/strict";
import { DEADTIME, makeConfig } from "./configs.ts";
import { execute, logged, MODES, runsAndStays, started } from "./operator.ts";
import type { World } from "./world.ts";

const FAULTS: Record<string, (world: World) => void> = {
  "crashes": (world) => world.crash("a"),
  "is cut off": (world) => world.cut("a", ["b"]),
  "cannot send": (world) => world.cuts.add("a>b"),
  "cannot receive": (world) => world.cuts.add("b>a"),
};

/** Milliseconds from the start of the admission to the fault. A message takes 10 ms. */
const OFFSETS = [-200, -15, 0, 10, 20, 30, 50, 70, 100, 150, 250, 400, 700];

/** The quorum was forced on b, which runs the group, and a has just been started again. */
function returning(mode: "fencing" | "survivor"): World {
  const world = started(makeConfig({ ...MODES[mode], volume: false }));
  world.allowDataLoss();
  for (const node of ["a", "b"]) world.crash(node);
  world.start("b");
  assert.equal(execute(world, "b", { type: "forceQuorum" }), null);
  world.until("b serves", () => world.owner() === "b", 5 * DEADTIME);
  world.allowsSplitBrain = mode === "survivor";
  world.delay = [10, 10];
  world.start("a");
  return world;
}

for (const mode of ["fencing", "survivor"] as const) {
  for (const [what, fault] of Object.entries(FAULTS)) {
    Deno.test(`${mode}: the group runs although the node that is being readmitted ${what}`, () => {
      const probe = returning(mode);
      const begins = probe.until(
        "a is admitted",
        () => logged(probe, "admit-voter") > 0,
        5 * DEADTIME,
      );
      for (const offset of OFFSETS) {
        const world = returning(mode);
        const runs = (when: string) =>
          assert.ok(
            runsAndStays(world, ["web"], 12 * DEADTIME),
            `${when}, at ${offset} ms\n${world.recentEvents()}`,
          );
        world.run(begins + offset);
        fault(world);
        world.run(2 * DEADTIME);
        runs("during the fault");
        world.heal();
        for (const [name, { agent }] of world.nodes) if (agent === null) world.start(name);
        world.run(8 * DEADTIME);
        assert.equal(world.serving().length, 1, `after the repair, at ${offset} ms`);
        world.crash(world.owner()!);
        runs("after a later failover");
      }
    });
  }
}
