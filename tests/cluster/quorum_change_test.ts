/**
 * Tests a change of the quorum mode: all agents restart with the new configuration, which is then
 * pushed.
 */
import assert from "node:assert/strict";
import type { Config } from "../../src/config/types.ts";
import { DEADTIME, makeConfig } from "./configs.ts";
import { World } from "./world.ts";

const PAIR = { hash: "pair", nodes: ["a", "b"], witnesses: [] };

/** Restarts the cluster with this configuration and waits until a node serves the group. */
function restart(world: World, config: Config): void {
  for (const [name, { state }] of world.nodes) if (state !== null) world.crash(name);
  for (const { name } of config.nodes) {
    if (!world.nodes.has(name)) world.addNode(name, config);
    world.node(name).file = config;
    world.start(name);
  }
  world.until("a node serves", () => world.owner() !== null, 30 * DEADTIME);
  world.run(4 * DEADTIME);
}

/** Checks that status asks for a push, and that the push updates the voters. */
function pushAndOutlive(world: World, config: Config, asksFor: string): void {
  assert.equal(world.view("a").config.voters, asksFor);
  world.event("a", { type: "command", id: 1, command: { type: "push", hash: config.hash } });
  world.until("the push is done", () => world.node("a").commands.has(1), 20 * DEADTIME);
  assert.equal(world.node("a").commands.get(1), null);
  outlive(world, config);
}

/** Checks that the voters are the nodes of the configuration, and that a failover works. */
function outlive(world: World, config: Config): void {
  const view = () => world.view("a");
  assert.equal(view().config.voters, null);
  assert.deepEqual(
    view().records.cluster?.voters.map(({ node }) => node).toSorted(),
    config.nodes.map(({ name }) => name),
  );
  world.run(4 * DEADTIME);
  const [owner, other] = world.owner() === "a" ? ["a", "b"] as const : ["b", "a"] as const;
  world.crash(owner);
  world.until(`${other} takes over`, () => world.owner() === other, 5 * DEADTIME);
}

for (const quorum of ["survivor", "fencing"] as const) {
  const pair = makeConfig({ ...PAIR, quorum });
  const three = makeConfig({ hash: "three" });

  Deno.test(`${quorum}: a witness that is added to a two-node cluster gets its vote automatically`, () => {
    // Breaks when the witness has no vote, so that the loss of one node would stop the other.
    const world = new World({ config: pair });
    restart(world, pair);
    restart(world, three);
    outlive(world, three);
  });

  Deno.test(`${quorum}: a removed witness no longer counts as a voter after a push`, () => {
    // Breaks when a removed witness remains a voter forever, which prevents every failover.
    const world = new World({ config: pair });
    restart(world, three);
    restart(world, pair);
    pushAndOutlive(world, pair, "w still counts as a voter");
  });
}
