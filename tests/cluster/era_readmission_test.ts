/** Tests how nodes rejoin the voters after a new era has begun, and the recovery if they cannot. */
import assert from "node:assert/strict";
import { DEADTIME, makeConfig, type Shape } from "./configs.ts";
import { settled, startAndPromote } from "./promoted_world.ts";
import type { World } from "./world.ts";

/**
 * Returns a cluster in which b serves as the only voter of a new era, and all other nodes are down.
 */
function alone(shape: Shape = {}): World {
  const world = settled(shape);
  for (const node of world.nodes.keys()) world.crash(node);
  startAndPromote(world, "web");
  return world;
}

/** Returns a cluster in which b serves in a new era that w has joined. */
function withWitness(shape: Shape = {}): World {
  const world = alone(shape);
  world.start("w");
  world.until("w votes", () => voters(world, "b") === 2, 5 * DEADTIME);
  world.run(DEADTIME);
  return world;
}

Deno.test("a new era does not admit a node that failed just before the era began", () => {
  // Breaks when the take waits for the vote of a node that is gone.
  const world = settled();
  for (const node of ["a", "w"]) world.crash(node);
  world.node("w").voterLog = [];
  world.start("w");
  world.run(4 * DEADTIME);
  world.crash("w");
  world.event("b", { type: "command", id: 1, command: { type: "promote", group: "web" } });
  world.until("b serves", () => world.owner() === "b", 3 * DEADTIME);
  world.run(3 * DEADTIME);
  assert.ok(world.view("b").quorum.have);
});

/**
 * Returns a cluster in which b serves in a new era whose only other voter, w, has lost its state.
 * Node a has returned but is not a voter.
 */
function eraWithoutMajority(): World {
  const world = withWitness();
  world.crash("w");
  world.node("w").voterLog = [];
  for (const node of ["a", "w"]) world.start(node);
  world.run(8 * DEADTIME);
  assert.ok(!world.view("b").quorum.have);
  return world;
}

function voters(world: World, node: string): number {
  return world.view(node).records.cluster?.voters.length ?? 0;
}

function promoted(world: World, node: string, group = "web"): string | null {
  const { commands } = world.node(node);
  world.event(node, { type: "command", id: 2, command: { type: "promote", group } });
  world.until("it is answered", () => commands.has(2), 12 * DEADTIME);
  return commands.get(2)!;
}

Deno.test("an era that has permanently lost its majority is reported, and the owner can begin another", () => {
  const world = eraWithoutMajority();
  assert.match(world.view("b").quorum.problem ?? "", /needs the vote of w\..*quorum force" on b/);
  assert.match(promoted(world, "a") ?? "", /^b has been running group web since a later forced/);
  assert.equal(promoted(world, "b"), null);
  world.until("all vote", () => voters(world, "b") === 3, 10 * DEADTIME);
  assert.equal(world.owner(), "b");
});

Deno.test("a promotion does not wait forever for admission to a newer era that has no quorum", () => {
  const world = eraWithoutMajority();
  world.crash("b");
  world.node("b").newDisk();
  world.start("b");
  world.run(4 * DEADTIME);
  assert.deepEqual(world.serving(), []);
  assert.equal(promoted(world, "a"), null);
  world.until("all vote", () => voters(world, "a") === 3, 10 * DEADTIME);
  world.run(DEADTIME);
  assert.equal(world.owner(), "a");
});

for (const quorum of ["majority", "fencing", "survivor"] as const) {
  Deno.test(`${quorum}: a promoted node can continue if a peer fails while it is being readmitted`, () => {
    const pair = quorum === "majority" ? {} : { nodes: ["a", "b"], witnesses: [] };
    let isLost = false;
    const world: World = settled({ quorum, ...pair }, (frame, _, to) => {
      if (!isLost || to !== "a" || frame.body.type !== "ACCEPT") return frame;
      world.crash("a");
      return null;
    });
    for (const node of world.nodes.keys()) world.crash(node);
    startAndPromote(world, "web");
    isLost = true;
    world.start("a");
    world.run(6 * DEADTIME);
    // A pair needs no second command.
    if (quorum === "majority") {
      assert.match(world.view("b").quorum.problem ?? "", /needs the vote of a\./);
      assert.equal(promoted(world, "b"), null);
    }
    assert.ok(world.view("b").quorum.have);
    assert.equal(world.view("b").quorum.problem, undefined);
    assert.equal(world.owner(), "b");
  });
}

Deno.test("a promotion is refused while a newer era is serving any other group", () => {
  const world = withWitness({ groups: ["other"] });
  for (const node of ["w", "b"]) world.crash(node);
  for (const node of ["a", "b"]) world.start(node);
  world.run(6 * DEADTIME);
  assert.match(promoted(world, "a", "other") ?? "", /^b has been running group web since/);
  assert.deepEqual(world.serving(), ["b"]);
});

Deno.test("a promotion is refused on a node that reaches only the witness of a newer era", () => {
  const world = withWitness();
  world.cut("a", ["b"]);
  world.start("a");
  world.run(4 * DEADTIME);
  assert.match(promoted(world, "a") ?? "", /^b has been running group web since/);
  assert.deepEqual(world.serving(), ["b"]);
});

Deno.test("a voter that has just started does not report the other voters as lost", () => {
  const world = withWitness();
  world.crash("w");
  world.start("w");
  world.watch = () => assert.equal(world.view("w").quorum.problem, undefined);
  world.run(3 * DEADTIME);
});

/** Returns a cluster in which d has replaced a, which lost its vote when the era began. */
function replaced(): World {
  const world = withWitness();
  const config = makeConfig({ hash: "d", nodes: ["d", "b", "w"], prefer: ["b"] });
  world.copy(config, ["b", "w"]);
  world.addNode("d", config);
  world.start("d");
  world.event("b", { type: "command", id: 3, command: { type: "push", hash: "d" } });
  world.until("d votes", () => voters(world, "b") === 3, 10 * DEADTIME);
  return world;
}

Deno.test("a node name that an era dropped can be reused to replace a dead voter", () => {
  const world = replaced();
  world.run(2 * DEADTIME);
  world.crash("w");
  const nodes = ["d", "b", "a"];
  const config = makeConfig({ hash: "a", nodes, witnesses: ["a"], prefer: ["b"] });
  world.copy(config, ["b", "d"]);
  Object.assign(world.node("a"), { file: config, voterLog: [] }).disks.clear();
  world.start("a");
  world.event("b", { type: "command", id: 4, command: { type: "push", hash: "a" } });
  world.run(15 * DEADTIME);
  assert.deepEqual(world.view("b").records.cluster!.voters.map(({ node }) => node), [
    "b",
    "d",
    "a",
  ]);
});

Deno.test("once its dropped node has been replaced, an era handles a loss of quorum normally", () => {
  const world = replaced();
  world.crash("d");
  world.run(14 * DEADTIME);
  world.crash("w");
  world.run(3 * DEADTIME);
  assert.equal(world.view("b").quorum.problem, undefined);
  assert.equal(promoted(world, "b"), "web is already running on b");
});

for (const quorum of ["majority", "fencing", "survivor"] as const) {
  Deno.test(`${quorum}: replacements for all lost nodes join an era that has one voter`, () => {
    const witnesses = (name: string) => quorum === "majority" ? [name] : [];
    const world = alone({
      quorum,
      nodes: ["a", "b", ...witnesses("w")],
      witnesses: witnesses("w"),
    });
    const nodes = ["d", "b", ...witnesses("x")];
    const config = makeConfig({ quorum, hash: "d", nodes, witnesses: witnesses("x") });
    world.crash("b");
    world.node("b").file = config;
    for (const node of nodes) if (node !== "b") world.addNode(node, config);
    for (const node of nodes) world.start(node);
    world.run(4 * DEADTIME);
    world.event("b", { type: "command", id: 3, command: { type: "push", hash: "d" } });
    world.until("all vote", () => voters(world, "b") === nodes.length, 10 * DEADTIME);
    world.run(10 * DEADTIME);
    assert.equal(voters(world, "d"), nodes.length);
    world.crash("b");
    world.until("d serves", () => world.owner() === "d", 10 * DEADTIME);
  });
}

Deno.test("a promotion is accepted just after a restart in an era without a majority", () => {
  // Breaks when the command reports that the group is running before the lost voter has been
  // detected.
  const world = withWitness();
  for (const node of ["w", "b"]) world.crash(node);
  world.start("b");
  world.until("b serves", () => world.owner() === "b", 1.9 * DEADTIME);
  assert.equal(promoted(world, "b"), null);
  assert.ok(world.view("b").quorum.have);
});

Deno.test("a promotion succeeds for a running group that another group's promotion is about to stop", () => {
  const world = withWitness({ groups: ["other"] });
  for (const node of ["w", "b"]) world.crash(node);
  world.start("b");
  world.until("b serves", () => world.owner() === "b", 1.9 * DEADTIME);
  world.event("b", { type: "command", id: 3, command: { type: "promote", group: "other" } });
  world.run(DEADTIME / 5);
  assert.equal(promoted(world, "b"), null);
  world.run(5 * DEADTIME);
  assert.deepEqual([world.owner(), world.owner("other")], ["b", "b"]);
});
