/**
 * Tests `config push`, which stores a configuration's hash in the record and changes the voters one
 * at a time.
 */

import assert from "node:assert/strict";
import type { Config } from "../../src/config/types.ts";
import { sized } from "../size.ts";
import { DEADTIME, makeConfig, type Shape } from "./configs.ts";
import { World } from "./world.ts";
import { HOLD } from "../../src/cluster/register/windows.ts";

function settled(shape: Shape = {}, seed = 1): World {
  const world = new World({ config: makeConfig(shape), seed });
  world.startAll();
  world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
  world.run(4 * DEADTIME);
  return world;
}

function voters(world: World, at = "a"): string {
  return (world.view(at).records.cluster?.voters ?? []).map(({ node }) => node).toSorted().join(
    " ",
  );
}

function push(world: World, config: Config, id: number, at = "a"): void {
  world.event(at, { type: "command", id, command: { type: "push", hash: config.hash } });
}

/** Waits for the result of a command, and returns its error or null. */
function answer(world: World, id: number, at = "a", limit = 20 * DEADTIME): string | null {
  world.until("the push is answered", () => world.node(at).commands.has(id), limit);
  return world.node(at).commands.get(id) ?? null;
}

function rules(world: World, node: string): string[] {
  return world.node(node).notes.map(({ rule }) => rule);
}

/** Restarts a node with a program that also supports protocol version 3. */
function upgrade(world: World, name: string): void {
  world.node(name).speaks = { least: 1, newest: 3 };
  world.crash(name);
  world.start(name);
  world.run(3 * DEADTIME);
}

const SWAPPED = makeConfig({ hash: "swapped", nodes: ["a", "b", "v"], witnesses: ["v"] });

/** Starts the witness v, and pushes the file in which it replaces w as command 1. */
function pushSwap(world: World): void {
  world.addNode("v", SWAPPED);
  world.start("v");
  world.copy(SWAPPED, ["a", "b"]);
  push(world, SWAPPED, 1);
}

Deno.test("a witness is replaced while the group runs, and the new one's vote counts", () => {
  for (let seed = 1; seed <= 10; seed++) {
    const world = settled({}, seed);
    pushSwap(world);
    assert.equal(answer(world, 1), null);
    assert.equal(voters(world), "a b v");
    assert.equal(world.view("a").records.cluster?.votersVersion, 3, "v joins, then w leaves");
    world.crash("w");
    world.run(4 * DEADTIME);
    world.crash("a");
    world.until("b serves, with the new witness", () => world.owner() === "b", 4 * DEADTIME);
  }
});

Deno.test("a push replaces a dead witness", () => {
  const world = settled();
  world.crash("w");
  world.run(3 * DEADTIME);
  world.addNode("v", SWAPPED);
  world.start("v");
  world.copy(SWAPPED, ["a", "b"]);
  push(world, SWAPPED, 1, "b");
  assert.equal(answer(world, 1, "b"), null);
  assert.equal(voters(world), "a b v");
});

Deno.test("a push waits for the file to reach every live node, and fails with the name of a node that lacks it", () => {
  const world = settled();
  world.addNode("v", SWAPPED);
  world.start("v");
  world.copy(SWAPPED, ["a"]);
  push(world, SWAPPED, 1);
  world.run(DEADTIME);
  world.copy(SWAPPED, ["b"]);
  assert.equal(answer(world, 1), null, "it came in time");

  const back = makeConfig({ hash: "back" });
  world.copy(back, ["a"]);
  push(world, back, 2);
  assert.match(answer(world, 2) ?? "", /^b does not have this configuration. Copy/);
  assert.equal(voters(world), "a b v");
  push(world, { ...back, hash: "unknown" }, 3);
  assert.match(answer(world, 3) ?? "", /has read a different configuration/);
});

Deno.test("the old witness keeps its vote until the new one is online, and the push then completes automatically", () => {
  const world = settled();
  world.addNode("v", SWAPPED);
  world.copy(SWAPPED, ["a", "b"]);
  push(world, SWAPPED, 1);
  assert.equal(answer(world, 1, "a", 5 * DEADTIME), null);
  assert.equal(voters(world), "a b w");
  assert.deepEqual(world.view("a").config.leaving, ["w"]);
  assert.match(world.view("b").config.waitsFor ?? "", /v to come online and join the voters/);
  // The old witness still votes, so the group survives the loss of b.
  world.crash("b");
  world.run(4 * DEADTIME);
  assert.equal(world.owner(), "a");
  world.start("b");
  world.start("v");
  world.until("the voters are those of the file", () => voters(world) === "a b v", 20 * DEADTIME);
  assert.deepEqual(world.view("a").config.leaving, []);
  assert.equal(world.view("a").config.waitsFor, null);
});

Deno.test("a repeated push completes after any node has crashed during the first one", () => {
  for (let seed = 1; seed <= sized(10, 30); seed++) {
    const world = settled({}, seed);
    pushSwap(world);
    world.run(world.random() * 4 * DEADTIME);
    const victim = ["a", "b", "v"][Math.floor(world.random() * 3)]!;
    world.crash(victim);
    world.run(world.random() * 3 * DEADTIME);
    world.start(victim);
    if (world.view(victim).records.cluster?.config !== "swapped") {
      world.copy(SWAPPED, ["a", "b"]);
    }
    world.run(DEADTIME);
    push(world, SWAPPED, 2, "b");
    world.until("the voters are those of the file", () => voters(world, "b") === "a b v", 40_000);
    world.until("somebody serves", () => world.owner() !== null, 20 * DEADTIME);
  }
});

Deno.test("a new voter receives all records within a few round trips", () => {
  // Until it has them, the loss of one more voter would stop the cluster.
  for (let seed = 1; seed <= 10; seed++) {
    const world = settled({}, seed);
    pushSwap(world);
    world.until("the voters changed", () => voters(world) === "a b v", 20 * DEADTIME);
    world.crash("w");
    world.run(60);
    world.crash("a");
    world.until("b serves", () => world.owner() === "b", HOLD + DEADTIME);
  }
});

Deno.test("the newest record is not lost if the owner crashes just after a witness was replaced", () => {
  // If b missed the newest record, b and the blank new witness must not form a quorum for it.
  for (let seed = 1; seed <= sized(10, 20); seed++) {
    const world = settled({}, seed);
    const newest = () => world.newest("group:web");
    pushSwap(world);
    world.until("the voters changed", () => voters(world) === "a b v", 20 * DEADTIME);
    const before = newest();
    world.crash("a");
    world.run(world.random() * 10 * DEADTIME);
    assert.ok(world.owner() === null || newest() > before);
    world.start("a");
    world.until("it runs", () => world.owner() !== null, 20 * DEADTIME);
  }
});

Deno.test("a former voter cannot rejoin until its old state has been removed", () => {
  // Its old records would count as current, and together with a lagging voter could hide the newest
  // one.
  const world = settled();
  pushSwap(world);
  assert.equal(answer(world, 1), null);
  const back = makeConfig({ hash: "back" });
  world.node("w").file = back;
  world.crash("w");
  world.start("w");
  world.copy(back, ["a", "b"]);
  push(world, back, 2);
  assert.match(
    answer(world, 2, "a", 60 * DEADTIME) ?? "",
    /w, a former voter, to be reset/,
  );
  assert.match(world.view("w").config.waitsFor ?? "", /^w, a former voter/, "on w too");
  assert.equal(voters(world), "a b v");
  world.crash("w");
  world.node("w").voterLog = [];
  world.start("w");
  world.until("w votes again", () => voters(world) === "a b w", 20 * DEADTIME);
  world.until(
    "it holds everything",
    () => world.node("w").state!.acceptor.accepted.size === 2,
    DEADTIME,
  );
});

Deno.test("nodes are added and removed one at a time", () => {
  const world = settled();
  const five = makeConfig({
    hash: "five",
    nodes: ["a", "b", "w", "x", "y"],
    witnesses: ["w", "x", "y"],
  });
  for (const name of ["x", "y"]) {
    world.addNode(name, five);
    world.start(name);
  }
  world.copy(five, ["a", "b", "w"]);
  push(world, five, 1);
  assert.equal(answer(world, 1), null);
  assert.equal(voters(world), "a b w x y");
  assert.equal(world.view("a").records.cluster?.votersVersion, 3);
  world.crash("x");
  world.crash("y");
  world.run(4 * DEADTIME);
  assert.equal(world.owner(), "a");

  const three = makeConfig({ hash: "three" });
  world.copy(three, ["a", "b", "w"]);
  push(world, three, 2);
  assert.equal(answer(world, 2), null);
  assert.equal(voters(world), "a b w");
  world.crash("a");
  world.until("b serves", () => world.owner() === "b", 4 * DEADTIME);
});

Deno.test("a push cannot remove the owner, a node with an in-sync replica, or the node that runs the push", () => {
  const world = settled();
  const without = (nodes: string[], hash: string) => makeConfig({ hash, nodes, volume: false });
  const withoutA = without(["b", "w"], "no a");
  world.copy(withoutA, ["b", "w"]);
  push(world, withoutA, 1, "w");
  assert.match(answer(world, 1, "w") ?? "", /a is running .*web. Run "bascule standby a"/);
  const withoutB = without(["a", "w"], "no b");
  world.copy(withoutB, ["a", "w"]);
  push(world, withoutB, 2);
  assert.match(answer(world, 2) ?? "", /b has an up-to-date .* data. Stop the agent/);
  world.copy(withoutB, ["b"]);
  push(world, withoutB, 3, "b");
  assert.match(answer(world, 3, "b") ?? "", /b is not in the new .* node that remains/);
});

Deno.test("a pushed change that needs a restart is only recorded, and any other is applied immediately", () => {
  const world = settled();
  const slow = makeConfig({ hash: "slow", prefer: ["b"], failback: "now" });
  world.copy(slow, ["a", "b", "w"], false);
  push(world, slow, 1);
  assert.equal(answer(world, 1), null);
  world.run(5 * DEADTIME);
  assert.equal(world.owner(), "a");
  assert.equal(world.view("a").config.running, "hash");
  assert.equal(world.view("a").config.pushed, "slow");

  const fast = makeConfig({ hash: "fast", prefer: ["b"], failback: "now" });
  world.copy(fast, ["a", "b", "w"]);
  push(world, fast, 2);
  assert.equal(answer(world, 2), null);
  world.until("b serves", () => world.owner() === "b", 4 * DEADTIME);
  for (const name of ["a", "b", "w"]) assert.equal(world.view(name).config.running, "fast");
});

Deno.test("a new group waits until all nodes run the same configuration, while existing groups keep running", () => {
  const world = settled();
  const more = makeConfig({ hash: "more", groups: ["mail"] });
  world.copy(more, ["a", "b", "w"], false);
  for (const name of ["b", "w"]) {
    world.crash(name);
    world.start(name);
    world.run(3 * DEADTIME);
  }
  assert.equal(world.owner(), "a");
  assert.equal(world.view("b").groups[1]?.why.why.rule, "config-differs");
  world.crash("a");
  world.start("a");
  world.until("mail runs", () => world.serving("mail").length === 1, 5 * DEADTIME);
});

Deno.test("a rolling upgrade activates the new protocol version when the last node supports it", () => {
  const world = settled();
  const inForce = () => ["a", "b", "w"].map((name) => world.view(name).protocol.inForce);
  for (const name of ["w", "b", "a"]) {
    assert.deepEqual(inForce(), [1, 1, 1]);
    upgrade(world, name);
  }
  world.until("3 is in use", () => inForce().every((version) => version === 3), 2 * DEADTIME);
  world.until("it runs", () => world.owner() !== null, 10 * DEADTIME);
  assert.ok(world.recorded.slice(-50).every(({ frame }) => frame.protocol === 3));
  world.node("w").speaks = { least: 1, newest: 1 };
  world.crash("w");
  assert.throws(() => world.start("w"), /uses version 3 .* Reinstall the newer version/);
});

Deno.test("the protocol version is not raised while a node is down, and an incompatible node is logged", () => {
  const world = settled();
  for (const name of ["a", "b"]) upgrade(world, name);
  world.crash("w");
  world.run(10 * DEADTIME);
  assert.equal(world.view("a").protocol.inForce, 1);
  // The other nodes cannot understand a program that supports only a future version.
  world.node("w").speaks = { least: 4, newest: 4 };
  world.node("w").voterLog = [];
  world.start("w");
  world.run(2 * DEADTIME);
  assert.ok(world.view("a").frames.otherProtocol > 0);
  const said = world.node("a").notes.filter(({ rule }) => rule === "other-protocol");
  assert.equal(said.length, 1);
  assert.match(said[0]!.text, /w uses version 4 .* Upgrade bascule on a/);
});

Deno.test("a voter swap that only one former voter has accepted cannot be completed by the new voter", () => {
  // Breaks when a majority of the new list completes the swap alone, while the former voters choose
  // a different value.
  for (let seed = 1; seed <= 10; seed++) {
    let [cut, isRepaired] = [false, false];
    const world = new World({
      config: makeConfig(),
      seed,
      wire: (frame, from, to) => {
        const { body } = frame;
        const swaps = body.type === "ACCEPT" && body.register === "cluster" &&
          "voters" in body.proposal.value &&
          body.proposal.value.voters.some(({ node }) => node === "v");
        if (swaps) cut = true;
        const apart = "av".includes(from) !== "av".includes(to);
        return cut && !isRepaired && apart ? null : frame;
      },
    });
    world.startAll();
    world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
    world.cut("a", ["w"]);
    world.run(4 * DEADTIME);
    pushSwap(world);
    world.until("a proposes the swap", () => cut, 20 * DEADTIME);
    world.event("b", { type: "command", id: 2, command: { type: "standby", node: "a", on: true } });
    world.run(4 * DEADTIME);
    if (seed % 2 === 0) {
      world.crash("a");
      world.start("a");
    }
    world.until("b and w decide", () => world.node("b").commands.get(2) === null, 9 * DEADTIME);
    world.run(9 * DEADTIME);
    isRepaired = true;
    world.until("all agree again", () => voters(world) === voters(world, "b"), 20 * DEADTIME);
  }
});

Deno.test("a voter is not replaced until enough of the remaining voters hold all records", () => {
  // Breaks when a blank voter is counted, so that no majority holds the records after the
  // replacement.
  let blank = true;
  const world = new World({
    config: makeConfig(),
    wire: (frame, from) => {
      const { body } = frame;
      if (!blank || from !== "b" || body.type !== "HEARTBEAT") return frame;
      return { ...frame, body: { ...body, lacks: 1 } };
    },
  });
  world.startAll();
  world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
  world.crash("w");
  world.run(4 * DEADTIME);
  pushSwap(world);
  world.run(8 * DEADTIME);
  assert.equal(voters(world), "a b w");
  blank = false;
  world.until("v takes its place", () => voters(world) === "a b v", 8 * DEADTIME);
});

Deno.test("a node that has not joined yet applies changes to its configuration file without a push", () => {
  // Breaks when the node waits for a record that it cannot read, and so never runs the pushed
  // configuration.
  const world = settled();
  const first = { ...SWAPPED, hash: "first" };
  world.addNode("v", first);
  world.start("v");
  world.run(2 * DEADTIME);
  world.copy(SWAPPED, ["v"]);
  world.copy(SWAPPED, ["a", "b"]);
  push(world, SWAPPED, 1);
  assert.equal(answer(world, 1), null);
  assert.equal(voters(world), "a b v");
  assert.ok(
    world.node("v").notes.some(({ rule, text }) => rule === "config" && /not joined/.test(text)),
  );
});

Deno.test("a node that does not support the cluster's protocol version is not admitted as a voter", () => {
  // Breaks when a voter is admitted that refuses every frame of the others.
  const world = settled();
  for (const name of ["w", "b", "a"]) upgrade(world, name);
  world.until("3 is in use", () => world.view("a").protocol.inForce === 3, 4 * DEADTIME);
  pushSwap(world);
  world.run(10 * DEADTIME);
  assert.equal(voters(world), "a b w");
  world.node("v").speaks = { least: 1, newest: 3 };
  world.crash("v");
  world.start("v");
  world.until("it has joined", () => voters(world) === "a b v", 10 * DEADTIME);
});

Deno.test("the later of two conflicting pushes wins", () => {
  // Breaks when the pushes overwrite each other, which on a solo node is an infinite loop within
  // one step.
  const world = settled({ nodes: ["a", "b"], witnesses: [], quorum: "fencing" });
  world.crash("b");
  world.until("a is solo", () => world.view("a").records.cluster?.solo === "a", 5 * DEADTIME);
  const naming = (node: string) =>
    makeConfig({ hash: node, nodes: ["a", "b", node], witnesses: [node], quorum: "fencing" });
  const [one, other] = [naming("v"), naming("u")];
  world.copy(one, ["a"]);
  push(world, one, 1);
  world.run(100);
  assert.equal(world.node("a").commands.has(1), false, "it waits for v");
  world.copy(other, ["a"]);
  // An agent that is shutting down does not apply a new configuration.
  world.event("a", { type: "shutdown" });
  push(world, other, 2);
  world.run(50);
  assert.match(world.node("a").commands.get(1) ?? "", /has since been pushed/);
});

Deno.test("an owner that missed a change of voters cannot keep its lease with grants from the old list", () => {
  // Breaks when {a, w} act as a majority of the old list while {b, v} are a majority of the new
  // one.
  const config = makeConfig({ hash: "swapped", nodes: ["b", "a", "v"], witnesses: ["v"] });
  let swapped = false;
  let cut = false;
  const world: World = new World({
    config: makeConfig(),
    wire: (frame, from, to) => {
      const { body } = frame;
      const far = [from, to].filter((name) => name === "a" || name === "w").length === 1;
      if (body.type === "HEARTBEAT") return swapped && far ? null : frame;
      if (body.type !== "ACCEPT" || from !== "b") return frame;
      const { value } = body.proposal;
      if ("voters" in value) {
        if (!value.voters.some(({ node }) => node === "v")) return frame;
        swapped ||= to === "v";
        return to === "w" ? null : frame;
      }
      if (swapped && to === "v" && !cut) {
        cut = true;
        for (const name of ["a", "w"]) world.cut(name, ["b", "v"]);
      }
      return frame;
    },
  });
  world.startAll();
  world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
  world.cut("b", ["w"]);
  world.run(4 * DEADTIME);
  world.client.stop();
  world.addNode("v", config);
  world.start("v");
  world.copy(config, ["a", "b"]);
  push(world, config, 1, "b");
  world.until("the group's record is at v", () => cut, 20 * DEADTIME);
  world.until("b has taken it with v", () => rules(world, "b").includes("take"), 5 * DEADTIME);
  world.run(3 * DEADTIME);
  assert.equal(world.owner(), "b");
});

Deno.test("a replacement voter refuses takes until its predecessor's grants have expired", () => {
  // Breaks when the new voter allows a take while the owner still has a lease from the replaced
  // voter.
  const world = settled();
  world.addNode("v", SWAPPED);
  world.start("v");
  world.run(3 * DEADTIME);
  world.copy(SWAPPED, ["a", "b"]);
  push(world, SWAPPED, 1);
  const { acceptor } = world.node("v").state!;
  world.until("v holds the record", () => acceptor.accepted.has("cluster"), 5 * DEADTIME);
  assert.ok(acceptor.restartedUntil - world.node("v").state!.now > 0.9 * DEADTIME);
});
