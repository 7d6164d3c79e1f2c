/** The agents push the configuration that all nodes run. */
import assert from "node:assert/strict";
import { UnanimousPush } from "../../src/agent/unanimous_push.ts";
import type { Config } from "../../src/config/types.ts";
import type { OperatorCommand } from "../../src/protocol/operator_command.ts";
import { DEADTIME, makeConfig } from "./configs.ts";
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

/** Gives the agent of a the chance to push, and returns the pushed hash. */
function pushedAfterTurn(world: World): string | undefined {
  const agent = new UnanimousPush((each) => Promise.resolve(command(world, each)));
  agent.observe(world.node("a").state!, 0);
  return world.view("a").records.cluster?.config;
}

// Breaks when a cluster whose file was copied by hand stays degraded.
Deno.test("a file becomes the cluster's when the last node runs it", () => {
  const world = pushedWorld();
  restart(world, COPIED, ["w", "a"]);
  assert.equal(pushedAfterTurn(world), FIRST.hash);
  world.crash("b");
  world.run(4 * DEADTIME);
  assert.equal(pushedAfterTurn(world), FIRST.hash);
  restart(world, COPIED, ["b"]);
  assert.equal(pushedAfterTurn(world), COPIED.hash);
});

// Breaks when the agents cancel a push that is waiting for their restart.
Deno.test("the running file does not replace a pushed file that a node still has", () => {
  const world = pushedWorld();
  for (const name of ["a", "b", "w"]) {
    world.event(name, { type: "file", found: { config: COPIED, live: false } });
  }
  command(world, { type: "push", hash: COPIED.hash });
  world.event("a", { type: "file", found: null });
  assert.equal(pushedAfterTurn(world), COPIED.hash);
  command(world, { type: "push", hash: FIRST.hash, unanimous: true });
  assert.equal(world.view("a").records.cluster?.config, COPIED.hash);
});

// Breaks when the agents remove a voter without the refusals of a manual push.
Deno.test("a witness that is replaced by copies and restarts needs a manual push", () => {
  const world = pushedWorld();
  const swapped = makeConfig({ hash: "swapped", nodes: ["a", "b", "v"], witnesses: ["v"] });
  world.addNode("v", swapped);
  world.start("v");
  restart(world, swapped, ["b", "a"]);
  assert.equal(pushedAfterTurn(world), FIRST.hash);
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
  assert.equal(pushedAfterTurn(world), FIRST.hash);
  command(world, { type: "maintenance", on: false });
  assert.equal(pushedAfterTurn(world), grown.hash);
});
