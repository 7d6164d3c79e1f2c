/** The growth of a volume in a running cluster, combined with lasting faults. */
import assert from "node:assert/strict";
import type { QuorumMode } from "../../src/config/types.ts";
import { DEADTIME } from "./configs.ts";
import { type Fault, interruptions, SERVERS, type Setting, Trial } from "./interrupted.ts";
import type { World } from "./world.ts";

const SMALL = 1 << 20;
const LARGE = 4 << 20;

const CASES: readonly (readonly [QuorumMode, Setting, readonly Fault[]])[] = [
  ["majority", "normal operation", ["a", "b", "w", "a>b", "b>a"]],
  ["majority", "maintenance", ["a", "b"]],
  ["majority", "different files", ["a", "b"]],
  ["fencing", "normal operation", ["a", "b", "a>b", "b>a"]],
  ["survivor", "normal operation", ["a", "b", "b>a"]],
];

const sizeAt = (world: World, node: string) => world.node(node).plane?.state.size;

/** Ends all faults, and waits until both replicas are up to date and large. */
function repair(world: World): void {
  world.heal();
  for (const { name, agent } of world.nodes.values()) if (agent === null) world.start(name);
  const hasGrown = (node: string) =>
    sizeAt(world, node) === LARGE && world.node(node).plane!.state.disk === "UpToDate";
  world.until("both replicas have grown", () => SERVERS.every(hasGrown), 20 * DEADTIME);
}

for (const [mode, setting, faults] of CASES) {
  Deno.test(`${mode}, ${setting}: a resize survives a lasting fault at any step`, () => {
    const begin = () => {
      const trial = new Trial(mode, setting);
      for (const node of SERVERS) trial.world.node(node).enlarge("data", LARGE);
      return trial;
    };
    for (const { trial, when } of interruptions(begin, DEADTIME, faults)) {
      const { world } = trial;
      const published = world.node("a").superblock.size;
      world.run(2 * DEADTIME);
      trial.endMaintenance();
      trial.assertServes(when);
      trial.assertNothingLost(when);
      assert.ok(sizeAt(world, world.owner()!)! >= published, `the volume has shrunk ${when}`);
      repair(world);
      trial.assertServes(`after the repair, ${when}`);
      trial.assertNothingLost(`after the repair, ${when}`);
    }
  });
}

for (const mode of ["majority", "fencing", "survivor"] as const) {
  Deno.test(`${mode}: a size that only the owner's file has does not prevent a failover`, () => {
    const trial = new Trial(mode, "normal operation");
    const { world } = trial;
    world.node("a").enlarge("data", LARGE);
    world.run(2 * DEADTIME);
    assert.deepEqual(SERVERS.map((node) => sizeAt(world, node)), [SMALL, SMALL]);
    trial.inject("a");
    trial.assertServes("after the loss of a");
    world.node("b").enlarge("data", LARGE);
    repair(world);
    trial.assertNothingLost("after the repair");
  });
}
