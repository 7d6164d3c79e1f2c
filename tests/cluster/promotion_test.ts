import assert from "node:assert/strict";
import { lineageOf } from "../../src/cluster/groups/placement/facts.ts";
import { EIO } from "../../src/sim/hardware/disk.ts";
import { DEADTIME, makeConfig, type Shape } from "./configs.ts";
import { World } from "./world.ts";
import { sized } from "../size.ts";

function settled(shape: Shape = {}, seed = 1): World {
  const world = new World({ config: makeConfig(shape), seed });
  world.startAll();
  world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
  world.until("b is in sync", () => members(world, "b").length === 2, 5 * DEADTIME);
  return world;
}

function record(world: World, node: string) {
  return world.view(node).records.groups["web"];
}

function members(world: World, node: string): readonly string[] {
  return record(world, node)?.volumes["data"]?.upToDate ?? [];
}

function promote(world: World, node: string, id = 1): void {
  world.event(node, { type: "command", id, command: { type: "promote", group: "web" } });
}

function inEra(world: World, node: string): boolean {
  return world.node(node).state !== null && world.view(node).records.cluster?.era !== undefined;
}

/** Returns a cluster in which b has left the in-sync set and a has then been lost permanently. */
function leftBehind(shape: Shape = {}): World {
  const world = settled(shape);
  world.crash("b");
  world.until("b is out", () => members(world, "a").length === 1, 14 * DEADTIME);
  world.crash("a");
  world.start("b");
  world.run(6 * DEADTIME);
  assert.deepEqual(world.serving(), [], "b lacks writes");
  return world;
}

Deno.test("promotion: with a quorum, the record gets a new owner, epoch and lineage", () => {
  const world = leftBehind();
  const { lineage } = world.view("w").records.cluster!;
  const before = record(world, "b")!;
  assert.equal(before.lineage, undefined);
  const inWhich = (node: string) => lineageOf(world.node(node).state!, record(world, node)!);
  assert.equal(inWhich("b"), lineage);
  world.allowDataLoss();
  promote(world, "b");
  world.until("b serves", () => world.owner() === "b", 3 * DEADTIME);
  world.run(DEADTIME);
  assert.equal(world.node("b").commands.get(1), null);
  const after = record(world, "b")!;
  assert.deepEqual(members(world, "b"), ["replica-b-1"]);
  assert.ok(after.epoch > before.epoch);
  assert.ok(after.lineage !== undefined && after.lineage !== lineage);
  assert.equal(world.view("b").records.cluster?.era, undefined, "the voters stay what they were");
  // The previous owner returns as a voter, but does not get the group back.
  world.start("a");
  world.run(5 * DEADTIME);
  assert.equal(world.owner(), "b");
  assert.equal(record(world, "a")?.lineage, after.lineage);
  // From now on, a Primary on either node uses the new lineage.
  for (const node of ["a", "b"]) assert.equal(inWhich(node), after.lineage);
});

Deno.test("promotion: it is refused while the owner is online, with instructions to stop that node", () => {
  // Breaks when an administrator who wants the other side of a split brain gets advice that does
  // not work.
  const world = settled();
  const { epoch } = record(world, "a")!;
  const replicaId = "replica-b-1";
  world.event("a", { type: "shrink", volume: "data", epoch, replicaId, reason: "it is apart" });
  world.until("b is out", () => members(world, "b").join() === "replica-a-1", 2 * DEADTIME);
  promote(world, "b");
  world.run(1);
  const refused = world.node("b").commands.get(1);
  assert.match(refused!, /^a is online and running .*web\. Run "systemctl stop bascule" on a /);
});

Deno.test("promotion: without a quorum, a new era begins and returning nodes join it", () => {
  // Breaks when votes from the two eras are mixed, or returning nodes are never admitted.
  for (const { nodes, witnesses, quorum } of PAIRS) {
    const world = settled({ nodes, witnesses, quorum });
    for (const name of nodes) world.crash(name);
    world.start("b");
    world.run(5 * DEADTIME);
    assert.deepEqual(world.serving(), []);
    world.allowDataLoss();
    promote(world, "b");
    world.until("b serves", () => world.owner() === "b", 4 * DEADTIME);
    world.run(DEADTIME);
    assert.equal(world.node("b").commands.get(1), null);
    const { era, voters } = world.view("b").records.cluster!;
    assert.ok((era ?? 0) > 0);
    assert.deepEqual(voters.map(({ node }) => node), ["b"]);
    const { lineage, epoch } = record(world, "b")!;
    for (const name of nodes) if (name !== "b") world.start(name);
    world.until(
      "everybody is a voter again",
      () => world.view("b").records.cluster?.voters.length === nodes.length,
      20 * DEADTIME,
    );
    for (const name of nodes) {
      world.until(`${name} knows`, () => record(world, name)?.lineage === lineage, 6 * DEADTIME);
      assert.equal(world.view(name).records.cluster?.era, era);
    }
    world.until("b still serves", () => world.owner() === "b", DEADTIME);
    assert.equal(record(world, "b")!.epoch, epoch, "the epoch is unchanged");
  }
});

Deno.test("promotion: the proposer learns of a readmission even if the new voter's ACCEPTED was lost", () => {
  // Breaks when the proposer ignores a refusal from the voter that its unfinished change adds.
  for (const quorum of ["fencing", "survivor"] as const) {
    let deaf = true;
    const world: World = new World({
      config: makeConfig({ nodes: ["a", "b"], witnesses: [], quorum }),
      wire: (frame, from) =>
        deaf && from === "a" && frame.body.type === "ACCEPTED" && inEra(world, "b") ? null : frame,
    });
    world.startAll();
    world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
    world.until("b is in sync", () => members(world, "b").length === 2, 5 * DEADTIME);
    for (const name of ["a", "b"]) world.crash(name);
    world.start("b");
    world.run(5 * DEADTIME);
    promote(world, "b");
    world.until("b serves", () => world.owner() === "b", 4 * DEADTIME);
    world.start("a");
    const voters = (node: string) => world.view(node).records.cluster?.voters.length;
    world.until("a is a voter and knows it", () => voters("a") === 2, 20 * DEADTIME);
    assert.equal(voters("b"), 1);
    deaf = false;
    world.until("b knows it, too", () => voters("b") === 2, 6 * DEADTIME);
    assert.equal(world.owner(), "b");
  }
});

Deno.test("promotion: the solo node of an earlier era stops proposing and joins the new era", () => {
  // Breaks when that node keeps trying to end `solo`, so that its ballots block its own admission.
  const world = settled({ nodes: ["a", "b"], witnesses: [], quorum: "fencing" });
  world.crash("b");
  world.until("a is solo", () => world.view("a").records.cluster?.solo === "a", 5 * DEADTIME);
  world.cut("a", ["b"]);
  const standby = { type: "standby", node: "a", on: true } as const;
  world.event("a", { type: "command", id: 1, command: standby });
  world.until("a released it", () => record(world, "a")?.owner === null, 3 * DEADTIME);
  world.start("b");
  world.run(5 * DEADTIME);
  world.allowDataLoss();
  promote(world, "b");
  world.until("b serves", () => world.owner() === "b", 4 * DEADTIME);
  world.heal();
  const voters = (node: string) => world.view(node).records.cluster?.voters.length;
  world.until("a joins", () => voters("b") === 2 && inEra(world, "a"), 6 * DEADTIME);
  world.until("both votes count", () => !world.view("b").records.cluster!.solo, 3 * DEADTIME);
  assert.equal(world.node("a").notes.some(({ rule }) => rule === "solo-over"), false);
});

Deno.test("promotion: epochs keep increasing if the agent crashes between the new era and its first take", () => {
  // Breaks when the new era starts at epoch 1, although every replica has seen a later epoch.
  const world = settled({ nodes: ["a", "b"], witnesses: [], quorum: "fencing" });
  for (const name of ["a", "b"]) world.crash(name);
  world.start("b");
  world.run(5 * DEADTIME);
  // Crash the agent once the era is durable and before it takes the group.
  world.watch = () => {
    if (inEra(world, "b")) world.node("b").fuse = 0;
  };
  world.allowDataLoss();
  promote(world, "b");
  world.until("b ended", () => world.node("b").state === null, 4 * DEADTIME);
  world.watch = null;
  for (const name of ["b", "a"]) world.start(name);
  world.until("the group runs", () => world.owner() !== null, 10 * DEADTIME);
  assert.ok((record(world, world.owner()!)?.epoch ?? 0) > 1);
  assert.ok(inEra(world, "b"));
});

const PAIRS = [
  { nodes: ["a", "b", "w"], witnesses: ["w"], quorum: "majority" },
  { nodes: ["a", "b"], witnesses: [], quorum: "fencing" },
  { nodes: ["a", "b"], witnesses: [], quorum: "survivor" },
] as const;

Deno.test("promotion: a partitioned owner stops serving when it learns of a newer era", () => {
  // The old owner must stop even if it is sole or has the higher epoch.
  const world = settled();
  world.cut("a", ["b", "w"]);
  world.cut("w", ["b"]);
  world.run(2 * DEADTIME);
  assert.deepEqual(world.serving(), []);
  world.allowsSplitBrain = true;
  world.allowDataLoss();
  world.cuts.delete("a>w");
  world.cuts.delete("w>a");
  world.until("a serves with the witness", () => world.owner() === "a", 4 * DEADTIME);
  promote(world, "b");
  world.until("both serve", () => world.serving().length === 2, 4 * DEADTIME);
  world.run(3 * DEADTIME);
  world.heal();
  world.until("one serves", () => world.serving().length === 1, 2 * DEADTIME);
  world.allowsSplitBrain = false;
  world.until("all vote again", () => {
    const voters = world.view("b").records.cluster?.voters.length;
    return voters === 3 && record(world, "a")?.lineage === record(world, "b")?.lineage;
  }, 20 * DEADTIME);
  assert.equal(world.owner(), "b");
});

Deno.test("promotion: if both sides of a partition are promoted, the higher era wins and the other node joins", () => {
  const world = settled();
  world.allowsSplitBrain = true;
  world.allowDataLoss();
  for (const name of ["a", "b", "w"]) world.crash(name);
  for (const name of ["a", "b"]) world.node(name).plant({ sole: null });
  world.cut("a", ["b"]);
  world.start("a");
  world.start("b");
  world.run(5 * DEADTIME);
  promote(world, "a");
  promote(world, "b");
  world.until("both serve", () => world.serving().length === 2, 4 * DEADTIME);
  const eras = ["a", "b"].map((name) => world.view(name).records.cluster!.era!);
  assert.notEqual(eras[0], eras[1]);
  const winner = eras[0]! > eras[1]! ? "a" : "b";
  world.heal();
  world.until("one serves", () => world.serving().length === 1, 4 * DEADTIME);
  world.allowsSplitBrain = false;
  world.run(20 * DEADTIME);
  assert.equal(world.owner(), winner);
  assert.equal(world.view(winner).records.cluster?.voters.length, 2);
});

Deno.test("promotion: it is refused on the owner, beside a live owner, on a witness and on an Inconsistent replica", () => {
  const world = settled();
  promote(world, "a", 1);
  promote(world, "b", 2);
  promote(world, "w", 3);
  world.run(100);
  assert.match(world.node("a").commands.get(1) ?? "", /is already running on a/);
  assert.match(world.node("b").commands.get(2) ?? "", /a is online .* "bascule move web"/);
  assert.match(world.node("w").commands.get(3) ?? "", /w cannot run group web.* nodes: a, b/);
  world.crash("a");
  world.crash("b");
  world.node("b").plant({ inconsistent: true });
  world.start("b");
  world.run(10);
  promote(world, "b", 4);
  world.run(100);
  assert.match(world.node("b").commands.get(4) ?? "", /unfinished resync/);
});

Deno.test("promotion: after a crash at any step, it either has no effect or is completed by the restarted agent", () => {
  // Breaks when the new era begins without a record of the promoted group, so that no node may take
  // it.
  const ends = new Set<string>();
  for (let fuse = 0; fuse < 12; fuse++) {
    const world = leftBehind();
    world.crash("w");
    world.run(DEADTIME);
    world.node("b").fuse = fuse;
    world.allowDataLoss();
    promote(world, "b");
    world.run(2 * DEADTIME);
    if (!world.node("b").state) world.start("b");
    world.run(3 * DEADTIME);
    const begun = inEra(world, "b");
    assert.deepEqual(world.serving(), begun ? ["b"] : []);
    for (const name of ["a", "w"]) world.start(name);
    if (begun) world.discard("a");
    world.until("both replicas are in sync", () => members(world, "b").length === 2, 25 * DEADTIME);
    world.run(5 * DEADTIME);
    assert.equal(world.owner(), begun ? "b" : "a");
    assert.equal(record(world, "b")!.lineage !== undefined, begun);
    ends.add(world.owner()!);
  }
  assert.deepEqual(
    [...ends].sort(),
    ["a", "b"],
    "crashes occur both before and after the era begins",
  );
});

Deno.test("promotion: a node that has lost its state does not reuse an era number", () => {
  // Breaks when an era number depends only on the known earlier eras, so that two histories share
  // one.
  const world = leftBehind();
  world.crash("w");
  world.run(DEADTIME);
  world.allowDataLoss();
  promote(world, "b");
  world.until("b serves", () => world.owner() === "b", 4 * DEADTIME);
  const { era } = world.view("b").records.cluster!;
  world.crash("b");
  world.node("b").voterLog = [];
  // Remove the `sole` mark, or the node would keep serving without a promotion.
  world.node("b").plant({ sole: null });
  world.start("b");
  world.run(3 * DEADTIME);
  promote(world, "b", 2);
  world.until("b serves again", () => world.owner() === "b", 4 * DEADTIME);
  assert.notEqual(world.view("b").records.cluster!.era, era);
});

Deno.test("promotion: a new era does not reuse an earlier data generation", () => {
  // Breaks when a discarded replica of the old lineage gets a partial resync, although its
  // differences were not tracked.
  const world = settled();
  const { generation } = record(world, "a")!.volumes["data"]!;
  for (const name of ["a", "b", "w"]) world.crash(name);
  world.start("a");
  world.run(5 * DEADTIME);
  world.allowDataLoss();
  promote(world, "a");
  world.until("a serves", () => world.owner() === "a", 4 * DEADTIME);
  assert.equal(record(world, "a")!.volumes["data"]!.upToDate.length, 1);
  assert.notEqual(record(world, "a")!.volumes["data"]!.generation, generation);
});

Deno.test("a cluster of 16 nodes needs nine votes, regardless of which nodes are witnesses", () => {
  // Breaks when any code that counts voters assumes a smaller cluster.
  const nodes = Array.from({ length: 16 }, (_, i) => `n${i + 1}`);
  for (const witnesses of [nodes.slice(2), nodes.slice(5, 9), [...nodes.slice(0, 3), "n9"]]) {
    const data = nodes.filter((name) => !witnesses.includes(name));
    const world = new World({ config: makeConfig({ nodes, witnesses, prefer: [data[1]!] }) });
    world.startAll();
    world.until("somebody serves", () => world.owner() !== null, 20 * DEADTIME);
    world.until("both are in sync", () => members(world, data[0]!).length === 2, 10 * DEADTIME);
    const owner = world.owner()!;
    const other = data.slice(0, 2).find((name) => name !== owner)!;
    const lost = [owner, ...nodes.filter((name) => name !== owner && name !== other)].slice(0, 7);
    for (const name of lost) world.crash(name);
    world.until("the other serves", () => world.owner() === other, 4 * DEADTIME);
    const eighth = nodes.find((name) => name !== other && world.node(name).state !== null)!;
    world.crash(eighth);
    world.until("eight votes are not a quorum", () => !world.view(other).quorum.have, 2 * DEADTIME);
    world.start(eighth);
    for (const name of lost) world.start(name);
    world.until(
      "both replicas are in sync",
      () => members(world, other).length === 2,
      20 * DEADTIME,
    );
    assert.equal(world.view(other).quorum.votes, 16);
  }
});

Deno.test("promotion: it is not refused if the online owner has lost its disk", () => {
  // Breaks when the only node with the data is told to wait for a resync that will never happen.
  const world = settled();
  world.node("a").disk.failing = EIO;
  world.until("a is out", () => members(world, "b").join() === "replica-b-1", 2 * DEADTIME);
  world.run(DEADTIME / 2);
  world.allowDataLoss();
  promote(world, "b");
  world.run(2 * DEADTIME);
  assert.equal(world.node("b").commands.get(1) ?? null, null, "nothing is refused");
});

Deno.test("promotion: returning nodes are admitted only as fast as they receive the records", () => {
  // Breaks when voters join faster than they are written to, so that the record cannot be read.
  const nodes = ["a", "b", "u", "v", "w"];
  for (let seed = 1; seed <= sized(1, 5); seed++) {
    const world = settled({ nodes, witnesses: nodes.slice(2) }, seed);
    for (const name of nodes) world.crash(name);
    world.start("b");
    world.run(5 * DEADTIME);
    world.allowDataLoss();
    promote(world, "b");
    world.until("b serves", () => world.owner() === "b", 4 * DEADTIME);
    const here = () => nodes.filter((name) => inEra(world, name));
    const voters = () =>
      Math.max(...here().map((name) => world.view(name).records.cluster!.voters.length));
    world.watch = () => {
      const holders = here().filter((name) =>
        world.node(name).state!.acceptor.accepted.has("group:web")
      );
      const needed = Math.min(voters() - 1, Math.floor(voters() / 2) + 1);
      assert.ok(holders.length >= needed, `${holders} hold the record, ${voters()} vote`);
    };
    for (const name of nodes) if (name !== "b") world.start(name);
    world.until("all vote", () => voters() === nodes.length, 20 * DEADTIME);
  }
});

Deno.test("promotion: a high promise from an earlier era does not delay a voter's admission", () => {
  // Breaks when the admitting node must first exceed the ballots of the earlier era.
  const world = settled();
  const ballot = { n: 5000, node: "w", incarnation: 1 };
  for (const name of ["a", "b", "w"]) world.crash(name);
  world.node("w").voterLog.push({ kind: "promise", register: "cluster", ballot });
  world.start("b");
  world.run(5 * DEADTIME);
  world.allowDataLoss();
  promote(world, "b");
  world.until("b serves", () => world.owner() === "b", 4 * DEADTIME);
  world.start("a");
  world.until("a joins", () => inEra(world, "a"), 3 * DEADTIME);
  world.run(DEADTIME);
  world.start("w");
  world.until("w joins", () => inEra(world, "w"), 1.5 * DEADTIME);
  // The voter's log is still valid after a restart, and the promise applies to later requests.
  world.crash("w");
  world.start("w");
  assert.ok(world.node("w").state!.acceptor.promised.get("cluster")!.n >= 5000);
  world.until("w has read the record", () => inEra(world, "w"), DEADTIME);
});
