/** Tests nodes that were unreachable during a configuration push, and nodes that a push adds. */
import assert from "node:assert/strict";
import { knownCluster } from "../../src/cluster/state/cluster_state.ts";
import type { Config } from "../../src/config/types.ts";
import { checkMessage } from "../../src/wire/messages.ts";
import { DEADTIME, makeConfig, type Shape } from "./configs.ts";
import { MODES, started, stopAgent } from "./operator.ts";
import { World } from "./world.ts";
import type { ResourceBase } from "../../src/config/resource_types.ts";

/** Returns a configuration in which group web has this address and group mail has none. */
function at(address: string, shape: Shape = {}): Config {
  const config = makeConfig({ ...shape, hash: address, groups: ["mail"] });
  const [web, mail] = config.groups;
  const ip = {
    ...web!.resources[0] as ResourceBase,
    kind: "ip",
    id: `ip:${address}/24`,
    address,
    prefix: 24,
    family: 4,
  } as const;
  return { ...config, groups: [{ ...web!, resources: [...web!.resources, ip] }, mail!] };
}

const [OLD, NEW] = [at("192.0.2.50"), at("192.0.2.51")];

function settled(): World {
  const world = new World({
    config: OLD,
    wire: (frame) => ({ ...frame, body: checkMessage(frame.body) }),
  });
  world.startAll();
  world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
  world.run(4 * DEADTIME);
  return world;
}

function push(world: World, config: Config, to: readonly string[], live = true): void {
  world.copy(config, to, live);
  world.node("a").commands.delete(1);
  world.event("a", { type: "command", id: 1, command: { type: "push", hash: config.hash } });
  world.until("it is pushed", () => world.node("a").commands.get(1) === null, 10 * DEADTIME);
}

function restart(world: World, node: string, config: Config): void {
  world.crash(node);
  world.copy(config, [node]);
  world.start(node);
  world.run(6 * DEADTIME);
}

function takesOver(world: World, group = "web"): void {
  world.crash("a");
  world.until(`b serves ${group}`, () => world.owner(group) === "b", 20 * DEADTIME);
}

Deno.test("no node serves an old address, whichever of two pushes it has missed", () => {
  const third = at("192.0.2.52");
  for (const absentFrom of [0, 1]) {
    for (const last of [NEW, third].slice(absentFrom)) {
      const world = settled();
      for (const [index, config] of (last === NEW ? [NEW] : [NEW, third]).entries()) {
        if (index === absentFrom) world.crash("b");
        world.run(2 * DEADTIME);
        push(world, config, index < absentFrom ? ["a", "b", "w"] : ["a", "w"]);
      }
      world.start("b");
      world.run(6 * DEADTIME);
      world.crash("a");
      world.run(8 * DEADTIME);
      assert.equal(world.owner(), null, `b serves its old address, not ${last.hash}`);
      restart(world, "b", last);
      world.until("b serves the new address", () => world.owner() === "b", 20 * DEADTIME);
    }
  }
});

Deno.test("a node that missed a push takes unchanged groups, but needs the new file for a changed address", () => {
  // Breaks when an outdated address is served, or a group stays down because another group changed.
  const world = settled();
  world.cut("b", ["a", "w"]);
  world.run(3 * DEADTIME);
  push(world, NEW, ["a", "w"]);
  world.heal();
  world.run(6 * DEADTIME);
  assert.deepEqual(world.view("a").groups.map(({ oldFile }) => oldFile), [["b"], []]);
  takesOver(world, "mail");
  world.run(5 * DEADTIME);
  assert.equal(world.owner(), null);
  assert.match(world.view("w").groups[0]!.why.why.text, /b has an outdated configuration file/);
  restart(world, "b", NEW);
  takesOver(world);
});

Deno.test("a node that has the pushed file can take over before its required restart", () => {
  const world = settled();
  push(world, NEW, ["a", "b", "w"], false);
  restart(world, "w", NEW);
  takesOver(world);
});

Deno.test("a node whose configuration is newer than the last push can take over", () => {
  const world = settled();
  push(world, OLD, []);
  restart(world, "b", NEW);
  takesOver(world);
});

Deno.test("a push that adds a data node succeeds before that node is online", () => {
  const world = settled();
  world.crash("b");
  world.run(12 * DEADTIME);
  push(world, makeConfig({ hash: "d", nodes: ["a", "d", "w"], groups: ["mail"] }), ["a", "w"]);
  assert.match(world.view("a").config.waitsFor ?? "", /^d to come online/);
});

Deno.test("a passive node's missing prerequisites are reported on all nodes and do not prevent a failover", () => {
  const world = settled();
  world.event("b", { type: "unready", groups: { web: "no program" } });
  world.run(DEADTIME);
  for (const node of ["a", "b", "w"]) {
    assert.deepEqual(world.view(node).groups[0]!.unready, { b: "no program" });
  }
  takesOver(world);
  assert.deepEqual(world.view("b").groups[0]!.unready, {});
});

Deno.test("a renamed node's replica is reported as outdated, not as a copied disk", () => {
  const world = settled();
  const replica = world.node("b").state!.replicas.get("data")!;
  world.crash("b");
  world.run(12 * DEADTIME);
  const renamed = makeConfig({ hash: "d", nodes: ["a", "d", "w"], groups: ["mail"] });
  push(world, renamed, ["a", "w"]);
  world.addNode("d", renamed);
  world.start("d");
  world.event("d", { type: "replica", volume: "data", report: replica });
  world.run(DEADTIME / 2);
  const { against } = world.view("a").groups[0]!.candidates[1]!;
  assert.equal(against, "has no up-to-date replica of volume data");
});

Deno.test("a group is not released to a new node until that node is a voter", () => {
  // Breaks when the owner stops the group for a node that cannot read the record, and then restarts
  // it.
  const world = settled();
  world.crash("b");
  world.run(12 * DEADTIME);
  const next = makeConfig({ hash: "d", nodes: ["a", "d", "w"], groups: ["mail"] });
  push(world, next, ["a", "w"]);
  world.addNode("d", next);
  world.start("d");
  world.run(DEADTIME / 2);
  world.event("a", { type: "command", id: 2, command: { type: "move", group: "mail", to: "d" } });
  world.watch = () => {
    if (world.view("a").config.waitsFor !== null) assert.equal(world.owner("mail"), "a");
  };
  world.run(6 * DEADTIME);
  world.event("a", { type: "command", id: 3, command: { type: "move", group: "mail", to: "d" } });
  world.until("d serves", () => world.owner("mail") === "d", 5 * DEADTIME);
});

function missedByB(config: Config): World {
  const world = settled();
  world.cut("b", ["a", "w"]);
  world.run(3 * DEADTIME);
  push(world, config, ["a", "w"], false);
  world.heal();
  world.run(6 * DEADTIME);
  return world;
}

Deno.test("a missed push does not prevent a failover once all nodes have restored the old file", () => {
  // Breaks when a group stays down because of a configuration that no node has.
  const world = missedByB(NEW);
  world.copy(OLD, ["w"]);
  world.run(DEADTIME);
  assert.deepEqual(world.view("a").groups[0]!.oldFile, ["b"]);
  world.copy(OLD, ["a"]);
  world.run(DEADTIME);
  takesOver(world);
});

Deno.test("a node that missed a harmless push can take over after it has received the next one", () => {
  // Breaks when a node that already has the pushed file is reported as outdated.
  const world = missedByB({ ...OLD, hash: "timeouts" });
  push(world, NEW, ["a", "b", "w"], false);
  world.run(DEADTIME);
  takesOver(world);
});

Deno.test("a missed push is detected on a node that was cut off before it read the first record", () => {
  // Breaks when the initial configuration is mistaken for one that is newer than the push.
  const world = new World({ config: OLD });
  world.startAll();
  const b = world.node("b").state!;
  world.until("a knows the record", () => knownCluster(world.node("a").state!) !== null, DEADTIME);
  world.cut("b", ["a", "w"]);
  world.run(20 * DEADTIME);
  assert.equal(knownCluster(b), null);
  push(world, NEW, ["a", "w"]);
  world.heal();
  world.run(6 * DEADTIME);
  assert.deepEqual(world.view("a").groups.map(({ oldFile }) => oldFile), [["b"], []]);
});

Deno.test("a missed push is detected on a node that was cut off just after it started with the previous one", () => {
  // Breaks when the age of a file rests on what its own node has read.
  const world = settled();
  const middle = at("192.0.2.52");
  push(world, middle, ["a", "b", "w"]);
  world.crash("b");
  world.cut("b", ["a", "w"]);
  world.start("b");
  world.run(3 * DEADTIME);
  push(world, NEW, ["a", "w"]);
  for (const node of ["w", "a"]) restart(world, node, NEW);
  world.heal();
  world.run(6 * DEADTIME);
  assert.deepEqual(world.view("a").groups[0]!.oldFile, ["b"]);
});

Deno.test("a node that missed a push takes over once the pushed file is on its disk", () => {
  const world = missedByB(NEW);
  world.copy(NEW, ["b"], false);
  takesOver(world);
});

Deno.test("a push that both data nodes have rolled back prevents no failover, whatever the witness runs", () => {
  const world = settled();
  push(world, NEW, ["a", "b", "w"]);
  for (const node of ["b", "a"]) restart(world, node, OLD);
  assert.notEqual(world.owner(), null);
});

Deno.test("a node that has missed a push stays outdated when it fences the other node", () => {
  // Breaks when that knowledge ends with the last heartbeat, which a fence discards.
  const world = started(at("192.0.2.50", MODES.fencing));
  stopAgent(world, "b");
  world.run(2 * DEADTIME);
  push(world, at("192.0.2.51", MODES.fencing), ["a"]);
  world.start("b");
  world.run(6 * DEADTIME);
  takesOver(world, "mail");
  world.run(5 * DEADTIME);
  assert.equal(world.owner(), null);
});

Deno.test("a node may take a group again when the only reporter of the push has rolled back too", () => {
  const world = settled();
  push(world, NEW, ["a", "b", "w"]);
  world.crash("b");
  world.run(12 * DEADTIME);
  restart(world, "a", OLD);
  assert.deepEqual(world.view("a").groups[0]!.oldFile, ["a"]);
  restart(world, "w", OLD);
  world.until("a serves", () => world.owner() === "a", 20 * DEADTIME);
});
