/** `after`, `together_with` and `never_with`. The order of the steps is in `tests/scenarios/ties_*.txt`. */
import assert from "node:assert/strict";
import { restartInPlace } from "../../src/sim/machine/restart.ts";
import { DEADTIME } from "./configs.ts";
import { ask, count, places, settled, tied } from "./tied_world.ts";

const FOLLOWS = { after: ["web"], togetherWith: ["web"] };
const AVOIDS = { neverWith: ["web"] };
const failed = (group: string) => ({ type: "failed", group, reason: "broken" } as const);

Deno.test("after alone stops nothing when the earlier group moves or is stopped", () => {
  const world = settled(tied({ app: { after: ["web"] } }));
  assert.equal(ask(world, { type: "move", group: "web" }), null);
  assert.equal(ask(world, { type: "stop", group: "web" }), null);
  assert.deepEqual([places(world), count(world, "start", "app")], ["- a", 1]);
});

Deno.test("a group starts without one that cannot come, and is tried again when that does", () => {
  const world = settled(tied({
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

Deno.test("partners move together whichever is moved or fails, until one can run nowhere", () => {
  const world = settled(tied({ app: { ...FOLLOWS, prefer: ["b"] } }));
  assert.equal(places(world), "a a");
  assert.deepEqual([ask(world, { type: "move", group: "web" }), places(world)], [null, "b b"]);
  assert.deepEqual([ask(world, { type: "move", group: "app" }), places(world)], [null, "a a"]);
  world.event("a", failed("app"));
  assert.equal(places(world), "b b");
  assert.match(ask(world, { type: "move", group: "web" })!, /a is not the node of group app/);
  world.event("b", failed("app"));
  assert.deepEqual([places(world), count(world, "start", "web")], ["b -", 4]);
});

Deno.test("partners fail back once, as the named one prefers", () => {
  // Breaks when each pulls the other to its own preferred node.
  const world = settled(tied({ app: { ...FOLLOWS, prefer: ["b"] } }, { failback: "now" }));
  world.crash("a");
  assert.equal(places(world), "b b");
  world.start("a");
  world.run(5 * DEADTIME);
  assert.equal(places(world), "a a");
  assert.deepEqual(["web", "app"].map((group) => count(world, "start", group)), [3, 3]);
});

Deno.test("rivals change places for a move, and so that both can run", () => {
  const world = settled(tied({ batch: AVOIDS }, { failback: "now" }));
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

Deno.test("a rival is not driven away while another node is free", () => {
  const world = settled(tied({ batch: AVOIDS }, { nodes: ["a", "b", "c", "w"], volume: false }));
  world.crash("a");
  assert.deepEqual([places(world), count(world, "start", "batch")], ["c b", 1]);
});

Deno.test("an owner that only the witness hears, or that restarts in place, stops no tied group", () => {
  // Breaks when silence is taken for a group that needs another node.
  const world = settled(tied({ batch: { ...AVOIDS, after: ["web"] } }, { volume: false }));
  world.cut("a", ["b"]);
  assert.equal(places(world), "a b");
  world.heal();
  places(world);
  restartInPlace(world.node("a").agent!, () => world.node("a").startAfter(2.5 * DEADTIME));
  assert.deepEqual([places(world), count(world, "start", "web")], ["a b", 2]);
  assert.equal(count(world, "stop", "batch"), 0);
});
