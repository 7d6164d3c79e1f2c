import assert from "node:assert/strict";
import { DEADTIME, KEEPALIVE, makeConfig, type Shape } from "./configs.ts";
import { CHECKED, execute, restartAgent, started as operated, stopAgent } from "./operator.ts";
import { World } from "./world.ts";
import { checkMessage } from "../../src/wire/messages.ts";

function started(shape: Shape = {}, seed = 1): World {
  const world = new World({ config: makeConfig(shape), seed });
  world.startAll();
  world.until("the preferred node serves", () => world.owner() === "a", 5 * DEADTIME);
  return world;
}

Deno.test("a new cluster creates its records and starts the group on the preferred node", () => {
  // Breaks when the first record, the first take or the first lease fails.
  const world = started();
  world.run(DEADTIME / 5);
  const { records, quorum } = world.view("b");
  assert.deepEqual(records.cluster?.voters.map(({ node }) => node), ["a", "b", "w"]);
  assert.equal(records.cluster?.votersVersion, 1);
  assert.equal(quorum.votes, 3);
  world.run(3 * DEADTIME);
  assert.deepEqual(
    world.view("w").records.groups["web"]?.volumes["data"]?.upToDate,
    ["replica-a-1", "replica-b-1"],
    "the peer joined by a resync",
  );
});

Deno.test("a new group starts on the preferred node even if that node's disk is slow", () => {
  // Breaks when the second candidate takes while the first one writes its superblock.
  const world = new World({ config: makeConfig() });
  world.node("a").disk.latency = [DEADTIME / 4, DEADTIME / 4];
  world.startAll();
  world.until("the group is taken", () => world.newest("group:web") > 0, 10 * DEADTIME);
  assert.ok(!world.node("b").notes.some(({ rule }) => rule === "first-take"));
});

Deno.test("every message that the core sends passes the codec's validation", () => {
  // Breaks when the core and the codec disagree about a message: frames would be dropped as forged.
  const kinds = new Set<string>();
  const world = new World({
    config: makeConfig(),
    wire: (frame) => {
      kinds.add(frame.body.type);
      if (frame.body.type === "PREPARE") {
        const { node, incarnation } = frame.body.ballot;
        assert.deepEqual({ node, incarnation }, {
          node: frame.node,
          incarnation: frame.incarnation,
        }, "a ballot names its run, so that no later run uses it again");
      }
      return { ...frame, body: checkMessage(JSON.parse(JSON.stringify(frame.body))) };
    },
  });
  world.startAll();
  world.until("served", () => world.owner() === "a", 5 * DEADTIME);
  world.run(3 * DEADTIME);
  world.event("b", { type: "command", id: 1, command: { type: "move", group: "web" } });
  world.until("moved", () => world.owner() === "b", 5 * DEADTIME);
  world.event("w", { type: "command", id: 2, command: { type: "cleanup", group: "web" } });
  world.run(DEADTIME);
  assert.equal(world.node("w").commands.get(2), null);
  for (const kind of ["HEARTBEAT", "PREPARE", "PROMISE", "ACCEPT", "ACCEPTED"]) {
    assert.ok(kinds.has(kind), `no ${kind} was seen`);
  }
});

Deno.test("the first record of a cluster requires every configured node", () => {
  // Breaks when a subset of the nodes can form a separate cluster.
  const world = new World({ config: makeConfig() });
  world.start("a");
  world.start("b");
  world.run(20 * DEADTIME);
  assert.equal(world.newest("cluster"), 0);
  assert.equal(world.owner(), null);
  world.start("w");
  world.until("served", () => world.owner() === "a", 5 * DEADTIME);
});

Deno.test("a cluster forms even if its first node crashes at any step of writing the first record", () => {
  // Breaks when a crash between the first voters' accepts leaves a cluster that can never start.
  for (let fuse = 0; fuse < 40; fuse++) {
    const world = new World({ config: makeConfig(), seed: fuse + 1 });
    world.startAll();
    world.node("a").fuse = fuse;
    world.run(DEADTIME);
    if (!world.node("a").state) world.start("a");
    world.until("served", () => world.owner() !== null, 30 * DEADTIME);
  }
});

Deno.test("a new group does not start if its replicas have data of different generations", () => {
  // Breaks when a cluster that lost its records overwrites one of two histories.
  const world = new World({ config: makeConfig() });
  world.node("a").plant({ blank: "no", generation: "aaaaaaaaaaaaaaaa" });
  world.node("b").plant({ blank: "no", generation: "bbbbbbbbbbbbbbbb" });
  world.startAll();
  world.run(20 * DEADTIME);
  assert.equal(world.owner(), null);
  assert.equal(world.view("a").groups[0]?.why.why.rule, "first-take-conflict");
  assert.ok(world.node("a").notes.some(({ rule }) => rule === "first-take-conflict"));
});

Deno.test("the first epoch of a group is higher than every epoch on its replicas", () => {
  // Breaks when a cluster that lost its records restarts at epoch 1, which the replicas always
  // refuse.
  const world = new World({ config: makeConfig() });
  world.node("a").plant({ blank: "no", epoch: 7 });
  world.node("b").plant({ blank: "no", epoch: 9 });
  world.startAll();
  world.until("somebody serves", () => world.owner() !== null, 20 * DEADTIME);
  assert.equal(world.view("a").records.groups["web"]?.epoch, 10);
});

Deno.test("a new group starts on the replica with data, even if the preferred node is blank", () => {
  // Breaks when an existing volume is overwritten from a blank replica when it is added to the
  // cluster.
  const world = new World({ config: makeConfig() });
  world.node("b").plant({ blank: "no", generation: "bbbbbbbbbbbbbbbb" });
  world.startAll();
  world.until("b serves", () => world.owner() === "b", 5 * DEADTIME);
});

Deno.test("a new group does not start from a blank replica while the other is partly synchronized", () => {
  // Breaks when the first take starts from zeroes although partial data exists.
  const world = new World({ config: makeConfig() });
  world.node("b").plant({ blank: "no", inconsistent: true });
  world.startAll();
  world.run(20 * DEADTIME);
  assert.equal(world.owner(), null);
});

Deno.test("after a cold start, the last owner resumes the group without waiting for a dead peer", () => {
  // Breaks when a cold start waits for initdead although the record names a node that is up.
  const world = started();
  world.run(5 * DEADTIME);
  for (const name of ["a", "b", "w"]) world.crash(name);
  world.run(10);
  world.start("a");
  world.start("w");
  const took = world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
  assert.ok(took < DEADTIME, `${took} ms`);
});

Deno.test("after a cold start, a node waits for initdead before it takes another node's group", () => {
  // Breaks when the node that boots first grabs every group in a cold start.
  const world = started();
  world.run(3 * DEADTIME);
  for (const name of ["a", "b", "w"]) world.crash(name);
  world.run(5 * DEADTIME);
  world.start("b");
  world.start("w");
  world.run(5 * DEADTIME);
  assert.equal(world.owner(), null);
  assert.equal(world.view("b").groups[0]?.why.why.rule, "booting");
  world.until("b serves after initdead", () => world.owner() === "b", 8 * DEADTIME);
});

/** A cluster whose group has no volume, and so no replica that would decide where it starts. */
const withoutVolume = () => operated(makeConfig({ volume: false }), CHECKED);

Deno.test("a restarted agent does not wait for a node that has shut down cleanly", () => {
  // Breaks when the shutdown is forgotten with the agents that have seen it.
  const world = withoutVolume();
  for (const name of ["b", "a", "w"]) stopAgent(world, name);
  for (const name of ["a", "w"]) world.start(name);
  world.until("a serves", () => world.owner() === "a", DEADTIME);
});

Deno.test("an agent learns from another node of a shutdown that it has missed", () => {
  const world = withoutVolume();
  for (const name of ["a", "b"]) stopAgent(world, name);
  world.run(2 * DEADTIME);
  world.start("a");
  world.until("a serves", () => world.owner() === "a", 2 * DEADTIME);
});

Deno.test("a node that has returned after a shutdown is awaited again after a power failure", () => {
  const world = withoutVolume();
  restartAgent(world, "a");
  execute(world, "a", { type: "move", group: "web", to: "a" });
  for (const name of ["a", "b", "w"]) world.crash(name);
  for (const name of ["b", "w"]) world.start(name);
  world.run(5 * DEADTIME);
  assert.equal(world.view("b").groups[0]?.why.why.rule, "booting");
});

Deno.test("groups without a volume start and fail over too", () => {
  // Breaks when the rules for replicas are applied to groups without volumes.
  const world = started({ volume: false, groups: ["mail", "dns"] });
  const groups = ["web", "mail", "dns"];
  world.until("all start", () => groups.every((group) => world.owner(group) === "a"), DEADTIME);
  world.crash("a");
  world.until(
    "all moved",
    () => ["web", "mail", "dns"].every((group) => world.owner(group) === "b"),
    2 * DEADTIME,
  );
});

Deno.test("a cluster of five voters has a quorum with three, but not with two", () => {
  // Breaks when a quorum is counted for three voters only.
  const world = started({ nodes: ["a", "b", "v", "w", "x"], witnesses: ["v", "w", "x"] });
  world.run(3 * DEADTIME);
  world.crash("v");
  world.crash("w");
  world.run(3 * DEADTIME);
  assert.equal(world.owner(), "a");
  world.crash("x");
  world.run(20 * DEADTIME);
  assert.equal(world.view("a").quorum.have, false);
});

Deno.test("an idle cluster writes no votes and sends only heartbeats", () => {
  // Breaks when nodes keep reading registers: each read costs every voter an fsync.
  const world = started();
  world.run(5 * DEADTIME);
  const before = ["a", "b", "w"].map((name) => world.node(name).voterLog.length);
  world.recorded.length = 0;
  world.run(10 * DEADTIME);
  assert.deepEqual(["a", "b", "w"].map((name) => world.node(name).voterLog.length), before);
  assert.ok(world.recorded.every(({ frame }) => frame.body.type === "HEARTBEAT"));
  const expected = (10 * DEADTIME / KEEPALIVE) * 3 * 2 * 2;
  assert.ok(world.recorded.length < 1.3 * expected, `${world.recorded.length} frames`);
});

for (const changed of [false, true]) {
  const first = changed ? "a later" : "the first";
  Deno.test(`status names the nodes and a remedy if most voters lose their state after ${first} record`, () => {
    // Breaks when all three voters are reachable but have no quorum, and status gives no reason.
    const world = started();
    const command = { type: "maintenance", on: true } as const;
    if (changed) world.event("b", { type: "command", id: 1, command });
    world.run(DEADTIME);
    const lose = (expected: RegExp) => {
      for (const name of ["a", "b", "w"]) world.crash(name);
      for (const name of ["a", "b"]) world.node(name).voterLog = [];
      world.startAll();
      world.run(20 * DEADTIME);
      for (const name of ["a", "b", "w"]) {
        const { have, votes, problem } = world.view(name).quorum;
        assert.deepEqual({ have, votes }, { have: false, votes: 1 });
        assert.match(problem ?? "", expected);
      }
    };
    lose(/^a, b have lost their cluster state .* "bascule volume promote data --force" on a$/);
    for (const name of ["a", "b"]) world.node(name).newDisk();
    lose(/^w has the state of a cluster that is unknown to a, b.*voter\.log/);
  });
}
