import assert from "node:assert/strict";
import { DEADTIME, makeConfig } from "../cluster/configs.ts";
import { World } from "../cluster/world.ts";

// Breaks when the simulator no longer checks the core's state after its steps.
Deno.test("the simulator reports an idle group that holds grants", () => {
  const world = new World({ config: makeConfig() });
  world.startAll();
  world.until("a serves", () => world.owner() === "a", 9 * DEADTIME);
  world.node("b").state!.groups.get("web")!.lease.votes.set("a", 0);
  assert.throws(() => world.run(DEADTIME), /on b, group web is idle but has grants/);
});
