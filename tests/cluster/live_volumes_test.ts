/** Pushes that change the volumes of running groups, also with a failure at each of their steps. */
import assert from "node:assert/strict";
import { QUORUM_MODES } from "../../src/config/types.ts";
import { FULL } from "../size.ts";
import { DEADTIME } from "./configs.ts";
import { LiveCluster } from "./live_volumes.ts";
import { execute, logged, stopAgent } from "./operator.ts";

const [ONE, TWO] = ["web=data,db,app", "web=data,db,logs,app"];

const CHANGES = {
  "gains a volume": [ONE, TWO],
  "loses a volume": [TWO, ONE],
  "exchanges its only volume": ["web=data,app", "web=logs,app"],
  "is renamed": [ONE, "www=data,db,app"],
  "passes a volume to another group": ["web=data,logs,db;two=app", "web=data,db;two=logs,app"],
} as const;

for (const mode of QUORUM_MODES) {
  Deno.test(`${mode}: a volume is added to a group, moved, removed and added again within one epoch`, () => {
    const cluster = new LiveCluster(mode, ONE);
    const { world } = cluster;
    const services = () => world.node("a").agent!.groups.get("web")!.services;
    const [db] = services();
    for (const layout of [`${ONE},logs`, TWO, ONE, TWO]) {
      assert.equal(cluster.push(layout), null);
      cluster.assertServes(layout);
    }
    assert.equal(logged(world, "start"), 1);
    assert.equal(services()[0], db);
    world.crash("a");
    cluster.assertServes(TWO);
  });

  Deno.test(`${mode}: adding a volume waits for a node that returns with the old configuration`, () => {
    const cluster = new LiveCluster(mode, ONE);
    const { world } = cluster;
    stopAgent(world, "b");
    world.run(2 * DEADTIME);
    assert.match(cluster.push(TWO)!, /waiting for volume logs.*b, which is unreachable/);
    world.start("b");
    world.run(3 * DEADTIME);
    cluster.assertServes(ONE);
    cluster.copy(TWO);
    cluster.assertServes(TWO);
    assert.equal(logged(world, "start"), 1);
  });

  Deno.test(`${mode}: a replica that missed the removal of its volume does not become the resync source`, () => {
    const cluster = new LiveCluster(mode, TWO);
    const { world } = cluster;
    stopAgent(world, "b");
    world.run(2 * DEADTIME);
    assert.equal(cluster.push(ONE), null);
    world.start("b");
    world.run(3 * DEADTIME);
    assert.notEqual(execute(world, "a", { type: "move", group: "web", to: "b" }), null);
    cluster.copy(ONE);
    world.run(DEADTIME);
    assert.equal(execute(world, "a", { type: "move", group: "web", to: "b" }), null);
    assert.match(cluster.push(TWO)!, /Its data are on a.*bascule move web a/);
    assert.equal(execute(world, "a", { type: "move", group: "web", to: "a" }), null);
    cluster.assertServes(TWO);
  });

  for (const [what, [from, to]] of Object.entries(CHANGES)) {
    Deno.test(`${mode}: no write is lost if a push is interrupted while a group ${what}`, () => {
      const begin = () => {
        const cluster = new LiveCluster(mode, from);
        cluster.beginPush(to);
        return cluster;
      };
      const faults = [
        "a",
        "b",
        "a returns with the old file",
        "b returns with the old file",
        "undo",
      ];
      const cases = begin().steps().flatMap((time) => faults.map((fault) => ({ time, fault })));
      for (const { time, fault } of cases.filter((_, index) => FULL || index % 23 === 11)) {
        const cluster = begin();
        cluster.world.run(time);
        interrupt(cluster, fault, from, to, `after "${fault}" at ${time.toFixed(1)} ms`);
      }
    });
  }
}

function interrupt(cluster: LiveCluster, fault: string, from: string, to: string, when: string) {
  const [{ world }, node] = [cluster, fault[0]!];
  if (fault !== "undo") {
    world.crash(node);
    world.node(node).rebooted();
    world.run(5 * DEADTIME);
    // A new volume has one good replica at first, so only the loss of that node may stop the group.
    if (to === ONE || from === ONE && to === TWO && node === "b") {
      assert.notEqual(world.owner(), null, `down ${when}\n${world.recentEvents()}`);
    }
    if (fault !== node) cluster.copy(from, [node]);
    world.start(node);
    world.run(3 * DEADTIME);
  }
  const last = fault === "undo" ? from : to;
  // The interrupted push may still overtake this one, and a replica may have fallen behind.
  for (let attempt = 0; attempt < 2; attempt++) {
    const [, group, holder] = cluster.push(last)?.match(/bascule move (\w+) (\w)/) ?? [];
    if (group) execute(world, "a", { type: "move", group, to: holder! });
  }
  cluster.assertServes(last, when);
}

Deno.test("a removed group stops when maintenance ends, and can be added again", () => {
  const both = `${ONE};two=logs,job`;
  const cluster = new LiveCluster("majority", both);
  const { world } = cluster;
  assert.equal(execute(world, "a", { type: "maintenance", on: true }), null);
  assert.match(cluster.push(ONE)!, /the end of maintenance mode/);
  cluster.assertServes(both);
  assert.equal(execute(world, "a", { type: "maintenance", on: false }), null);
  world.run(DEADTIME);
  assert.equal(logged(world, "released"), 1);
  assert.equal(cluster.push(both), null);
  cluster.assertServes(both);
  assert.equal(logged(world, "start"), 3);
});

Deno.test("a stopped group stays stopped when a volume is added to it", () => {
  const cluster = new LiveCluster("majority", ONE);
  assert.equal(execute(cluster.world, "a", { type: "stop", group: "web" }), null);
  assert.equal(cluster.push(TWO), null);
  assert.ok(!cluster.serves(TWO, 2));
  assert.equal(execute(cluster.world, "a", { type: "start", group: "web" }), null);
  cluster.assertServes(TWO);
});

Deno.test("the suggested remedy restarts a group whose node failed before an added volume was in sync", () => {
  // Breaks when the advice is to promote the empty replica, which would discard the volume's data.
  const begin = () => {
    const cluster = new LiveCluster("majority", ONE);
    cluster.beginPush(TWO);
    return cluster;
  };
  const stranded = begin().steps().filter((_, at) => FULL || at % 3 === 0).filter((time) => {
    const cluster = begin();
    cluster.world.run(time);
    cluster.world.crash("a");
    cluster.world.run(4 * DEADTIME);
    if (cluster.world.owner() !== null) return false;
    const { groups, replicas } = cluster.world.node("b").agent!.state;
    const { why: { text }, promotion } = groups.get("web")!.placement.decision;
    // Between the end of the resync and the join, the replica has data, so a promotion is possible.
    const { blank, disk } = replicas.get("logs")!;
    if (blank !== "no" || disk === "Inconsistent") {
      assert.equal(promotion, undefined);
      assert.match(text, /can run without volume logs, remove/);
    }
    assert.equal(cluster.push(ONE), null);
    cluster.assertServes(ONE);
    return true;
  });
  assert.notEqual(stranded.length, 0);
});

Deno.test("a stopped group cannot be renamed, but it can be removed", () => {
  // Breaks when a rename starts services on a volume that an administrator is repairing.
  const cluster = new LiveCluster("majority", ONE);
  assert.equal(execute(cluster.world, "a", { type: "stop", group: "web" }), null);
  assert.match(cluster.push("www=data,db,app")!, /web is stopped.*start in the new group www/);
  assert.equal(cluster.push("two=job"), null);
});

Deno.test("a group that loses a volume does not wait for the slow stop of another group", () => {
  const [from, to] = ["web=data,db;two=logs,job", "web=db;two=job"];
  for (const outcome of ["finish", "undo", "crash"]) {
    const cluster = new LiveCluster("majority", from);
    const { world } = cluster;
    assert.equal(execute(world, "a", { type: "move", group: "two", to: "b" }), null);
    const slow = world.node("b").agent!.groups.get("two")!;
    const trim = slow.trim.bind(slow);
    slow.trim = (...args) => {
      slow.trim = trim;
      world.node("b").world.schedule.after(2 * DEADTIME, () => trim(...args));
    };
    cluster.beginPush(to);
    world.run(DEADTIME);
    assert.ok(cluster.serves("web=db", 0.5));
    if (outcome === "crash") world.crash("a");
    if (outcome === "undo") cluster.beginPush(from);
    cluster.assertServes(outcome === "undo" ? "web=data,db" : to, outcome);
  }
});
