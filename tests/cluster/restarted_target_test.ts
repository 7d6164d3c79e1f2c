/** Switchovers to a node whose agent has just started, and has not heard every node yet. */
import assert from "node:assert/strict";
import type { OperatorCommand } from "../../src/protocol/operator_command.ts";
import { DEADTIME, makeConfig } from "./configs.ts";
import { World } from "./world.ts";

const MOVE = { type: "move", group: "web", to: "b" } as const;

function withCrashedTarget(): World {
  const world = new World({ config: makeConfig({ volume: false }) });
  world.startAll();
  world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
  world.run(3 * DEADTIME);
  world.crash("b");
  world.run(10);
  return world;
}

function answerTo(world: World, command: OperatorCommand) {
  world.event("a", { type: "command", id: 1, command });
  world.until("it is answered", () => world.node("a").commands.has(1), 4 * DEADTIME);
  return world.node("a").commands.get(1);
}

// Breaks when the target waits for initdead, so that the group returns or stays stopped.
Deno.test("a restarted node takes over in a switchover although the witness is down", () => {
  for (const command of [MOVE, { type: "standby", node: "a", on: true } as const]) {
    const world = withCrashedTarget();
    world.crash("w");
    world.start("b");
    world.run(DEADTIME);
    assert.equal(answerTo(world, command), null);
    assert.equal(world.owner(), "b");
  }
});

// Breaks when the active node takes the group back before the target has found its quorum.
Deno.test("a move succeeds immediately after a restart of the target's agent", () => {
  for (const delay of [0, 5, 30, 100]) {
    const world = withCrashedTarget();
    world.start("b");
    world.run(delay);
    assert.equal(answerTo(world, MOVE), null, `after ${delay} ms`);
  }
});

// Breaks when the error blames a failover, although the group has stayed on its node.
Deno.test("a move to a node that has just died reports where the group is", () => {
  assert.match(answerTo(withCrashedTarget(), MOVE)!, /abandoned: b .*Group web is on a$/);
});
