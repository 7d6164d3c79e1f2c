/** A pair with fencing keeps the record of a group that was temporarily in neither file. */
import assert from "node:assert/strict";
import { DEADTIME, makeConfig } from "./configs.ts";
import { MODES, restartAgent, started } from "./operator.ts";

Deno.test("fencing: a removed group does not return on a replica that has missed writes", () => {
  const whole = makeConfig({ ...MODES.fencing, groups: ["other"] });
  const without = { ...whole, hash: "without", groups: whole.groups.slice(1), volumes: [] };
  const world = started(whole);
  const inSync = (node: string) =>
    world.view(node).records.groups["web"]?.volumes["data"]?.upToDate;
  world.crash("b");
  world.until("a writes alone", () => inSync("a")?.length === 1, 20 * DEADTIME);
  world.run(DEADTIME);
  world.client.stop();

  world.copy(without, ["a", "b"], false);
  restartAgent(world, "a", DEADTIME);
  world.start("b");
  world.run(5 * DEADTIME);
  assert.equal(world.view("a").records.cluster!.solo, undefined);
  world.event("a", { type: "shutdown" });
  world.until("a has handed over its vote", () => world.node("a").agent === null, 10 * DEADTIME);

  world.copy(whole, ["a", "b"], false);
  restartAgent(world, "b", DEADTIME);
  world.run(5 * DEADTIME);
  assert.deepEqual([world.owner(), inSync("b")], [null, ["replica-a-1"]]);
  world.start("a");
  world.until("a serves", () => world.owner() === "a", 10 * DEADTIME);
});

Deno.test("fencing: the record of a removed group does not prevent a reinstalled node from joining", () => {
  const whole = makeConfig({ ...MODES.fencing, volume: false, groups: ["other"] });
  const world = started(whole);
  world.copy({ ...whole, hash: "without", groups: whole.groups.slice(0, 1) }, ["a", "b"], false);
  restartAgent(world, "a");
  world.crash("b");
  world.run(5 * DEADTIME);
  world.node("b").voterLog.length = 0;
  world.start("b");
  world.run(10 * DEADTIME);
  world.crash("a");
  world.until("b takes over", () => world.owner() === "b", 10 * DEADTIME);
});
