/** The placement of groups by named checks. */
import assert from "node:assert/strict";
import { resultKey } from "../../src/config/constraints/check_results.ts";
import { DEADTIME, type Shape } from "./configs.ts";
import { CHECKED, edited, execute, logged, MODES, reason, started } from "./operator.ts";
import { constrained, places, settled } from "./constraint_world.ts";
import { World } from "./world.ts";

const GATE = "192.0.2.254";
const checks = [{ name: "link" }, { name: "proxy", weight: 10 }, { name: "load", weight: 2 }, {
  name: "note",
  weight: 0,
}];
const checked = (shape: Shape = {}) => settled(constrained({ web: { checks } }, shape));

/** Exactly these checks and ping targets fail on a node from now on. */
function fail(world: World, node: string, ...names: string[]): void {
  const results = checks.map(({ name }) => [resultKey(name), !names.includes(name)]);
  const targets = { ...Object.fromEntries(results), [GATE]: !names.includes(GATE) };
  world.event(node, { type: "reach", targets });
}

Deno.test("a required check moves a group, stops it if it fails everywhere, and bans no node", () => {
  const world = checked();
  fail(world, "a", "link");
  world.until("b serves", () => world.owner() === "b", DEADTIME / 2);
  fail(world, "b", "link");
  assert.equal(places(world), "-");
  assert.match(reason(world, "w"), /a fails the required check link; b fails the required/);
  fail(world, "a");
  world.until("a serves", () => world.owner() === "a", DEADTIME / 2);
  assert.equal(logged(world, "start"), 3);
});

Deno.test("check weights and ping targets add up to one score, and equal scores move no group", () => {
  const world = checked({ ping: [GATE] });
  fail(world, "b");
  fail(world, "a", "note");
  assert.equal(places(world), "a");
  fail(world, "b", "load", GATE);
  fail(world, "a", "proxy");
  world.until("b serves", () => world.owner() === "b", DEADTIME / 2);
  assert.match(execute(world, "w", { type: "move", group: "web", to: "a" })!, /a check .* on a/);
  world.run(10 * DEADTIME);
  fail(world, "b", "proxy");
  assert.equal(places(world), "b");
  assert.equal(logged(world, "start"), 2);
  fail(world, "b", "proxy", GATE);
  assert.equal(places(world), "b", "a ping target waits for ping_settle");
  assert.equal(places(world), "a");
});

Deno.test("a delayed failback counts from the recovery of the check", () => {
  for (const name of ["link", "proxy"]) {
    const world = checked({ failback: { after: 6 * DEADTIME } });
    fail(world, "a", name);
    world.run(10 * DEADTIME);
    fail(world, "a");
    assert.deepEqual([places(world), places(world)], ["b", "a"]);
  }
});

Deno.test("a node without a check result keeps its groups, but receives no other group", () => {
  const world = settled(
    constrained({ web: { checks }, app: { togetherWith: ["web"] } }, { failback: "now" }),
  );
  world.event("a", { type: "reach", targets: {} });
  assert.equal(places(world), "a a");
  fail(world, "a", "link");
  assert.equal(places(world), "b b");
  world.event("a", { type: "reach", targets: {} });
  assert.equal(places(world), "b b");
  assert.equal(logged(world, "start"), 4);
});

Deno.test("a new group waits for the first results of its preferred node", () => {
  const world = new World({ config: constrained({ web: { checks } }) });
  world.startAll();
  world.run(2);
  world.event("a", { type: "reach", targets: {} });
  assert.equal(places(world), "-");
  fail(world, "a");
  assert.equal(places(world), "a");
});

Deno.test("a node that fails a required check still resyncs its newer data to its peer", () => {
  const world = checked();
  world.crash("b");
  world.run(15 * DEADTIME);
  fail(world, "a", "link");
  assert.equal(places(world), "-");
  world.start("b");
  world.until("b serves", () => world.owner() === "b", 10 * DEADTIME);
  assert.equal(logged(world, "running"), 2);
});

Deno.test("checks move nothing in maintenance mode", () => {
  const world = checked();
  assert.equal(execute(world, "w", { type: "maintenance", on: true }), null);
  world.run(DEADTIME);
  fail(world, "a", "link");
  assert.equal(places(world), "a");
  assert.equal(execute(world, "w", { type: "maintenance", on: false }), null);
  assert.equal(places(world), "b");
});

Deno.test("a node whose configuration lacks the checks gets no score from them, but can take over", () => {
  const world = checked();
  world.crash("b");
  world.copy(edited(constrained({}), "without checks", () => ({})), ["b"]);
  world.start("b");
  fail(world, "a", "proxy");
  world.run(10 * DEADTIME);
  assert.equal(places(world), "a");
  fail(world, "a", "link");
  assert.equal(places(world), "b");
});

Deno.test("the node whose check fails loses the fencing race", () => {
  for (const name of ["link", "proxy"]) {
    const world = started(constrained({ web: { checks } }, MODES.fencing), CHECKED);
    assert.equal(places(world), "a");
    world.cut("a", ["b"]);
    world.run(DEADTIME / 2);
    fail(world, "a", name);
    world.until("b serves", () => world.owner() === "b", 6 * DEADTIME);
  }
});

Deno.test("colocated groups that were moved to a node leave it once when its score falls", () => {
  for (const [group, failing] of [["web", "proxy"], ["app", "proxy"], ["web", GATE]] as const) {
    for (const volume of [true, false]) {
      const world = settled(
        constrained({ web: { checks }, app: { togetherWith: ["web"] } }, { ping: [GATE], volume }),
      );
      for (const node of ["a", "b"]) fail(world, node);
      world.run(DEADTIME);
      assert.equal(execute(world, "w", { type: "move", group, to: "b" }), null);
      assert.equal(places(world), "b b");
      fail(world, "b", failing);
      world.run(3 * DEADTIME);
      assert.equal(places(world), "a a");
      assert.equal(logged(world, "start"), 6);
    }
  }
});

Deno.test("a better score does not displace a never_with group or a colocated group of higher priority", () => {
  for (const [tie, expected] of [["neverWith", "a b"], ["togetherWith", "a a"]] as const) {
    const world = settled(constrained({ app: { checks, [tie]: ["web"] } }));
    fail(world, world.owner("app")!, "proxy");
    assert.equal(places(world), expected);
    assert.equal(logged(world, "start"), 2);
    fail(world, world.owner("app")!, "link");
    assert.equal(places(world), tie === "neverWith" ? "b a" : "b b");
    assert.equal(logged(world, "start"), 4);
  }
});

Deno.test("a move is refused if the check of a colocated group of higher priority would undo it", () => {
  const world = settled(constrained({ web: { checks }, app: { togetherWith: ["web"] } }));
  const move = () => execute(world, "w", { type: "move", group: "app", to: "b" });
  fail(world, "b", "proxy");
  world.run(DEADTIME);
  assert.match(move() ?? "", /a check of group web fails on b/);
  assert.equal(logged(world, "start"), 2);
  assert.equal(execute(world, "w", { type: "stop", group: "web" }), null);
  assert.equal(move(), null);
});

Deno.test("the checks of a stopped group do not decide the fencing race", () => {
  const world = settled(constrained({ app: { checks } }, MODES.fencing));
  assert.equal(execute(world, "a", { type: "stop", group: "app" }), null);
  fail(world, "a", "link");
  world.run(DEADTIME);
  world.cut("a", ["b"]);
  assert.equal(places(world), "a -");
});

Deno.test("a second database primary does not move a group, and standby is refused on the only primary", () => {
  const world = settled(constrained({ web: { checks: [{ name: "link", expect: "one" }] } }));
  const standby = (node: string) => execute(world, "w", { type: "standby", node, on: true });
  fail(world, "a", "link");
  assert.equal(places(world), "b");
  assert.match(standby("b")!, /web would stop, because check link passes only on b/);
  fail(world, "a");
  assert.equal(places(world), "b");
  assert.equal(standby("b"), null);
  assert.equal(places(world), "a");
});

Deno.test("neither an earlier move nor a better score moves a group to a second database primary", () => {
  const uses = [{ name: "link", expect: "one" }, { name: "proxy", weight: 10 }] as const;
  const world = settled(constrained({ web: { checks: uses } }));
  const move = (to: string) => execute(world, "w", { type: "move", group: "web", to });
  assert.equal(move("b"), null);
  fail(world, "b", "link");
  assert.equal(places(world), "a");
  assert.match(move("b")!, /fails the required check/);
  fail(world, "b");
  assert.equal(places(world), "a", "the pin has ended");
  fail(world, "a", "proxy");
  world.run(30 * DEADTIME);
  assert.equal(places(world), "a", "the score is ignored");
});

Deno.test("a colocated group does not draw a group to a second database primary", () => {
  const app = { checks: [{ name: "link", expect: "one" }], togetherWith: ["web"] } as const;
  const world = settled(constrained({ web: { failback: "now" }, app }));
  const move = (group: string) => execute(world, "w", { type: "move", group, to: "a" });
  fail(world, "a", "link");
  assert.equal(places(world), "b b");
  fail(world, "a");
  assert.equal(places(world), "b b");
  assert.match(move("web")!, /the other group cannot move now/);
  assert.equal(move("app"), null);
  assert.equal(places(world), "a a");
});

Deno.test("a colocated group stays down rather than draw a group to a second database primary", () => {
  const stranded = () => {
    const world = settled(constrained({
      web: { togetherWith: ["app"], candidates: ["a"] },
      app: { checks: [{ name: "link", expect: "one" }] },
    }));
    fail(world, "a", "link");
    fail(world, "b");
    assert.equal(places(world), "- b");
    fail(world, "a");
    world.run(30 * DEADTIME);
    assert.equal(places(world), "- b");
    assert.match(reason(world, "w"), /a is not the node of group app/);
    return world;
  };
  const demoted = stranded();
  fail(demoted, "b", "link");
  assert.equal(places(demoted), "a a");
  const moved = stranded();
  assert.equal(execute(moved, "w", { type: "move", group: "app", to: "a" }), null);
  assert.equal(places(moved), "a a");
});
