/** The agents push the configuration that all reachable nodes run. */
import assert from "node:assert/strict";
import { missedPush } from "../../src/cluster/groups/conditions/missed_push.ts";
import type { Config } from "../../src/config/types.ts";
import type { OperatorCommand } from "../../src/protocol/operator_command.ts";
import { DEADTIME, makeConfig } from "./configs.ts";
import { CHECKED, execute, MODES, restartAgent, started, stopAgent } from "./operator.ts";
import { World } from "./world.ts";

const FIRST = makeConfig({});
const COPIED = makeConfig({ hash: "copied" });

function pushedWorld(): World {
  const world = new World({ config: FIRST, seed: 1 });
  world.startAll();
  world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
  command(world, { type: "push", hash: FIRST.hash });
  return world;
}

function command(world: World, command: OperatorCommand): void {
  world.event("a", { type: "command", id: world.node("a").commands.size + 1, command });
  world.run(4 * DEADTIME);
}

function restart(world: World, config: Config, names: readonly string[]): void {
  for (const name of names) {
    world.crash(name);
    world.node(name).file = config;
    world.start(name);
    world.run(4 * DEADTIME);
  }
}

function pushed(world: World, node = "a"): string | undefined {
  return world.view(node).records.cluster?.config;
}

// Breaks when a cluster whose file was copied by hand stays degraded.
Deno.test("a file becomes the cluster's when the last node runs it", () => {
  const world = pushedWorld();
  restart(world, COPIED, ["w", "a"]);
  assert.equal(pushed(world), FIRST.hash);
  restart(world, COPIED, ["b"]);
  assert.equal(pushed(world), COPIED.hash);
});

// Breaks when the agents cancel a push that is waiting for their restart.
Deno.test("the running file does not replace a pushed file that a node still has", () => {
  const world = pushedWorld();
  for (const name of ["a", "b", "w"]) {
    world.event(name, { type: "file", found: { config: COPIED, live: false } });
  }
  command(world, { type: "push", hash: COPIED.hash });
  world.event("a", { type: "file", found: null });
  world.run(4 * DEADTIME);
  assert.equal(pushed(world), COPIED.hash);
});

// Breaks when the agents remove a voter without the refusals of a manual push.
Deno.test("a witness that is replaced by copies and restarts needs a manual push", () => {
  const world = pushedWorld();
  const swapped = makeConfig({ hash: "swapped", nodes: ["a", "b", "v"], witnesses: ["v"] });
  world.addNode("v", swapped);
  world.start("v");
  restart(world, swapped, ["b", "a"]);
  assert.equal(pushed(world), FIRST.hash);
  command(world, { type: "push", hash: swapped.hash });
  const voters = () => world.view("a").records.cluster!.voters.map(({ node }) => node).sort();
  world.until("v replaces w", () => voters().join() === "a,b,v", 20 * DEADTIME);
});

// Breaks when the voters change automatically during maintenance.
Deno.test("a node that is added by copies and restarts gets its vote after maintenance", () => {
  const world = pushedWorld();
  const grown = makeConfig({ hash: "grown", nodes: ["a", "b", "w", "v"], witnesses: ["w", "v"] });
  command(world, { type: "maintenance", on: true });
  world.addNode("v", grown);
  world.start("v");
  restart(world, grown, ["w", "b", "a"]);
  assert.equal(pushed(world), FIRST.hash);
  assert.equal(world.view("a").config.voters, "v has no vote yet");
  command(world, { type: "maintenance", on: false });
  assert.equal(pushed(world), grown.hash);
});

/** Stops b, and gives all other nodes a file through restarts. */
function changeWithoutB(world: World, config: Config): void {
  if (world.node("b").agent !== null) stopAgent(world, "b");
  const others = [...world.nodes.keys()].filter((name) => name !== "b").reverse();
  world.copy(config, others);
  for (const name of others) restartAgent(world, name);
}

for (const [mode, shape] of Object.entries(MODES)) {
  for (const hasPushed of [true, false]) {
    const when = hasPushed ? "after an earlier push" : "in a cluster that has never had a push";
    // Breaks when the absent node returns as the only one with the cluster's configuration.
    Deno.test(`${mode}: a change without one node is pushed ${when}`, () => {
      const first = makeConfig({ ...shape, volume: false, bootAlone: mode === "survivor" });
      const world = started(first, CHECKED);
      if (hasPushed) assert.equal(execute(world, "a", { type: "push", hash: first.hash }), null);
      assert.equal(pushed(world), hasPushed ? first.hash : undefined);
      changeWithoutB(world, { ...first, hash: "copied" });
      if (mode === "survivor") {
        assert.equal(world.view("a").quorum.have, false, "boot_alone waits for initdead");
        world.run(first.cluster.initdead);
      }
      assert.equal(pushed(world), "copied");
      world.start("b");
      world.run(4 * DEADTIME);
      assert.equal(pushed(world, "b"), "copied");
      assert.notEqual(missedPush(world.node("b").state!), null);
    });
  }
}

Deno.test("a node that has missed one change does not keep the next one from being pushed", () => {
  const world = pushedWorld();
  changeWithoutB(world, COPIED);
  const third = makeConfig({ hash: "third" });
  restart(world, third, ["w"]);
  world.copy(third, ["b"]);
  world.crash("a");
  world.start("b");
  world.run(4 * DEADTIME);
  assert.equal(pushed(world, "b"), third.hash);
});

// Breaks when a stale copy on one node makes an outdated node part of the majority.
Deno.test("an outdated node and a stale copy do not push an earlier file", () => {
  const world = pushedWorld();
  changeWithoutB(world, COPIED);
  world.crash("a");
  restart(world, FIRST, ["w"]);
  world.start("b");
  world.run(6 * DEADTIME);
  assert.equal(pushed(world, "b"), COPIED.hash);
  world.copy(FIRST, ["a"]);
  world.start("a");
  world.run(4 * DEADTIME);
  assert.equal(pushed(world), FIRST.hash);
});

// Breaks when only a node's own history counts, which begins again at its reinstallation.
Deno.test("a file that another node has declared superseded is not pushed without that node", () => {
  const world = pushedWorld();
  changeWithoutB(world, COPIED);
  world.crash("w");
  world.node("w").knownFiles = { ran: [COPIED.hash], reservations: [] };
  restart(world, FIRST, ["w"]);
  world.start("b");
  world.run(4 * DEADTIME);
  world.crash("a");
  world.run(6 * DEADTIME);
  assert.equal(pushed(world, "b"), COPIED.hash);
});

for (const [mode, shape] of Object.entries(MODES)) {
  // Breaks when the absent node returns as the only one with the cluster's configuration.
  Deno.test(`${mode}: a change that is taken back without one node is pushed`, () => {
    const first = makeConfig({ ...shape, volume: false, bootAlone: mode === "survivor" });
    const world = started(first, CHECKED);
    world.copy({ ...first, hash: "copied" }, [...world.nodes.keys()]);
    assert.equal(execute(world, "a", { type: "push", hash: "copied" }), null);
    changeWithoutB(world, first);
    if (mode === "survivor") world.run(first.cluster.initdead);
    assert.equal(pushed(world), first.hash);
    world.start("b");
    world.run(4 * DEADTIME);
    assert.notEqual(missedPush(world.node("b").state!), null);
    // Breaks when b pushes its file, because it has once left the one that is now the cluster's.
    world.crash("a");
    world.run(8 * DEADTIME);
    assert.equal(pushed(world, "b"), first.hash);
  });
}

// Breaks when the last report of the lost node keeps the restored file outdated.
Deno.test("a change is taken back although a node is lost between the restarts", () => {
  const earlier = makeConfig({ hash: "earlier", groups: ["mail"] });
  const world = started(earlier, CHECKED);
  restart(world, COPIED, ["w", "b", "a"]);
  restart(world, earlier, ["a"]);
  assert.deepEqual(world.node("a").state!.oldFile, ["mail"]);
  world.crash("b");
  restart(world, earlier, ["w"]);
  assert.equal(pushed(world), earlier.hash);
});
