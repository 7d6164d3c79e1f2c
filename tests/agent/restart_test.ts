/** Tests the conditions that an agent checks before it restarts itself or a group. */
import assert from "node:assert/strict";
import type { Groups } from "../../src/agent/groups/groups.ts";
import { restartGroup } from "../../src/agent/restart/group_restart.ts";
import { restartInTurn } from "../../src/agent/restart/pushed_restart.ts";
import { pushedConfig } from "../../src/cluster/groups/conditions/missed_push.ts";
import { DEADTIME } from "../cluster/configs.ts";
import { ask, constrained, settled } from "../cluster/constraint_world.ts";

function withStoppedGroup() {
  const world = settled(constrained({ app: {} }));
  assert.equal(ask(world, { type: "stop", group: "web" }), null);
  return { world, state: world.node("a").state! };
}

// Breaks when the attempts are used up in five seconds, and the node keeps its old configuration
// permanently.
Deno.test("an automatic restart after a push waits while a group is stopped, and then tries five times", async () => {
  const { world, state } = withStoppedGroup();
  assert.equal(ask(world, { type: "push", hash: state.pushed.hash }), null);
  world.until("a knows of the push", () => pushedConfig(state) !== null, 10 * DEADTIME);
  let looks = 0;
  const attempts: number[] = [];
  const refusal = await restartInTurn(state, pushedConfig(state)!, () => {
    attempts.push(looks);
    return Promise.resolve("refused");
  }, () => {
    if (++looks === 100) assert.equal(ask(world, { type: "start", group: "web" }), null);
    return Promise.resolve();
  });
  assert.deepEqual([refusal, attempts], ["refused", [100, 101, 102, 103, 104]]);
});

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
