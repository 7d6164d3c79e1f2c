/** Tests the conditions that an agent checks before it restarts a group. */
import assert from "node:assert/strict";
import type { Groups } from "../../src/agent/groups/groups.ts";
import { restartGroup } from "../../src/agent/restart/group_restart.ts";
import { DEADTIME } from "../cluster/configs.ts";
import { ask, constrained, settled } from "../cluster/constraint_world.ts";

function withStoppedGroup() {
  const world = settled(constrained({ app: {} }));
  assert.equal(ask(world, { type: "stop", group: "web" }), null);
  return { world, state: world.node("a").state! };
}

Deno.test("restarting a stopped group is refused with the command that starts it", async () => {
  const { state } = withStoppedGroup();
  const groups = { running: [] } as unknown as Groups;
  assert.match((await restartGroup(state, groups, "web"))!, /"bascule start web"/);
});

/** The group `web` with these resources. Restarting any of them fails the test. */
function groupsWith(...resources: { kind: string; state: string }[]): Groups {
  const runner = { resources: () => resources, restartFrom: () => assert.fail("restarted") };
  return { running: [{ config: { name: "web" }, runner }] } as unknown as Groups;
}

Deno.test("a group that cannot be restarted in place is left alone, with the reason", async () => {
  const world = settled(constrained({ app: {} }));
  const refusal = async (name: string, kind: string, state: string) =>
    `${await restartGroup(world.node("a").state!, groupsWith({ kind, state }), name)}`;
  assert.match(await refusal("wbe", "process", "running"), /^unknown group wbe .*web/);
  assert.match(await refusal("web", "process", "starting"), /^not all resources/);
  assert.match(await refusal("web", "volume", "running"), /no resources after its volumes/);
  assert.equal(ask(world, { type: "maintenance", on: true }), null);
  world.run(DEADTIME);
  assert.match(await refusal("web", "process", "running"), /"bascule maintenance off"/);
});
