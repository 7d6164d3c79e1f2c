/** The loss of the passive node pauses clients no longer than a failover does. */
import assert from "node:assert/strict";
import { DEADTIME, makeConfig, type Shape } from "./configs.ts";
import { World } from "./world.ts";

function running(shape: Shape = {}): World {
  const world = new World({ config: makeConfig(shape) });
  world.startAll();
  const isReplicating = () => world.node("a").plane?.state.peers[0]?.disk === "UpToDate";
  world.until("a serves", () => world.owner() === "a" && isReplicating(), 20 * DEADTIME);
  world.run(2 * DEADTIME);
  return world;
}

/** Cuts a node off, as a power failure does, and returns the time until the other one continues. */
function pauseWithout(lost: string, shape: Shape): number {
  const world = running(shape);
  const survivor = world.node(lost === "a" ? "b" : "a");
  world.cut(lost, [...world.nodes.keys()]);
  world.crash(lost);
  const isAlone = () => {
    const { role, frozen, sole } = survivor.plane!.state;
    return role === "Primary" && !frozen && sole !== null && world.owner() === survivor.name;
  };
  return world.until("the survivor serves alone", isAlone, 20 * DEADTIME);
}

const PAIR = { nodes: ["a", "b"], witnesses: [] };
const SHAPES: Shape[] = [{}, { ...PAIR, quorum: "fencing" }, { ...PAIR, quorum: "survivor" }];

for (const shape of SHAPES) {
  const mode = shape.quorum ?? "majority";
  Deno.test(`losing the passive node takes no longer than a failover (${mode})`, () => {
    // Breaks when the volume waits for its own timeout, which is twice as long.
    const [passive, active] = [pauseWithout("b", shape), pauseWithout("a", shape)];
    assert.ok(passive <= active + DEADTIME / 10, `${passive} ms against ${active} ms`);
    assert.ok(passive < 1.5 * DEADTIME, `${passive} ms`);
  });
}

Deno.test("a replica stays in sync while only the heartbeats of its node are missing", () => {
  const world = running();
  const [a, b] = [world.node("a"), world.node("b")];
  b.hold([b.main], 2.5 * DEADTIME);
  world.run(5 * DEADTIME);
  const rules = a.notes.map(({ rule }) => rule);
  assert.ok(rules.includes("peer-dead"));
  assert.ok(!rules.includes("session-lost") && !rules.includes("shrink"), world.recentEvents());
});
