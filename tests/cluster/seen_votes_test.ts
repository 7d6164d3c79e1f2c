import assert from "node:assert/strict";
import { DEADTIME, makeConfig } from "./configs.ts";
import { World } from "./world.ts";

Deno.test("voters make new promises in an idle cluster, so that an old backup can be detected", () => {
  const world = new World({ config: makeConfig() });
  world.startAll();
  world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
  world.run(3 * DEADTIME);
  const votes = () => world.node("w").state!.acceptor.promised.get("group:web")!.n;
  const before = votes();
  world.run(11 * 60_000);
  assert.ok(votes() > before, `${votes()} after ${before}`);
  assert.equal(world.owner(), "a");
});
