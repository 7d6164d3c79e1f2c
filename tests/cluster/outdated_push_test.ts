/** Tests pushes in a cluster in which node b has missed a change. */
import assert from "node:assert/strict";
import { knownCluster } from "../../src/cluster/state/cluster_state.ts";
import type { Config } from "../../src/config/types.ts";
import { DEADTIME, type Shape } from "./configs.ts";
import { holders, rollOut, withJob } from "./file_edits.ts";
import { CHECKED, execute, MODES, started, stopAgent, submit } from "./operator.ts";
import type { World } from "./world.ts";

/** The first file has only group app. The second adds web with the job, and the third moves the job. */
function files(shape: Shape = {}) {
  const [idle, added, moved] = [null, "web", "app"].map((group) =>
    withJob(group, { ...shape, volume: false })
  ) as [Config, Config, Config];
  return { first: { ...idle, hash: "first", groups: idle.groups.slice(1) }, idle, added, moved };
}

const { first, idle, added, moved } = files();

function push(world: World, node: string, { hash }: Config): string | null {
  return execute(world, node, { type: "push", hash });
}

/** Node a runs the job in group web, and b runs group app without knowing web. */
function missedByB(shape: Shape = {}): World {
  const { first, added } = files(shape);
  const world = started(first, CHECKED);
  world.client.stop();
  stopAgent(world, "b");
  world.run(2 * DEADTIME);
  world.copy(added, [...world.nodes.keys()].filter((name) => name !== "b"));
  assert.equal(push(world, "a", added), null);
  world.run(3 * DEADTIME);
  world.start("b");
  world.run(3 * DEADTIME);
  assert.equal(execute(world, "a", { type: "move", group: "app", to: "b" }), null);
  assert.deepEqual(holders(world, "process:job"), ["a"]);
  world.watch = () => assert.ok(holders(world, "process:job").length < 2, "the job runs twice");
  return world;
}

/** Only b can apply the move while it runs, because it does not see one. */
function copyMove(world: World, config = moved): void {
  for (const name of world.nodes.keys()) world.copy(config, [name], name === "b");
  world.run(DEADTIME);
}

/** Makes the move an undo, which is accepted on any node. */
function allowMove(world: World, config = moved): void {
  for (const { state } of world.nodes.values()) state!.ran = [config.hash, ...state!.ran];
  copyMove(world, config);
}

Deno.test("an outdated node refuses a push, and names a node that accepts it", () => {
  const world = missedByB();
  world.copy(idle, ["a", "b", "w"]);
  assert.match(push(world, "b", idle)!, /b does not run the cluster's .* push" on a$/);
  assert.equal(push(world, "a", idle), null);
});

Deno.test("a restart with a new file does not make its push an undo", () => {
  const world = missedByB();
  copyMove(world);
  rollOut(world, moved, ["b"]);
  assert.match(push(world, "b", moved)!, /push" on a$/);
});

Deno.test("an outdated node may follow the last push, or undo it", () => {
  for (const config of [added, first]) {
    const world = missedByB();
    world.copy(config, ["a", "b", "w"]);
    world.run(DEADTIME);
    assert.equal(push(world, "b", config), null);
    world.run(3 * DEADTIME);
    for (const { state } of world.nodes.values()) assert.equal(state!.pushed.hash, config.hash);
  }
});

Deno.test("an outdated node does not name a node that the file removes", () => {
  const world = missedByB();
  rollOut(world, idle, ["a"]);
  const next = withJob(null, { volume: false, nodes: ["a", "b", "v"], witnesses: ["v"] });
  world.copy({ ...next, hash: "without w" }, ["a", "b"], false);
  assert.equal(push(world, "b", { ...next, hash: "without w" }), null);
});

Deno.test("a move is refused for the layout of another node, until that node has been restarted", () => {
  const world = missedByB();
  rollOut(world, { ...added, hash: "copied" }, ["a"]);
  world.crash("w");
  world.run(2 * DEADTIME);
  for (const name of ["a", "b"]) world.copy(moved, [name], name === "b");
  world.run(DEADTIME);
  assert.match(push(world, "b", moved)!, /process:job .* app while a still has it in group web/);
  world.start("w");
  rollOut(world, moved, ["w", "a"]);
  assert.equal(push(world, "b", moved), null);
});

Deno.test("an outdated layout does not prevent a push that moves nothing", () => {
  const world = missedByB();
  rollOut(world, moved, ["b"]);
  const next = { ...added, hash: "timeouts" };
  world.copy(next, ["a", "w"]);
  world.copy(next, ["b"], false);
  assert.equal(push(world, "a", next), null);
});

for (const mode of ["majority", "fencing"] as const) {
  Deno.test(`${mode}: a pushed move waits for a group that the node does not know`, () => {
    const world = missedByB(MODES[mode]);
    const { moved } = files(MODES[mode]);
    allowMove(world, moved);
    assert.match(push(world, "b", moved)!, /still part of group web/);
    rollOut(world, moved, ["a"]);
    world.until("the job moves", () => holders(world, "process:job").join() === "b", 9 * DEADTIME);
  });
}

for (const lost of ["a", "w"]) {
  Deno.test(`a pushed move waits for an unknown group while b cannot reach ${lost}`, () => {
    const world = missedByB();
    allowMove(world);
    world.cut(lost, ["b"]);
    world.run(3 * DEADTIME);
    submit(world, "b", { type: "push", hash: moved.hash });
    world.run(6 * DEADTIME);
    assert.equal(knownCluster(world.node("b").state!)!.config, moved.hash);
    assert.deepEqual(holders(world, "process:job"), ["a"]);
  });
}
