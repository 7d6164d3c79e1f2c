import assert from "node:assert/strict";
import { EIO } from "../../src/sim/hardware/disk.ts";
import { DEADTIME, KEEPALIVE, makeConfig, type Shape } from "./configs.ts";
import { FENCE_FAILS, FENCE_WORKS } from "./devices.ts";
import { execute } from "./operator.ts";
import { World } from "./world.ts";

const PAIR: Shape = { nodes: ["a", "b"], witnesses: [], quorum: "fencing" };

/** A pair in which `a` serves, both replicas are in sync and both nodes are joint. */
function settled(shape: Shape = {}, seed = 1): World {
  const world = new World({ config: makeConfig({ ...PAIR, ...shape }), seed });
  world.startAll();
  world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
  world.until("b is in sync", () => members(world, "b").length === 2, 5 * DEADTIME);
  world.until("both are joint", () => joint(world, "a") && joint(world, "b"), DEADTIME);
  return world;
}

function members(world: World, node: string): readonly string[] {
  return world.view(node).records.groups["web"]?.volumes["data"]?.upToDate ?? [];
}

function joint(world: World, node: string): boolean {
  return world.view(node).quorum.joint === true;
}

function solo(world: World, node: string): string | undefined {
  return world.view(node).records.cluster?.solo;
}

function noted(world: World, node: string, rule: string): number {
  return world.node(node).notes.filter((note) => note.rule === rule).length;
}

Deno.test("fencing: a dead owner is fenced after deadtime plus fence_delay, and only then does the group fail over", () => {
  // Breaks when the group fails over without a confirmed fence, or never fails over.
  const world = settled();
  world.crash("a");
  const took = world.until("b serves", () => world.owner() === "b", 6 * DEADTIME);
  assert.ok(took >= 3 * DEADTIME, `${took} ms: deadtime and a fence_delay of two of it`);
  assert.ok(took <= 3 * DEADTIME + 4 * KEEPALIVE, `${took} ms`);
  assert.equal(noted(world, "b", "fence-confirmed"), 1);
  assert.equal(solo(world, "b"), "b");
  assert.deepEqual(members(world, "b"), ["replica-b-1"]);
});

Deno.test("fencing: an owner fences its dead peer without delay, and resumes after the confirmation", () => {
  // Breaks when the owner waits for fence_delay, or thaws before the fence is confirmed.
  const world = settled();
  world.fenceDevice = () => ({ offAt: 100, answersAt: 900, confirmed: true });
  world.crash("b");
  world.until("a is frozen", () => world.serving().length === 0, 2 * DEADTIME);
  world.until("the fence is ordered", () => noted(world, "a", "fence") === 1, DEADTIME);
  const waited = world.until("a serves", () => world.owner() === "a", 2 * DEADTIME);
  assert.ok(waited >= 890, `${waited} ms: it served before the answer came`);
  assert.equal(
    world.view("a").groups[0]?.epoch,
    1,
    "the owner keeps its epoch",
  );
});

Deno.test("fencing: solo mode ends when the fenced node has returned and copied the records", () => {
  const world = settled();
  world.crash("a");
  world.until("b serves", () => world.owner() === "b", 6 * DEADTIME);
  world.start("a");
  world.until("solo has ended", () => solo(world, "b") === undefined, 4 * DEADTIME);
  world.until("a is in sync", () => members(world, "b").length === 2, 6 * DEADTIME);
  world.until("a is joint", () => joint(world, "a"), 2 * DEADTIME);
  assert.equal(world.owner(), "b");
  assert.equal(noted(world, "b", "lease-lost"), 0, "giving the vote back interrupts nothing");
  // The returned node can now take over as well.
  world.crash("b");
  world.until("a serves", () => world.owner() === "a", 6 * DEADTIME);
});

Deno.test("fencing: a failed fence causes no failover, and is reported and retried", () => {
  // Breaks when a fence that was only sent counts as done.
  const world = settled();
  world.fenceDevice = () => FENCE_FAILS;
  world.crash("a");
  world.run(20 * DEADTIME);
  assert.deepEqual(world.serving(), []);
  assert.ok(noted(world, "b", "fence-failed") >= 3);
  assert.deepEqual({ ...world.view("b").quorum.fence, attempts: 0 }, {
    node: "a",
    state: "failed",
    attempts: 0,
    detail: "the switch does not answer",
  });
  assert.equal(solo(world, "b"), undefined);
  world.fenceDevice = () => FENCE_WORKS;
  world.until("b serves", () => world.owner() === "b", 70 * DEADTIME);
});

Deno.test("fencing: in a partition, the owner fences its peer first and keeps the group", () => {
  const world = settled();
  world.cut("a", ["b"]);
  world.until("a decides alone", () => solo(world, "a") === "a", 3 * DEADTIME);
  assert.equal(world.node("b").state, null, "b was switched off");
  world.until("a serves", () => world.owner() === "a", DEADTIME);
});

Deno.test("fencing: in a partition, an owner whose disk has failed loses the fencing race", () => {
  // Breaks when the owner fences the only node that has the data, so that no node can run the
  // group.
  const world = settled();
  world.node("a").disk.failing = EIO;
  world.until("a has no disk", () => world.node("a").plane!.state.disk === "Diskless", DEADTIME);
  world.cut("a", ["b"]);
  world.until("b decides alone", () => solo(world, "b") === "b", 6 * DEADTIME);
  assert.equal(noted(world, "a", "fence"), 0);
  assert.equal(world.node("a").state, null, "a was switched off");
  world.until("b serves", () => world.owner() === "b", DEADTIME);
});

Deno.test("fencing: a fenced node that boots during the partition neither fences nor takes over", () => {
  // Breaks when a node may still fence after a restart, or stops waiting after initdead.
  const world = settled();
  world.cut("a", ["b"]);
  world.until("a decides alone", () => solo(world, "a") === "a", 3 * DEADTIME);
  world.run(5 * DEADTIME);
  world.start("b");
  world.run(40 * DEADTIME);
  assert.equal(noted(world, "b", "fence"), 0);
  assert.equal(world.owner(), "a");
  assert.equal(world.view("b").quorum.have, false);
  world.heal();
  world.until("solo has ended", () => solo(world, "a") === undefined, 4 * DEADTIME);
  world.until("b is in sync", () => members(world, "a").length === 2, 6 * DEADTIME);
});

Deno.test("fencing: nodes that fence each other wait after booting until the partition heals", () => {
  const world = settled();
  world.fenceDevice = () => ({ offAt: 5000, answersAt: 9000, confirmed: true });
  world.cut("a", ["b"]);
  world.until(
    "both are off",
    () => !world.node("a").state && !world.node("b").state,
    12 * DEADTIME,
  );
  world.startAll();
  world.run(30 * DEADTIME);
  assert.deepEqual(world.serving(), [], "each waits for the other, however long");
  world.heal();
  world.until("one serves", () => world.owner() !== null, 6 * DEADTIME);
});

Deno.test("fencing: after both nodes fail, the first one to boot waits for the other", () => {
  const world = settled();
  world.crash("a");
  world.crash("b");
  world.start("b");
  world.run(40 * DEADTIME);
  assert.deepEqual(world.serving(), []);
  assert.equal(noted(world, "b", "fence"), 0);
  world.start("a");
  world.until("one serves", () => world.owner() !== null, 6 * DEADTIME);
});

Deno.test("fencing: the solo node resumes the group without its peer after a restart", () => {
  const world = settled();
  world.crash("a");
  world.until("b serves", () => world.owner() === "b", 6 * DEADTIME);
  world.crash("b");
  // Remove the `sole` mark, which would not be valid after a reboot.
  world.node("b").plant({ sole: null });
  world.start("b");
  world.until("b serves again", () => world.owner() === "b", 12 * DEADTIME);
});

Deno.test("fencing: a planned shutdown makes the peer solo without any fencing", () => {
  for (const leaver of ["a", "b"]) {
    const world = settled();
    const stayer = leaver === "a" ? "b" : "a";
    world.event(leaver, { type: "shutdown" });
    world.until("it has ended", () => world.node(leaver).state === null, 4 * DEADTIME);
    world.run(10 * DEADTIME);
    assert.equal(world.owner(), stayer);
    assert.equal(noted(world, stayer, "fence"), 0);
    assert.equal(noted(world, stayer, "lease-lost"), 0);
    assert.equal(solo(world, stayer), stayer);
    world.start(leaver);
    world.until("solo has ended", () => solo(world, stayer) === undefined, 4 * DEADTIME);
    world.until("both are joint", () => joint(world, leaver) && joint(world, stayer), 2 * DEADTIME);
  }
});

Deno.test("fencing: a confirmation is ignored if the fenced node has already rejoined", () => {
  const world = settled();
  world.fenceDevice = () => ({ offAt: 100, answersAt: 15_000, confirmed: true });
  world.crash("a");
  world.until("b fences", () => noted(world, "b", "fence") === 1, 4 * DEADTIME);
  world.run(500);
  world.start("a");
  world.until("one serves", () => world.owner() !== null, 20 * DEADTIME);
  world.run(20 * DEADTIME);
  assert.equal(noted(world, "b", "fence-over"), 1);
  assert.equal(noted(world, "b", "fence-confirmed"), 0);
  assert.equal(solo(world, "b"), undefined);
});

Deno.test("fencing: confirm-off counts as a confirmed fence, but only on a joint node", () => {
  const world = settled();
  world.fenceDevice = () => FENCE_FAILS;
  const confirm = (node: string, id: number) =>
    world.event(node, {
      type: "command",
      id,
      command: { type: "confirmOff", node: node === "a" ? "b" : "a" },
    });
  confirm("b", 1);
  world.run(100);
  assert.match(world.node("b").commands.get(1) ?? "", /is still sending heartbeats/);
  world.crash("a");
  world.run(5 * DEADTIME);
  assert.equal(world.view("b").quorum.fence?.state, "failed");
  confirm("b", 2);
  world.until("b serves", () => world.owner() === "b", 2 * DEADTIME);
  assert.equal(world.node("b").commands.get(2), null);
  assert.equal(world.view("b").quorum.fence, undefined, "nobody is asked to confirm it again");
  // A node that has just booted cannot know what the other did alone.
  world.crash("b");
  world.start("a");
  world.run(5 * DEADTIME);
  confirm("a", 3);
  world.run(100);
  assert.match(world.node("a").commands.get(3) ?? "", /volume promote/);
});

Deno.test("fencing: the vote of a peer that lost its state cannot be used while a fence is pending", () => {
  // Breaks when a lent vote can be used for any decision other than becoming solo.
  const world = settled();
  world.fenceDevice = () => null;
  world.crash("b");
  world.until("a fence is under way", () => noted(world, "a", "fence") === 1, 2 * DEADTIME);
  world.node("b").voterLog = [];
  world.start("b");
  world.run(2 * DEADTIME);
  const standby = { type: "standby", node: "b", on: true } as const;
  world.event("a", { type: "command", id: 1, command: standby });
  world.run(3 * DEADTIME);
  assert.deepEqual(world.view("a").records.cluster?.standby, []);
});

Deno.test("fencing: a peer that lost its voter state is readmitted without a successful fence", () => {
  const world = settled();
  world.crash("b");
  world.node("b").voterLog = [];
  world.fenceDevice = () => FENCE_FAILS;
  world.start("b");
  world.until("a serves", () => world.owner() === "a", 8 * DEADTIME);
  world.until("both are joint", () => joint(world, "a") && joint(world, "b"), 20 * DEADTIME);
  assert.equal(solo(world, "a"), undefined);
});

for (const lost of ["a", "b"]) {
  Deno.test(`fencing: ${lost} learns of its readmission later if it crashed while being readmitted`, () => {
    // Breaks when the solo node writes the record only to its own voter. The blank peer then cannot
    // read any register, and `solo` never ends.
    const other = lost === "a" ? "b" : "a";
    const world = settled();
    world.crash(lost);
    world.until("the other serves", () => world.owner() === other, 6 * DEADTIME);
    world.node(lost).voterLog = [];
    world.start(lost);
    world.watch = () => {
      if (noted(world, other, "admit-voter") > 0 && world.node(lost).state) world.crash(lost);
    };
    world.until("it is admitted", () => world.node(lost).state === null, 8 * DEADTIME);
    world.watch = null;
    world.run(3 * DEADTIME);
    assert.equal(world.view(other).records.cluster?.votersVersion, 2);
    assert.ok(world.node(lost).voterLog.every(({ kind }) => kind !== "accept"), "it heard nothing");
    world.start(lost);
    world.until("both are joint", () => joint(world, "a") && joint(world, "b"), 20 * DEADTIME);
    assert.equal(solo(world, other), undefined);
  });
}

Deno.test("fencing: an owner's agent exits promptly after a planned shutdown has moved its group", () => {
  // Breaks when its replica's attempts to join change the record faster than the agent can read it.
  for (let seed = 1; seed <= 12; seed++) {
    const world = settled({}, seed);
    world.run(3 * DEADTIME);
    world.event("a", { type: "shutdown" });
    world.until("a has ended", () => world.node("a").shutdownDone, DEADTIME);
  }
});

Deno.test("fencing: a sole owner fences its dead peer as soon as it must restart the group", () => {
  // Breaks when a group that waits for its release is no reason to fence.
  const world = settled({ failureTimeout: 3 * DEADTIME });
  for (const cut of ["a>b#0", "b>a#0"]) world.cuts.add(cut);
  world.run(5 * DEADTIME);
  world.crash("b");
  world.run(10 * DEADTIME);
  assert.deepEqual([world.owner(), noted(world, "a", "fence")], ["a", 0]);
  world.event("a", { type: "failed", group: "web", reason: "the service has died" });
  world.run(DEADTIME);
  world.until("a serves again", () => world.owner() === "a", 10 * DEADTIME);
});

Deno.test("fencing: no command fences a peer that serves the only good replica", () => {
  const world = settled();
  for (const cut of ["a>b#0", "b>a#0"]) world.cuts.add(cut);
  world.run(5 * DEADTIME);
  world.cut("a", ["b"]);
  world.run(20 * DEADTIME);
  const refusal = execute(world, "b", { type: "cleanup", group: "web" });
  assert.match(refusal ?? "", /If a is powered off, run "bascule confirm-off a" on b/);
  assert.deepEqual([world.owner(), noted(world, "b", "fence")], ["a", 0]);
});

Deno.test("fencing: a node that owns a group only for a resync fences its peer to start the group again", () => {
  // Breaks when the sole mark of that epoch counts as a group that is served.
  const world = settled({ failureTimeout: 8 * DEADTIME });
  for (const cut of ["a>b#0", "b>a#0"]) world.cuts.add(cut);
  world.run(5 * DEADTIME);
  const facts = { retry: "never" } as const;
  world.event("a", { type: "failed", group: "web", reason: "the service has died", facts });
  world.until("a resynchronizes", () => noted(world, "a", "resync-first") > 0, 4 * DEADTIME);
  world.run(DEADTIME);
  world.crash("b");
  world.until("a serves again", () => world.serving().length > 0, 15 * DEADTIME);
});

Deno.test("fencing: the only good replica is not fenced for a group that has failed on its node", () => {
  const world = settled({ groups: ["app"] });
  world.event("a", { type: "failed", group: "app", reason: "the service has died" });
  for (const cut of ["a>b#0", "b>a#0"]) world.cuts.add(cut);
  world.run(6 * DEADTIME);
  world.cut("a", ["b"]);
  world.run(20 * DEADTIME);
  assert.equal(world.owner(), "a");
});

Deno.test("fencing: failed attempts do not delay the next fence once the peer has returned", () => {
  const world = settled();
  world.fenceDevice = () => FENCE_FAILS;
  world.cut("a", ["b"]);
  world.until("b has failed often", () => noted(world, "b", "fence-failed") === 6, 60 * DEADTIME);
  world.heal();
  world.fenceDevice = () => FENCE_WORKS;
  world.run(5 * DEADTIME);
  assert.deepEqual([world.owner(), members(world, "b").length], ["a", 2]);
  world.crash("a");
  world.until("b serves", () => world.owner() === "b", 6 * DEADTIME);
});
