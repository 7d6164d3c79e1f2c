/** What an agent asks of its core before it restarts itself or a group. */
import assert from "node:assert/strict";
import type { Groups } from "../../src/agent/groups/groups.ts";
import { restartGroup } from "../../src/agent/restart/group_restart.ts";
import { restartInTurn } from "../../src/agent/restart/pushed_restart.ts";
import { pushedConfig } from "../../src/cluster/groups/missed_push.ts";
import { DEADTIME } from "../cluster/configs.ts";
import { ask, settled, tied } from "../cluster/constraint_world.ts";

function withStoppedGroup() {
  const world = settled(tied({ app: {} }));
  assert.equal(ask(world, { type: "stop", group: "web" }), null);
  return { world, state: world.node("a").state! };
}

// Breaks when the attempts are used up in five seconds, and the node keeps its old file for good.
Deno.test("a restart for a push waits for a group that is stopped, and then gives up in time", async () => {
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

Deno.test("a group that is stopped is not restarted, and the answer says how it starts", async () => {
  const { state } = withStoppedGroup();
  const groups = { running: [] } as unknown as Groups;
  assert.match((await restartGroup(state, groups, "web"))!, /"bascule start web"/);
});
