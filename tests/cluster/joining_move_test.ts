/** Tests moves to a node that is configured but is not a voter yet. */
import assert from "node:assert/strict";
import { DEADTIME, makeConfig } from "./configs.ts";
import { World } from "./world.ts";

Deno.test("a move to a renamed node that is not a voter yet is refused, even on that node", () => {
  // Breaks when the node records a move that the owner never performs, so that the command hangs.
  const world = new World({ config: makeConfig({ volume: false }) });
  world.startAll();
  world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
  world.run(2 * DEADTIME);
  const renamed = makeConfig({ hash: "renamed", nodes: ["a", "d", "w"], volume: false });
  world.addNode("d", renamed);
  for (const name of ["a", "b", "w"]) world.crash(name);
  world.node("d").voterLog = [...world.node("b").voterLog];
  for (const name of ["a", "d", "w"]) {
    world.node(name).file = renamed;
    world.start(name);
  }
  world.until("a serves again", () => world.owner() === "a", 20 * DEADTIME);
  for (const at of ["a", "d"]) {
    world.event(at, { type: "command", id: 1, command: { type: "move", group: "web", to: "d" } });
    world.until("it is answered", () => world.node(at).commands.has(1), 5 * DEADTIME);
    assert.match(world.node(at).commands.get(1) ?? "", /has not joined the voters yet/);
  }
});
