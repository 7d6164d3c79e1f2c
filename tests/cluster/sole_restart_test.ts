/**
 * Tests a group that a restarted agent serves without a quorum, under the `sole` mark of its
 * previous process.
 */
import assert from "node:assert/strict";
import type { Config, ResourceConfig } from "../../src/config/types.ts";
import { createReplica } from "../../src/sim/hardware/replica.ts";
import { DEADTIME, makeConfig } from "./configs.ts";
import { World } from "./world.ts";

/** Crashes the other nodes one at a time, and then restarts the agent on a. */
function serveUnderMark(world: World, others: readonly string[]): void {
  world.startAll();
  world.until("a serves", () => world.owner() === "a", 9 * DEADTIME);
  world.run(4 * DEADTIME);
  for (const node of others) {
    world.crash(node);
    world.run(14 * DEADTIME);
  }
  world.crash("a");
  world.start("a");
  world.until("a serves again", () => world.owner() === "a", 9 * DEADTIME);
  assert.ok(world.node("a").state!.groups.get("web")!.servesAsSoleReplica);
}

function withTwoVolumes(seed: number): World {
  const base = makeConfig();
  const [group, second] = [base.groups[0]!, { ...base.volumes[0]!, name: "logs" }];
  const resources = group.resources.flatMap((each): ResourceConfig[] =>
    each.kind === "volume" ? [each, { ...each, id: "volume:logs", volume: "logs" }] : [each]
  );
  const volumes = [...base.volumes, second];
  const config: Config = { ...base, volumes, groups: [{ ...group, resources }] };
  const world = new World({ config, seed });
  const { random } = world.node("a").world;
  for (const node of ["a", "b"]) {
    world.node(node).disks.set("logs", createReplica(second, node, 2, false, true, random.fork()));
  }
  return world;
}

Deno.test("a sole owner stops cleanly if one volume is still draining after another has cleared its mark", () => {
  for (let seed = 1; seed <= 8; seed++) {
    const world = withTwoVolumes(seed);
    serveUnderMark(world, ["b", "w"]);
    const a = world.node("a");
    a.disk.latency = [150, 300];
    a.disks.get("logs")!.latency = [5, 10];
    world.run(2 * DEADTIME);
    world.event("a", { type: "shutdown" });
    world.until("a has stopped", () => a.shutdownDone, 4 * DEADTIME);
    assert.ok(!a.notes.some(({ rule }) => rule === "demoted-by-force"));
  }
});

Deno.test("a sole owner in survivor mode resumes after a pause, although it cannot complete a read", () => {
  const config = makeConfig({ nodes: ["a", "b"], witnesses: [], quorum: "survivor" });
  const world = new World({ config });
  serveUnderMark(world, ["b"]);
  world.pause("a", 1.5 * DEADTIME);
  world.run(2 * DEADTIME);
  assert.deepEqual(world.serving(), [], "the peer gets the time to be heard");
  world.until("a serves", () => world.owner() === "a", DEADTIME);
  assert.ok(!world.node("a").plane!.state.frozen);
});
