/** A planned move whose group cannot start on the target comes back, and its command fails. */
import assert from "node:assert/strict";
import type { GroupConfig } from "../../src/config/types.ts";
import type { OperatorCommand } from "../../src/protocol/operator_command.ts";
import { DEADTIME, makeConfig, type Shape } from "./configs.ts";
import { ask, constrained, places, settled } from "./constraint_world.ts";
import { submit } from "./operator.ts";
import { BATTERY, MOVE_AFTER, Powered } from "./powered.ts";
import type { World } from "./world.ts";

const STANDBY = { type: "standby", node: "a", on: true } as const;
const MOVE = { type: "move", group: "web", to: "b" } as const;
const THREE = { nodes: ["a", "b", "c", "w"], volume: false };

function brokenOnB(groups: Record<string, Partial<GroupConfig>> = {}, shape: Shape = {}): World {
  const world = settled(constrained(groups, { failureTimeout: 600_000, ...shape }));
  world.node("b").broken.set(Object.keys(groups).at(-1) ?? "web", "start");
  return world;
}

const inStandby = (world: World) =>
  world.view("w").nodes.filter(({ state }) => state === "standby").map(({ name }) => name);
const pinOf = (world: World) => world.view("w").groups[0]!.movedTo;

/** Runs a command on a node, and calls `meanwhile` once the group has left a. */
function interfere(world: World, on: string, command: OperatorCommand, meanwhile: () => void) {
  const id = submit(world, on, command);
  world.until("web has left a", () => !world.serving().includes("a"), 5 * DEADTIME);
  meanwhile();
  world.until("the answer", () => world.node(on).commands.has(id), 60 * DEADTIME);
  return world.node(on).commands.get(id)!;
}

for (const on of ["a", "b", "w"]) {
  Deno.test(`a standby on ${on} whose group cannot start ends when the group has returned`, () => {
    const world = brokenOnB();
    const error = interfere(world, on, STANDBY, () => {});
    assert.match(error!, /^group web could not start on b \(.*broken.*\. a has therefore left /);
    assert.match(error!, /Group web is running on a again\. Run /);
    assert.deepEqual([world.serving(), places(world), inStandby(world)], [["a"], "a", []]);
  });

  Deno.test(`a move on ${on} whose group cannot start ends when the group has returned`, () => {
    const world = brokenOnB();
    const error = interfere(world, on, MOVE, () => {});
    assert.match(
      error!,
      /^group web could not start on b \(.*Group web is running on a again\. Run /,
    );
    assert.deepEqual([world.serving(), places(world), pinOf(world)], [["a"], "a", null]);
  });
}

Deno.test("a failed move returns to its origin instead of a preferred node, and keeps its pin", () => {
  for (const isPinned of [true, false]) {
    const world = brokenOnB({}, { ...THREE, prefer: ["c"] });
    assert.equal(ask(world, { ...MOVE, to: "a" }), null);
    if (!isPinned) assert.equal(ask(world, { type: "unmove", group: "web" }), null);
    assert.match(ask(world, MOVE)!, /running on a again\. Run /);
    assert.deepEqual([places(world), pinOf(world)], ["a", isPinned ? "a" : null]);
  }
});

Deno.test("a standby succeeds if a third node can run the group", () => {
  const world = brokenOnB({}, THREE);
  assert.equal(ask(world, STANDBY), null);
  assert.deepEqual([world.serving(), inStandby(world)], [["c"], ["a"]]);
});

Deno.test("colocated groups return together if one of them cannot start", () => {
  for (const command of [STANDBY, MOVE]) {
    const world = brokenOnB({ app: { togetherWith: ["web"] } });
    assert.match(ask(world, command)!, /^group app could not start on b/);
    assert.deepEqual([world.serving(), world.serving("app")], [["a"], ["a"]]);
    assert.deepEqual([places(world), inStandby(world), pinOf(world)], ["a a", [], null]);
  }
});

Deno.test("an unrelated group that has started stays on the target of a failed standby", () => {
  const world = brokenOnB({ app: {} });
  assert.match(
    ask(world, STANDBY)!,
    /Group web is running on b\. Group app is running on a again\. Run /,
  );
  assert.equal(places(world), "b a");
});

Deno.test("a standby whose target dies takes the group back", () => {
  const world = settled(constrained({}));
  const error = interfere(world, "w", STANDBY, () => world.crash("b"));
  assert.match(error!, /^group web could not start on b, which is unreachable\. a has therefore/);
  assert.deepEqual([places(world), inStandby(world)], ["a", []]);
});

Deno.test("a standby fails if maintenance mode interrupts its switchover", () => {
  const world = brokenOnB();
  const error = interfere(world, "w", STANDBY, () => {
    world.pause("b", DEADTIME / 2);
    submit(world, "w", { type: "maintenance", on: true });
  });
  assert.match(error!, /^maintenance mode has interrupted .* a stays in standby mode/);
});

Deno.test("nothing returns after a forced standby, or after one that has succeeded", () => {
  const forced = brokenOnB();
  assert.equal(ask(forced, { ...STANDBY, force: true }), null);
  const later = settled(constrained({}));
  assert.equal(ask(later, STANDBY), null);
  later.node("b").broken.set("web", "start");
  later.node("b").agent!.groups.get("web")!.services[0]!.die();
  for (const world of [forced, later]) {
    // A repeated command has not set the flag, and therefore does not clear it.
    ask(world, STANDBY);
    assert.deepEqual([places(world).includes("a"), inStandby(world)], [false, ["a"]]);
  }
});

Deno.test("a standby is not taken back for a node that is shutting down", () => {
  const world = brokenOnB();
  interfere(world, "w", STANDBY, () => world.event("a", { type: "shutdown" }));
  world.run(3 * DEADTIME);
  world.start("a");
  world.run(5 * DEADTIME);
  assert.deepEqual([world.serving().includes("a"), inStandby(world)], [false, ["a"]]);
});

Deno.test("a standby is not taken back for a node that is on battery", () => {
  const site = new Powered(makeConfig({ failureTimeout: 600_000 }), { a: ["A"], b: ["B"] });
  const { world } = site;
  site.set("A", BATTERY, MOVE_AFTER / 2);
  world.node("b").broken.set("web", "start");
  assert.match(interfere(world, "w", STANDBY, () => {})!, /broken\)\. a stays in standby mode/);
  assert.deepEqual(inStandby(world), ["a"]);
});
