import assert from "node:assert/strict";
import { canFailOver } from "../../src/agent/group_placement.ts";
import { makeConfig } from "../cluster/configs.ts";
import { constrained, settled } from "../cluster/constraint_world.ts";
import { started } from "../cluster/operator.ts";

Deno.test("a group can fail over only while another node could run it", () => {
  const world = started(makeConfig({ volume: false }));
  assert.ok(canFailOver(world.node("a").state!, "web"));
  world.crash("b");
  world.run(10_000);
  assert.ok(!canFailOver(world.node("a").state!, "web"));
});

Deno.test("a group can fail over together with its partner, but not onto the node of a rival", () => {
  // Breaks when a service that is only slow is stopped although its group has nowhere to go.
  for (const [tie, expected] of [["togetherWith", true], ["neverWith", false]] as const) {
    const world = settled(constrained({ web: {}, app: { [tie]: ["web"] } }));
    const node = tie === "togetherWith" ? "a" : "b";
    assert.equal(canFailOver(world.node(node).state!, "app"), expected, tie);
  }
});
