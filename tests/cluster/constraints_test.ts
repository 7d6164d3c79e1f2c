/**
 * Tests the constraints `after`, `together_with` and `never_with`. `tests/scenarios/ties_*.txt`
 * shows the sequence of steps.
 */
import assert from "node:assert/strict";
import { restartInPlace } from "../../src/sim/machine/restart.ts";
import { DEADTIME } from "./configs.ts";
import { ask, constrained, count, places, settled } from "./constraint_world.ts";

const FOLLOWS = { after: ["web"], togetherWith: ["web"] };
const AVOIDS = { neverWith: ["web"] };
const failed = (group: string) => ({ type: "failed", group, reason: "broken" } as const);

Deno.test("an ordering constraint alone does not restart a group when its predecessor moves or stops", () => {
  const world = settled(constrained({ app: { after: ["web"] } }));
  assert.equal(ask(world, { type: "move", group: "web" }), null);
  assert.equal(ask(world, { type: "stop", group: "web" }), null);
  assert.deepEqual([places(world), count(world, "start", "app")], ["- a", 1]);
});

Deno.test("a group starts if its predecessor cannot run, and after a failure is retried when the predecessor starts", () => {
  const world = settled(constrained({
    db: { candidates: ["a"] },
    app: { after: ["db"], candidates: ["b"], failureTimeout: 600_000 },
    batch: { after: ["db"] },
  }));
  world.crash("a");
  assert.deepEqual([places(world), count(world, "out-of-order", "batch")], ["b - b b", 1]);
  world.event("b", failed("app"));
  assert.equal(places(world), "b - - b");
  world.start("a");
  assert.equal(places(world), "b a b b");
});

Deno.test("colocated groups move together when either is moved or fails, until one cannot run on any node", () => {
  const world = settled(constrained({ app: { ...FOLLOWS, prefer: ["b"] } }));
  assert.equal(places(world), "a a");
  assert.deepEqual([ask(world, { type: "move", group: "web" }), places(world)], [null, "b b"]);
  assert.deepEqual([ask(world, { type: "move", group: "app" }), places(world)], [null, "a a"]);
  world.event("a", failed("app"));
  assert.equal(places(world), "b b");
  assert.match(ask(world, { type: "move", group: "web" })!, /a is not the node of group app/);
  world.event("b", failed("app"));
  assert.deepEqual([places(world), count(world, "start", "web")], ["b -", 4]);
});

Deno.test("colocated groups fail back once, to the preferred node of the group that together_with names", () => {
  // Breaks when each pulls the other to its own preferred node.
  const world = settled(constrained({ app: { ...FOLLOWS, prefer: ["b"] } }, { failback: "now" }));
  world.crash("a");
  assert.equal(places(world), "b b");
  world.start("a");
  world.run(5 * DEADTIME);
  assert.equal(places(world), "a a");
  assert.deepEqual(["web", "app"].map((group) => count(world, "start", group)), [3, 3]);
});

Deno.test("groups with never_with swap nodes after a move or a failure, so that both can run", () => {
  const world = settled(constrained({ batch: AVOIDS }, { failback: "now" }));
  assert.deepEqual([ask(world, { type: "move", group: "web" }), places(world)], [null, "b a"]);
  assert.deepEqual([ask(world, { type: "move", group: "batch" }), places(world)], [null, "a b"]);
  world.event("b", failed("batch"));
  assert.deepEqual([places(world), count(world, "start", "web")], ["b a", 4]);
  assert.deepEqual([ask(world, { type: "standby", node: "b", on: true }), places(world)], [
    null,
    "a -",
  ]);
  assert.deepEqual([ask(world, { type: "stop", group: "web" }), places(world)], [null, "- a"]);
  assert.deepEqual([ask(world, { type: "start", group: "web" }), places(world)], [null, "a -"]);
});

Deno.test("a failover uses a free node rather than displacing a never_with group", () => {
  const world = settled(
    constrained({ batch: AVOIDS }, { nodes: ["a", "b", "c", "w"], volume: false }),
  );
  world.crash("a");
  assert.deepEqual([places(world), count(world, "start", "batch")], ["c b", 1]);
});

Deno.test("a constrained group keeps running while the other group's owner is partitioned or restarts in place", () => {
  // Breaks when an unreachable owner is assumed to need another node for its group.
  const world = settled(constrained({ batch: { ...AVOIDS, after: ["web"] } }, { volume: false }));
  world.cut("a", ["b"]);
  assert.equal(places(world), "a b");
  world.heal();
  places(world);
  restartInPlace(world.node("a").agent!, () => world.node("a").startAfter(2.5 * DEADTIME));
  assert.deepEqual([places(world), count(world, "start", "web")], ["a b", 2]);
  assert.equal(count(world, "stop", "batch"), 0);
});
