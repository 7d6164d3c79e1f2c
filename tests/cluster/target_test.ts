/** A planned move tests its target while the active node still serves. */
import assert from "node:assert/strict";
import { TEST_TIMEOUT_MS } from "../../src/cluster/groups/target_tests.ts";
import type { Config, ResourceConfig } from "../../src/config/types.ts";
import type { Heartbeat } from "../../src/protocol/messages.ts";
import { DEADTIME, makeConfig } from "./configs.ts";
import { constrained, places, settled } from "./constraint_world.ts";
import { edited, execute, logged, reason, started, submit } from "./operator.ts";
import type { World } from "./world.ts";

const MOVE = { type: "move", group: "web" } as const;
const STANDBY = { type: "standby", node: "a", on: true } as const;

function withProvider(config = makeConfig(), group = "web"): Config {
  const keys = { kind: "external", id: "external:www", address: "www.example.org", provider: {} };
  return edited(
    config,
    config.hash,
    ({ name, resources }) =>
      name === group
        ? { resources: [...resources, { ...resources[0], ...keys } as ResourceConfig] }
        : {},
  );
}

/** Changes the result of a test, without the periodic test noticing. */
function setBroken(world: World, node: string, unready: boolean): void {
  const { sensors } = world.node(node);
  sensors.readings = { ...sensors.readings, unready };
}

function rewriting(config: Config, change: (sent: Heartbeat) => Heartbeat): World {
  return started(config, {
    wire: (frame) =>
      frame.body.type === "HEARTBEAT" ? { ...frame, body: change(frame.body) } : frame,
  });
}

Deno.test("move and standby change nothing if the target fails, unless they are forced", () => {
  // Breaks when a group gives up an address that the target cannot claim.
  for (const command of [MOVE, STANDBY]) {
    for (const node of ["a", "b", "w"]) {
      const world = settled(withProvider());
      setBroken(world, "b", true);
      assert.match(execute(world, node, command)!, /^b would fail to start group web: .*--force/);
      const force = node === "w";
      setBroken(world, "b", force);
      assert.deepEqual([places(world), logged(world, "stop")], ["a", 0]);
      assert.equal(execute(world, node, { ...command, force }), null);
      assert.equal(places(world), "b");
    }
  }
});

Deno.test("the targets of groups that follow or make room are tested too", () => {
  for (const [key, broken] of [["togetherWith", "b"], ["neverWith", "a"]] as const) {
    const world = settled(withProvider(constrained({ mail: { [key]: ["web"] } }), "mail"));
    setBroken(world, broken, true);
    for (const command of broken === "b" ? [MOVE, STANDBY] : [MOVE]) {
      assert.match(execute(world, "w", command)!, /would fail to start group mail/);
    }
    assert.equal(logged(world, "stop"), 0);
  }
});

Deno.test("a failback waits for its target, and a failover does not", () => {
  for (const end of ["repair", "failover"]) {
    const config = constrained({ mail: { togetherWith: ["web"] } }, { failback: "now" });
    const world = settled(withProvider(config, "mail"));
    execute(world, "w", STANDBY);
    setBroken(world, "a", true);
    execute(world, "w", { ...STANDBY, on: false });
    assert.equal(places(world), "b b");
    assert.match(reason(world, "b"), /postponed, because a would fail to start group mail/);
    if (end === "repair") {
      setBroken(world, "a", false);
      world.run(TEST_TIMEOUT_MS);
    } else world.crash("b");
    assert.equal(places(world), "a a");
  }
});

Deno.test("an ordinary group is tested again only after a failed periodic test", () => {
  // Breaks when every switchover waits for a test, or a repaired node is still refused.
  const world = settled(makeConfig({ nodes: ["a", "b", "c"], witnesses: [], volume: false }));
  world.node("b").sensors.set({ unready: true });
  world.run(DEADTIME);
  assert.equal(execute(world, "a", MOVE), null);
  assert.deepEqual([places(world), world.node("a").state!.targetTests.count], ["c", 0]);
  assert.match(execute(world, "a", { ...MOVE, to: "b" })!, /would fail/);
  setBroken(world, "b", false);
  assert.equal(execute(world, "a", { ...MOVE, to: "b" }), null);
});

Deno.test("a target that never answers has failed", () => {
  const world = rewriting(withProvider(), (sent) => ({ ...sent, tested: [] }));
  assert.match(execute(world, "a", MOVE)!, /did not finish within 30 s. Nothing was moved/);
});

Deno.test("a postponed failback does not keep a group from following its partner", () => {
  // Breaks when web has stopped, and waits forever for mail to leave the same node.
  for (const cause of ["failure", "force"]) {
    const world = settled(constrained({ mail: { togetherWith: ["web"] } }, { failback: "now" }));
    execute(world, "w", STANDBY);
    world.node("a").sensors.set({ unready: true });
    world.run(DEADTIME);
    execute(world, "w", { ...STANDBY, on: false });
    assert.equal(places(world), "b b");
    if (cause === "force") submit(world, "w", { ...MOVE, force: true });
    else world.event("b", { type: "failed", group: "web", reason: "it has exited" });
    assert.equal(places(world), "a a", cause);
  }
});
