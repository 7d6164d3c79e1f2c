/** A disk that fails at any step of a switchover does not make the group wait for a timeout. */
import assert from "node:assert/strict";
import { DEADTIME, makeConfig } from "./configs.ts";
import { edited, logged, runsAndStays, started, submit } from "./operator.ts";
import type { World } from "./world.ts";

const EIO = 5;
const TIMEOUTS = { startTimeout: 60 * DEADTIME, stopTimeout: 60 * DEADTIME };

function serving(onIoError: "detach" | "hand-over"): World {
  const config = edited(makeConfig(), "hash", ({ resources }) => ({
    resources: resources.map((each) => ({ ...each, ...TIMEOUTS })),
  }));
  return started({ ...config, volumes: config.volumes.map((each) => ({ ...each, onIoError })) });
}

/** Makes the disk of a node fail after the given number of operations. */
function failAfter(world: World, node: string, operations: number): void {
  const { disk } = world.node(node);
  const errnoOf = disk.errnoOf.bind(disk);
  disk.errnoOf = (what) => {
    if (operations-- === 0) disk.failing = EIO;
    return errnoOf(what);
  };
}

for (const policy of ["detach", "hand-over"] as const) {
  for (const [node, role] of [["a", "source"], ["b", "target"]] as const) {
    Deno.test(`${policy}: the group runs soon if the disk of the ${role} of a move fails`, () => {
      // Breaks when a failed disk is acted upon only while its group is running.
      for (let operations = 0; operations < 10; operations++) {
        const world = serving(policy);
        failAfter(world, node, operations);
        submit(world, "w", { type: "move", group: "web", to: "b" });
        const runs = runsAndStays(world, ["web"], 8 * DEADTIME);
        assert.ok(runs, `after ${operations} operations\n${world.recentEvents()}`);
      }
    });
  }
}

Deno.test("a node that serves from the disk of its peer still releases its group cleanly", () => {
  const world = serving("detach");
  failAfter(world, "a", 0);
  world.until("a has detached its disk", () => logged(world, "detached") > 0, 3 * DEADTIME);
  submit(world, "w", { type: "move", group: "web", to: "b" });
  world.until("b serves", () => world.owner() === "b", 3 * DEADTIME);
  assert.equal(logged(world, "released"), 1);
});
