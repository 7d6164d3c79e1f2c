/** Tests the `stop` and `start` commands, and adding a group with a push. */
import assert from "node:assert/strict";
import { knownGroup } from "../../src/cluster/state/cluster_state.ts";
import { SUPPORTED_PROTOCOLS } from "../../src/protocol/versions.ts";
import { ask, constrained, count, places, settled } from "./constraint_world.ts";

const TWO = constrained({ app: {} });
const stop = (group: string) => ({ type: "stop", group } as const);
const start = (group: string) => ({ type: "start", group } as const);

Deno.test("a stop is refused until all nodes are online and support protocol 2", () => {
  // Breaks when a voter receives a record that it rejects.
  const world = settled(TWO, ["b"]);
  const shown = () => [places(world), world.view("a").protocol.inForce];
  assert.match(ask(world, stop("web"))!, /requires version 2 .* start or upgrade the agents/);
  assert.equal(ask(world, start("web")), null);
  assert.deepEqual(shown(), ["a a", 1]);
  world.crash("b");
  assert.deepEqual(shown(), ["a a", 1]);
  assert.match(ask(world, stop("web"))!, /requires version 2/);
  world.node("b").speaks = SUPPORTED_PROTOCOLS;
  world.start("b");
  assert.deepEqual(shown(), ["a a", 2]);
  assert.equal(ask(world, stop("web")), null);
  assert.deepEqual(shown(), ["- a", 2]);
});

Deno.test("a group stays stopped through restarts and a failover, while its volume is still served", () => {
  const world = settled(TWO);
  for (const group of ["web", "app"]) {
    assert.equal(ask(world, stop(group)), null);
    assert.deepEqual(world.serving(group), []);
  }
  world.watch = () => assert.deepEqual([...world.serving(), ...world.serving("app")], []);
  for (const name of world.nodes.keys()) world.crash(name);
  world.startAll();
  places(world);
  for (const name of world.nodes.keys()) {
    const seen = world.view(name).groups.map(({ state, why }) => `${state} ${why.why.rule}`);
    assert.deepEqual(seen, ["stopped operator-stop", "stopped operator-stop"]);
  }
  world.crash("a");
  places(world);
  assert.equal(world.node("b").plane!.state.role, "Primary");
  // Even as a sole owner without a quorum, b must not start the stopped group.
  for (const name of ["b", "w"]) world.crash(name);
  world.start("b");
  places(world);
  world.start("w");
  places(world);
  world.watch = null;
  assert.deepEqual([ask(world, start("web")), world.owner()], [null, "b"]);
});

Deno.test("the record has the bare flag only in an epoch that was taken for a stopped group's volumes", () => {
  const world = settled(TWO);
  const bare = (group: string) => {
    places(world);
    const { state } = world.node("a");
    return knownGroup(state!, state!.groups.get(group)!)!.bare;
  };
  for (const group of ["web", "app"]) assert.equal(ask(world, stop(group)), null);
  assert.deepEqual([bare("web"), bare("app")], [true, undefined]);
  assert.equal(ask(world, start("web")), null);
  assert.equal(bare("web"), undefined);
});

Deno.test("a group starts again where it was stopped, not where it is preferred", () => {
  const world = settled(TWO);
  for (const on of [true, false]) ask(world, { type: "standby", node: "a", on });
  for (const command of [stop("web"), stop("app"), stop("app"), start("web"), start("app")]) {
    assert.equal(ask(world, command), null);
  }
  assert.equal(places(world), "b b");
});

Deno.test("stop, start and move report why they fail for an unknown, stopped or banned group, or in maintenance", () => {
  const world = settled(TWO);
  assert.match(ask(world, stop("wbe"))!, /no group wbe/);
  ask(world, { type: "maintenance", on: true });
  assert.match(ask(world, stop("app"))!, /in maintenance/);
  ask(world, { type: "maintenance", on: false });
  ask(world, stop("app"));
  assert.match(ask(world, { type: "move", group: "app" })!, /app is stopped/);
  for (const name of ["a", "b"]) world.node(name).ailment.fails = 1;
  assert.match(ask(world, start("app"))!, /is not running\. No node .* a is banned after/);
});

Deno.test("a push adds a group and constraints without restarting the groups that need not move", () => {
  const world = settled(constrained({ app: { prefer: ["b"] } }));
  const next = constrained({ app: { togetherWith: ["web"] }, batch: { neverWith: ["web"] } }, {
    hash: "next",
  });
  world.copy(next, ["a", "b", "w"]);
  assert.equal(ask(world, { type: "push", hash: "next" }), null);
  assert.deepEqual([places(world), world.owner("batch")], ["a a", "b"]);
  assert.equal(count(world, "start", "web"), 1);
});
