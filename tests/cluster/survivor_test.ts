import assert from "node:assert/strict";
import { DEADTIME, KEEPALIVE, makeConfig, type Shape } from "./configs.ts";
import { execute } from "./operator.ts";
import { World } from "./world.ts";

const PAIR: Shape = { nodes: ["a", "b"], witnesses: [], quorum: "survivor" };

/** A pair in which `a` serves, both replicas are in sync and both nodes are joint. */
function settled(shape: Shape = {}, seed = 1): World {
  const world = new World({ config: makeConfig({ ...PAIR, ...shape }), seed });
  world.startAll();
  world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
  if (shape.volume !== false) {
    world.until("b is in sync", () => members(world, "b").length === 2, 5 * DEADTIME);
  }
  world.until("both are joint", () => joint(world, "a") && joint(world, "b"), DEADTIME);
  return world;
}

function members(world: World, node: string): readonly string[] {
  return world.view(node).records.groups["web"]?.volumes["data"]?.upToDate ?? [];
}

function joint(world: World, node: string): boolean {
  return world.view(node).quorum.joint === true;
}

function noted(world: World, node: string, rule: string): number {
  return world.node(node).notes.filter((note) => note.rule === rule).length;
}

/** Partitions a two-node cluster and runs it until both nodes are serving. */
function parted(shape: Shape = {}): World {
  const world = settled(shape);
  world.allowsSplitBrain = true;
  world.allowDataLoss();
  world.cut("a", ["b"]);
  world.until("both serve", () => world.serving().length === 2, 3 * DEADTIME);
  world.run(3 * DEADTIME);
  return world;
}

Deno.test("survivor: the group fails over after deadtime without fencing or a witness", () => {
  const world = settled();
  world.crash("a");
  const took = world.until("b serves", () => world.owner() === "b", 2 * DEADTIME);
  assert.ok(took <= DEADTIME + 3 * KEEPALIVE, `${took} ms`);
  assert.deepEqual(members(world, "b"), ["replica-b-1"]);
  world.start("a");
  world.until("a is in sync", () => members(world, "b").length === 2, 6 * DEADTIME);
  assert.equal(world.owner(), "b");
});

Deno.test("survivor: the failure of the passive node does not interrupt the owner", () => {
  // Breaks when its lease runs out before the silent peer counts as dead.
  const world = settled();
  world.crash("b");
  world.run(20 * DEADTIME);
  assert.equal(world.owner(), "a");
  assert.equal(noted(world, "a", "lease-lost"), 0);
  assert.deepEqual(members(world, "a"), ["replica-a-1"]);
});

Deno.test("survivor: a move keeps both replicas in sync, and the nodes use disjoint epochs", () => {
  const world = settled();
  for (const to of ["b", "a", "b"]) {
    const before = world.view("a").groups[0]!.epoch;
    world.event("a", { type: "command", id: before, command: { type: "move", group: "web", to } });
    world.until(`${to} serves`, () => world.owner() === to, 2 * DEADTIME);
    const { epoch } = world.view(to).groups[0]!;
    assert.equal(epoch % 2, to === "a" ? 0 : 1, `epoch ${epoch} of ${to}`);
    assert.equal(members(world, to).length, 2);
  }
});

Deno.test("survivor: after a split brain, one node stops the group and keeps its data", () => {
  // Breaks when both nodes continue, their diverged records are mixed, or the split brain is not
  // logged.
  const world = parted();
  world.client.stop();
  world.run(DEADTIME);
  const disks = () => ["a", "b"].map((name) => [...world.node(name).disk.cache]);
  const data = disks();
  assert.notDeepEqual(data[0], data[1]);
  world.heal();
  world.allowsSplitBrain = false;
  world.run(2);
  world.allowsSplitBrain = true;
  world.until("one serves", () => world.serving().length === 1, 2 * DEADTIME);
  world.allowsSplitBrain = false;
  world.run(DEADTIME);
  assert.equal(world.owner(), "b", "the higher epoch wins");
  assert.ok(noted(world, "a", "split-brain") + noted(world, "b", "split-brain") >= 1);
  assert.ok(noted(world, "a", "deposed") === 1);
  assert.equal(
    JSON.stringify(world.view("a").records.groups["web"]),
    JSON.stringify(world.view("b").records.groups["web"]),
  );
  world.run(5 * DEADTIME);
  assert.deepEqual(disks(), data);
});

Deno.test("survivor: a group without volumes runs on one node within two keepalives after a partition heals", () => {
  const world = parted({ volume: false });
  world.heal();
  const took = world.until("one serves", () => world.serving().length === 1, DEADTIME);
  world.allowsSplitBrain = false;
  assert.ok(took <= 2 * KEEPALIVE, `${took} ms`);
  world.run(20 * DEADTIME);
  assert.equal(world.serving().length, 1);
});

Deno.test("survivor: a node that boots alone waits indefinitely for its peer", () => {
  // The node cannot know what its peer wrote in the meantime.
  const world = settled();
  world.crash("b");
  world.run(15 * DEADTIME);
  assert.deepEqual(members(world, "a"), ["replica-a-1"]);
  world.crash("a");
  world.start("b");
  world.run(60 * DEADTIME);
  assert.deepEqual(world.serving(), []);
  world.start("a");
  world.until("a serves", () => world.owner() === "a", 6 * DEADTIME);
  world.until("b is in sync", () => members(world, "a").length === 2, 6 * DEADTIME);
});

Deno.test("survivor: a booted node does not take over if it has only received a heartbeat from its peer", () => {
  // Breaks when a node may decide alone before it has read the records together with its peer.
  const world = settled();
  world.crash("b");
  world.run(15 * DEADTIME);
  world.crash("a");
  world.start("b");
  world.run(2 * DEADTIME);
  world.start("a");
  world.until("b hears a", () => world.view("b").nodes[0]?.state === "online", DEADTIME);
  world.crash("a");
  world.run(30 * DEADTIME);
  assert.deepEqual(world.serving(), []);
});

Deno.test("survivor: with boot_alone, a node that boots alone takes over after initdead", () => {
  const world = settled({ bootAlone: true });
  world.crash("b");
  world.crash("a");
  world.start("b");
  world.run(9 * DEADTIME);
  assert.deepEqual(world.serving(), []);
  world.until("b serves", () => world.owner() === "b", 4 * DEADTIME);
});

Deno.test("survivor: a replica that is known to be outside the in-sync set never takes over", () => {
  // Breaks when boot_alone or a silent peer overrides the node's own record.
  const world = settled({ bootAlone: true });
  world.crash("a");
  world.until("b serves", () => world.owner() === "b", 2 * DEADTIME);
  // Heartbeats pass, replication does not.
  world.cuts.add("a>b#0");
  world.cuts.add("b>a#0");
  world.start("a");
  world.until("a knows", () => members(world, "a").join() === "replica-b-1", 3 * DEADTIME);
  world.until("a is joint", () => joint(world, "a"), 2 * DEADTIME);
  world.crash("b");
  world.run(15 * DEADTIME);
  assert.deepEqual(world.serving(), [], "b is silent, and a lacks its writes");
  world.crash("a");
  world.start("a");
  world.run(30 * DEADTIME);
  assert.deepEqual(world.serving(), []);
});

Deno.test("survivor: a planned shutdown moves the group without waiting for deadtime", () => {
  const world = settled();
  world.event("a", { type: "shutdown" });
  const took = world.until("b serves", () => world.owner() === "b", 2 * DEADTIME);
  assert.ok(took < DEADTIME, `${took} ms`);
  assert.equal(noted(world, "b", "lease-lost"), 0);
});

Deno.test("survivor: a one-way cut does not cause two owners", () => {
  const world = settled();
  world.cuts.add("a>b");
  world.run(10 * DEADTIME);
  world.heal();
  world.until("one serves", () => world.owner() !== null, 4 * DEADTIME);
});

Deno.test("survivor: the cluster recovers if a node crashes just after its take during a partition", () => {
  // Breaks when the previous owner resyncs, and so corrupts, the only replica that the newest
  // record lists.
  for (let seed = 1; seed <= 10; seed++) {
    const world = settled({}, seed);
    world.allowsSplitBrain = true;
    world.allowDataLoss();
    world.cut("a", ["b"]);
    world.watch = () => {
      const { state } = world.node("b");
      const held = state?.acceptor.accepted.get("group:web")?.proposal.value;
      if (held && "owner" in held && held.owner?.node === "b") world.crash("b");
    };
    world.until("b took it and ended", () => world.node("b").state === null, 4 * DEADTIME);
    world.watch = null;
    world.run(2 * DEADTIME);
    world.heal();
    world.start("b");
    world.run(5 * DEADTIME);
    world.until("one serves", () => world.serving().length === 1, 10 * DEADTIME);
  }
});

Deno.test("confirm-off lets a node continue although its pair has never formed", () => {
  const world = new World({ config: makeConfig({ ...PAIR, volume: false }) });
  world.start("a");
  world.run(3 * DEADTIME);
  assert.equal(execute(world, "a", { type: "confirmOff", node: "b" }), null);
  world.until("a serves", () => world.owner() === "a", 15 * DEADTIME);
  world.start("b");
  world.run(10 * DEADTIME);
  assert.deepEqual(world.serving(), ["a"]);
  assert.equal(world.view("b").quorum.votes, 2);
});
