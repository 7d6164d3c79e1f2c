/** Tests the guard that is started ahead of a failover or switchover. */
import assert from "node:assert/strict";
import { eventually, numberIn, sh } from "./fixtures.ts";
import { guardsOf } from "./guarded_group.ts";
import { guardTest, isFrozen, program } from "./guard_fixtures.ts";

guardTest("a guard that was started in advance enforces the lease", async (dir, make) => {
  const group = make([program(sh(`echo $$ >${dir}/pid; exec sleep 1000`))]);
  group.guard.prepare(true);
  const prepared = guardsOf(dir);
  await group.start();
  const pid = await numberIn(`${dir}/pid`);
  assert.equal(prepared.length, 1);
  assert.deepEqual(guardsOf(dir), prepared);
  group.lease(false);
  await eventually("it is frozen", () => isFrozen(pid));
  await group.stop(true);
});

guardTest("the next agent finds no leftovers in an unused guard", async (dir, make) => {
  const resources = [program(sh("exec sleep 1000"))];
  const group = make(resources);
  group.guard.prepare(true);
  assert.equal(make(resources).guard.hasSurvivors, false);
  await eventually("the guard has exited", () => guardsOf(dir).length === 0);
});
