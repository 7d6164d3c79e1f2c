import assert from "node:assert/strict";
import { replicaWait } from "../../src/config/constraints/resource_times.ts";
import { DEADTIME, KEEPALIVE } from "./configs.ts";
import { settled } from "./settled.ts";
import { World } from "./world.ts";

function members(world: World, node: string): readonly string[] {
  return world.view(node).records.groups["web"]?.volumes["data"]?.upToDate ?? [];
}

Deno.test("the group fails over within deadtime plus two keepalives after its owner crashes", () => {
  // Breaks when candidates wait longer than the voters require, or compete with each other.
  const times: number[] = [];
  for (let seed = 1; seed <= 20; seed++) {
    const world = settled({}, seed);
    world.run(world.random() * KEEPALIVE);
    world.crash("a");
    times.push(world.until("b serves", () => world.owner() === "b", 2 * DEADTIME));
    assert.deepEqual(
      members(world, "b"),
      ["replica-b-1"],
      "the dead owner may have unacknowledged writes",
    );
  }
  const worst = Math.max(...times);
  assert.ok(worst <= DEADTIME + 2 * KEEPALIVE, `${worst} ms`);
});

Deno.test("the witness shows the group as running after a failover, with only two voters left", () => {
  // Breaks when the witness counts only its own grant, and concludes that the owner has no lease.
  const world = settled();
  world.crash("a");
  world.until("b serves", () => world.owner() === "b", 2 * DEADTIME);
  world.run(6 * DEADTIME);
  assert.equal(world.view("w").groups[0]?.state, "running");
  assert.ok(!world.node("w").notes.some(({ rule }) => rule === "no-candidate"));
});

Deno.test("a move does not wait for deadtime, keeps both replicas in sync and is not undone", () => {
  // Breaks when a release is treated as a loss, or failback pulls the group back at once.
  const world = settled({ failback: "now" });
  world.event("w", { type: "command", id: 7, command: { type: "move", group: "web", to: "b" } });
  const took = world.until("b serves", () => world.owner() === "b", DEADTIME);
  assert.ok(took < DEADTIME, `${took} ms`);
  assert.deepEqual(members(world, "b"), ["replica-a-1", "replica-b-1"]);
  world.run(10 * DEADTIME);
  assert.equal(world.owner(), "b");
  assert.equal(world.node("w").commands.get(7), null);
});

Deno.test("a move takes a few round trips and does not wait for a heartbeat", () => {
  // Breaks when the successor waits for a heartbeat, a tick or a read to learn of the release.
  for (let seed = 1; seed <= 10; seed++) {
    const world = settled({ volume: false }, seed);
    world.run(world.random() * KEEPALIVE);
    world.event("b", { type: "command", id: 7, command: { type: "move", group: "web", to: "b" } });
    const notes = world.node("a").notes;
    const stopped = () => notes.some(({ rule }) => rule === "released");
    world.until("a has released", stopped, DEADTIME);
    const took = world.until("b serves", () => world.owner() === "b", DEADTIME);
    // Frames take up to 2 ms; a keepalive would be 200.
    assert.ok(took <= 40, `${took} ms`);
  }
});

Deno.test("failback now: the preferred node gets the group back once it is in sync", () => {
  // Breaks when failback goes to a replica that still lacks writes, or never happens.
  const world = settled({ failback: "now" });
  world.crash("a");
  world.until("b serves", () => world.owner() === "b", 2 * DEADTIME);
  world.start("a");
  world.until("a serves again", () => world.owner() === "a", 10 * DEADTIME);
  assert.deepEqual(members(world, "a"), ["replica-b-1", "replica-a-1"]);
});

Deno.test("failback never: the group stays where it is", () => {
  // Breaks when a returning node pulls the group back without being asked.
  const world = settled();
  world.crash("a");
  world.until("b serves", () => world.owner() === "b", 2 * DEADTIME);
  world.start("a");
  world.run(15 * DEADTIME);
  assert.equal(world.owner(), "b");
});

Deno.test("a partitioned owner freezes, is replaced, and stops the group by force when it returns", () => {
  // The world checks that the old owner stops serving before the new one begins.
  const world = settled();
  world.cut("a", ["b", "w"]);
  world.until("a is frozen", () => world.serving().length === 0, DEADTIME);
  world.until("b serves", () => world.owner() === "b", 2 * DEADTIME);
  assert.equal(world.view("a").groups[0]?.state, "frozen");
  world.run(5 * DEADTIME);
  world.heal();
  world.until("a is deposed", () => world.view("a").groups[0]?.owner === "b", 2 * DEADTIME);
  world.run(DEADTIME);
  assert.ok(world.node("a").notes.some(({ rule }) => rule === "deposed"));
  assert.equal(world.node("a").plane?.state.role, "Secondary");
  world.until("a is in sync again", () => members(world, "b").length === 2, 5 * DEADTIME);
});

Deno.test("a partitioned owner resumes in the same epoch if no other node could take over", () => {
  // Breaks when the loss of the lease is treated as the loss of the group.
  const world = settled();
  world.cut("a", ["b", "w"]);
  world.cut("b", ["w"]);
  world.run(3 * DEADTIME);
  assert.deepEqual(world.serving(), []);
  world.heal();
  world.until("a serves", () => world.owner() === "a", DEADTIME);
  assert.equal(world.view("a").groups[0]?.epoch, 1);
  assert.ok(world.node("a").notes.some(({ rule }) => rule === "lease-back"));
});

Deno.test("the loss of the witness does not interrupt the group", () => {
  // Breaks when the witness is needed while two data nodes hear each other.
  const world = settled();
  world.crash("w");
  const log = world.node("a").notes.length;
  world.run(20 * DEADTIME);
  assert.equal(world.owner(), "a");
  const rules = world.node("a").notes.slice(log).map(({ rule }) => rule);
  assert.deepEqual(rules.filter((rule) => rule === "lease-lost"), []);
});

Deno.test("an idle owner keeps serving after it loses first its peer and then the witness", () => {
  // Breaks when a dead or stopped member stays in the in-sync set, so that the owner does not
  // become sole.
  for (const planned of [true, false]) {
    const world = settled();
    world.client.stop();
    if (planned) {
      world.event("b", { type: "shutdown" });
      world.until("b may end", () => world.node("b").shutdownDone, 2 * DEADTIME);
      world.run(DEADTIME);
    }
    world.crash("b");
    world.run(planned ? DEADTIME : 12 * DEADTIME);
    assert.deepEqual(members(world, "a"), ["replica-a-1"]);
    world.crash("w");
    world.run(5 * DEADTIME);
    assert.equal(world.owner(), "a");
    assert.equal(world.view("a").groups[0]?.leaseUntil, Infinity);
  }
});

Deno.test("a sole owner resumes its group after a restart without a quorum", () => {
  // Breaks when the only up-to-date replica waits for voters that could not overrule it.
  const world = settled();
  world.crash("b");
  world.run(12 * DEADTIME);
  world.crash("w");
  world.crash("a");
  world.run(100);
  world.start("a");
  world.until("a serves", () => world.owner() === "a", 3 * DEADTIME);
  assert.equal(world.view("a").quorum.have, false);
  const { epoch } = world.view("a").groups[0]!;
  world.start("w");
  world.until("taken again", () => (world.view("a").groups[0]?.epoch ?? 0) > epoch, 3 * DEADTIME);
  world.run(2 * DEADTIME);
  assert.equal(world.owner(), "a");
});

Deno.test("a sole mark is ignored if the replica has since seen a later epoch", () => {
  // Breaks when an outdated mark is trusted, so that the promotion fails or two nodes serve.
  const world = settled();
  world.crash("b");
  world.run(12 * DEADTIME);
  world.crash("w");
  world.crash("a");
  assert.equal(world.node("a").superblock.sole?.epoch, 1);
  world.node("a").plant({ epoch: 2 });
  world.start("a");
  world.run(5 * DEADTIME);
  assert.deepEqual(world.serving(), []);
});

Deno.test("an owner whose agent restarts takes its group again immediately, in a new epoch", () => {
  // Breaks when a restarted agent waits out the window that its own earlier run was granted.
  const world = settled();
  world.crash("a");
  world.run(50);
  world.start("a");
  const took = world.until("a serves", () => world.owner() === "a", 3 * DEADTIME);
  assert.ok(took < DEADTIME, `${took} ms`);
  assert.equal(world.view("a").groups[0]?.epoch, 2);
});

Deno.test("an agent that keeps crashing does not prevent a failover", () => {
  // Breaks when the heartbeats of each short-lived agent process keep its node the owner forever.
  const world = settled();
  const end = world.now + 6 * DEADTIME;
  while (world.now < end && world.owner() !== "b") {
    if (world.node("a").state) world.crash("a");
    world.run(70);
    world.start("a");
    world.run(10); // A longer run could take the group again and leave b out of date.
  }
  assert.equal(world.owner(), "b", world.recentEvents());
});

Deno.test("an owner that can send but not receive frames does not prevent a failover", () => {
  // Breaks when voters grant, or candidates wait for, an owner that is heard but cannot hear.
  const world = settled();
  world.cuts.add("w>a");
  world.cut("a", ["b"]);
  world.until("b serves", () => world.owner() === "b", 3 * DEADTIME);
  const deaf = settled({}, 2);
  deaf.cuts.add("w>a");
  deaf.cuts.add("b>a");
  deaf.until("b serves", () => deaf.owner() === "b", 4 * DEADTIME);
});

Deno.test("a partition between the data nodes causes no failover while the witness reaches both", () => {
  // Breaks when a candidate that does not hear the owner may take while the witness grants it.
  const world = settled();
  world.cut("a", ["b"]);
  world.run(20 * DEADTIME);
  assert.equal(world.owner(), "a");
  assert.equal(world.view("a").groups[0]?.epoch, 1);
  assert.deepEqual(members(world, "a"), ["replica-a-1"]);
});

Deno.test("standby hands the group over and keeps it away; unstandby lets it come back", () => {
  // Breaks when standby is forgotten by a restart or does not reach the node it names.
  const world = settled({ failback: "now" });
  const standby = (on: boolean, id: number) =>
    world.event("w", { type: "command", id, command: { type: "standby", node: "a", on } });
  standby(true, 1);
  world.until("b serves", () => world.owner() === "b", 2 * DEADTIME);
  assert.equal(world.view("b").nodes[0]?.state, "standby");
  world.crash("a");
  world.run(50);
  world.start("a");
  world.run(10 * DEADTIME);
  assert.equal(world.owner(), "b");
  standby(false, 2);
  world.until("a serves", () => world.owner() === "a", 10 * DEADTIME);
  assert.deepEqual([...world.node("w").commands], [[1, null], [2, null]]);
});

Deno.test("a group that fails on one node goes to the other, and back only after a cleanup", () => {
  // Breaks when a failing service flaps between nodes.
  const world = settled({ failback: "now" });
  world.event("a", { type: "failed", group: "web", reason: "apache2 exited 5 times" });
  world.until("b serves", () => world.owner() === "b", 2 * DEADTIME);
  world.run(10 * DEADTIME);
  assert.equal(world.owner(), "b");
  assert.deepEqual(world.view("w").groups[0]?.failed, { a: "apache2 exited 5 times" });
  world.event("b", { type: "command", id: 3, command: { type: "cleanup", group: "web" } });
  world.until("a serves", () => world.owner() === "a", 10 * DEADTIME);
  assert.deepEqual(world.view("w").groups[0]?.failed, {});
});

Deno.test("a moved group returns to its previous node if it fails to start on the target", () => {
  // Breaks when a failed start leaves the group owned by a node that does not run it.
  const world = settled();
  world.node("b").ailment.fails = 1;
  world.event("a", { type: "command", id: 1, command: { type: "move", group: "web", to: "b" } });
  world.until("b tried", () => world.view("w").groups[0]?.failed["b"] !== undefined, DEADTIME);
  world.until("a serves", () => world.owner() === "a", 2 * DEADTIME);
});

Deno.test("a group that was stopped by force is not released, and the other node takes it", () => {
  // Breaks when `released` is claimed for a volume that was not drained: it would keep upToDate.
  const world = settled();
  // Make the final flush take longer than the stop timeout.
  const stopTime = replicaWait(world.config.volumes, "data");
  world.node("a").disk.latency = [3 * stopTime, 3 * stopTime];
  world.event("a", { type: "failed", group: "web", reason: "disk" });
  world.until("b serves", () => world.owner() === "b", 2 * stopTime + 3 * DEADTIME);
  assert.deepEqual(members(world, "b"), ["replica-b-1"]);
  assert.ok(!world.node("a").notes.some(({ rule }) => rule === "released"));
});

Deno.test("the shutdown of an owner releases its group, which the other node takes immediately", () => {
  // Breaks when a planned shutdown costs a deadtime, or the agent exits before it has released the
  // group and informed the other nodes.
  for (let seed = 1; seed <= 20; seed++) {
    const world = settled({}, seed);
    world.run(world.random() * KEEPALIVE);
    world.event("a", { type: "shutdown" });
    const took = world.until("b serves", () => world.owner() === "b", DEADTIME);
    assert.ok(took < DEADTIME, `${took} ms`);
    world.until("a may end", () => world.node("a").shutdownDone, DEADTIME);
    world.run(2 * DEADTIME);
    assert.deepEqual(members(world, "b"), ["replica-b-1"], "the stopped node left the in-sync set");
  }
});

Deno.test("a shutdown without a quorum finishes in bounded time", () => {
  // Breaks when an agent that cannot release hangs the machine's shutdown.
  const world = settled();
  world.crash("b");
  world.crash("w");
  world.run(2 * DEADTIME);
  world.event("a", { type: "shutdown" });
  world.until("a may end", () => world.node("a").shutdownDone, 10 * DEADTIME);
});

Deno.test("a move to a node that cannot run the group is refused with the reason", () => {
  // Breaks when the group is stopped for a target that cannot take it.
  const world = settled();
  world.crash("b");
  world.run(2 * DEADTIME);
  world.event("a", { type: "command", id: 1, command: { type: "move", group: "web", to: "b" } });
  world.event("a", { type: "command", id: 2, command: { type: "move", group: "web" } });
  world.event("a", { type: "command", id: 3, command: { type: "move", group: "nope" } });
  world.event("a", { type: "command", id: 4, command: { type: "move", group: "web", to: "w" } });
  world.run(100);
  const { commands } = world.node("a");
  assert.match(commands.get(1) ?? "", /b cannot run web now: it is unreachable/);
  assert.match(commands.get(2) ?? "", /no other node can run web/);
  assert.match(commands.get(3) ?? "", /there is no group nope; the configuration has web/);
  assert.match(commands.get(4) ?? "", /its candidates are a, b/);
  assert.equal(world.owner(), "a");
});

Deno.test("a replica that lost power waits for the clean replica, which then takes the group", () => {
  // Breaks when a replica that may miss acknowledged writes is promoted.
  const world = settled();
  world.run(DEADTIME);
  world.crash("a");
  world.crash("b");
  world.node("b").plant({ unclean: true });
  world.start("b");
  world.run(15 * DEADTIME);
  assert.equal(world.owner(), null);
  assert.equal(world.view("b").groups[0]?.why.why.rule, "no-candidate");
  world.start("a");
  world.until("a serves", () => world.owner() === "a", 3 * DEADTIME);
});

Deno.test("after both replicas lost power, the group waits for both unless after_power_loss is go", () => {
  // Breaks when the group stays down after a power failure of the whole site (P4).
  const world = settled();
  for (const name of ["a", "b"]) {
    world.crash(name);
    world.node(name).plant({ unclean: true });
  }
  world.start("b");
  world.run(12 * DEADTIME);
  assert.equal(world.owner(), null);
  world.start("a");
  world.until("served", () => world.owner() !== null, 3 * DEADTIME);

  const go = settled({ afterPowerLoss: "go" });
  for (const name of ["a", "b"]) {
    go.crash(name);
    go.node(name).plant({ unclean: true });
  }
  go.start("b");
  go.until("b serves", () => go.owner() === "b", 15 * DEADTIME);
});

Deno.test("a node cannot take over after its disk was replaced or restored from a snapshot", () => {
  // Breaks when the in-sync set is read as node names.
  for (const change of [{ replicaId: "another" }, { generation: "00000000000000aa" }]) {
    const world = settled();
    world.crash("b");
    world.node("b").plant(change);
    world.start("b");
    world.crash("a");
    world.run(15 * DEADTIME);
    assert.equal(world.owner(), null);
  }
});

Deno.test("a node that is unfit to run groups reports the reason, and takes over only once it is fit", () => {
  // Breaks when a node serves without its required watchdog, or the cluster waits for it without
  // explanation.
  const world = settled();
  world.event("b", { type: "unfit", reason: "it has no watchdog" });
  world.run(DEADTIME);
  const heard = world.node("w").notes.find(({ rule }) => rule === "peer-unfit");
  assert.equal(heard?.text, "Node b cannot run any group: it has no watchdog");
  world.crash("a");
  world.run(5 * DEADTIME);
  assert.equal(world.owner(), null);
  assert.match(world.view("b").groups[0]?.why.why.text ?? "", /b cannot run any group \(it has no/);
  world.event("b", { type: "unfit", reason: null });
  world.until("b serves", () => world.owner() === "b", DEADTIME);
});
