/** Groups with `everywhere = true` or `nodes`, also while the nodes have different files. */
import assert from "node:assert/strict";
import { pushRefusal } from "../../src/cluster/voters/config_push.ts";
import { withInstances } from "../../src/config/groups/everywhere.ts";
import type { Config, GroupConfig } from "../../src/config/types.ts";
import { DEADTIME, type Shape } from "./configs.ts";
import { assertRuns, holders, rollOut } from "./file_edits.ts";
import { execute, logged, MODES } from "./operator.ts";
import { LOW, Powered, SHARED } from "./powered.ts";
import { constrained, places, settled } from "./constraint_world.ts";

/** Group proxy runs everywhere. */
function spread(groups: Record<string, Partial<GroupConfig>> = {}, shape: Shape = {}): Config {
  const config = constrained({ proxy: {}, ...groups }, { volume: false, hash: "spread", ...shape });
  return { ...config, groups: withInstances(config.groups, new Set(["proxy"])) };
}

Deno.test("a group starts after the instance on its own node, and ignores the others", () => {
  const world = settled(spread({ web: { after: ["proxy"] } }));
  assert.equal(places(world), "a a b");
  const running = world.node("a").notes.filter(({ rule }) => rule === "running");
  assert.deepEqual(running.map(({ group }) => group), ["proxy@a", "web"]);
  world.crash("a");
  world.until("b serves", () => world.owner() === "b", 1.5 * DEADTIME);
  assert.equal(places(world), "b - b");
  assert.equal(logged(world, "out-of-order") + logged(world, "no-candidate"), 0);
});

Deno.test("the instance of a lost node does not block a stop, maintenance or the node's removal", () => {
  const world = settled(spread());
  const without = spread({}, { nodes: ["a", "w"] });
  const objection = () => pushRefusal(world.node("a").agent!.state, without);
  assert.match(objection()!, /b is running group proxy@b/);
  world.crash("b");
  assert.equal(execute(world, "w", { type: "stop", group: "proxy@b" }), null);
  for (const on of [true, false]) {
    assert.equal(execute(world, "w", { type: "maintenance", on }), null);
  }
  assert.equal(objection(), null);
  world.start("b");
  assert.equal(places(world), "a a -");
  assert.equal(execute(world, "w", { type: "start", group: "proxy@b" }), null);
  assert.equal(places(world), "a a b");
});

Deno.test("a service runs on two nodes only if the configurations of both allow it", () => {
  const single = constrained({ proxy: {} }, { volume: false });
  for (const nodes of [["a"], ["b"], ["w", "a"], ["w", "b"]]) {
    for (const isCut of [false, true]) {
      const world = settled(single);
      world.watch = () => {
        const hashes = holders(world, "process:proxy").map((node) =>
          world.node(node).agent!.state.config.hash
        );
        assert.ok(hashes.length < 2 || !hashes.includes(single.hash));
      };
      // After the first round, both forms of the group have records.
      for (const config of [spread(), single, spread()]) {
        if (isCut) world.cut("a", ["b"]);
        rollOut(world, config, nodes);
        world.run(3 * DEADTIME);
        world.heal();
        rollOut(world, config, ["w", "b", "a"].filter((node) => !nodes.includes(node)));
        assertRuns(world, config, `after ${nodes} went first`);
      }
    }
  }
});

Deno.test("an instance runs while another node still has an instance that was removed", () => {
  const world = settled(spread());
  rollOut(world, spread({ proxy: { candidates: ["a"] } }, { hash: "only a" }), ["a"]);
  world.run(4 * DEADTIME);
  assert.deepEqual(holders(world, "process:proxy"), ["a", "b"]);
});

Deno.test("the active node wins the fencing race against a node that has only an instance", () => {
  for (const node of ["a", "b"]) {
    const world = settled(spread({ web: { prefer: [node] } }, MODES.fencing));
    world.cut("a", ["b"]);
    assert.equal(places(world), node === "a" ? "a a -" : "b - b");
  }
});

Deno.test("a group leaves a node that is removed from its node list, and does not fail over to that node", () => {
  const world = settled(constrained({}, { volume: false }));
  rollOut(world, constrained({ web: { candidates: ["b"] } }, { volume: false, hash: "b" }), [
    "w",
    "b",
    "a",
  ]);
  assert.equal(places(world), "b");
  world.crash("b");
  assert.equal(places(world), "-");
});

Deno.test("a lost node that had an instance can be removed from the cluster", () => {
  const world = settled(spread({}, { nodes: ["a", "b", "c", "w"] }));
  const config = spread({}, { hash: "without c" });
  world.crash("c");
  world.copy(config, ["a", "b", "w"], false);
  world.run(2 * DEADTIME);
  assert.equal(execute(world, "a", { type: "push", hash: config.hash }), null);
  rollOut(world, config, ["w", "b", "a"]);
  assertRuns(world, config, "after the restarts");
  assert.equal(world.view("a").quorum.expected, 3);
});

Deno.test("an instance does not win the fencing race for a node whose group has failed", () => {
  const world = settled(spread({}, MODES.fencing));
  world.cut("a", ["b"]);
  world.event("a", { type: "failed", group: "web", reason: "the service has died" });
  assert.equal(places(world), "b - b");
});

Deno.test("a node that has only an instance shuts down before the active node", () => {
  for (const [active, passive] of [["a", "b"], ["b", "a"]] as const) {
    for (const [mode, shape] of Object.entries(MODES)) {
      const site = new Powered(
        spread({ web: { prefer: [active], after: ["proxy"] } }, { ...shape, volume: true }),
        SHARED,
      );
      site.set("U", LOW, 2 * DEADTIME);
      assert.deepEqual([...site.endings.keys()].slice(0, 2), [passive, active], mode);
      assert.deepEqual(
        ["start", "fence", "shrink", "lease-lost"].map((rule) => logged(site.world, rule)),
        [3, 0, 0, 0],
      );
    }
  }
});
