/** Tests maintenance mode, delayed failback, the expiry of bans, ping targets and manual moves. */
import assert from "node:assert/strict";
import type { Frame } from "../../src/protocol/messages.ts";
import type { OperatorCommand } from "../../src/protocol/operator_command.ts";
import { DEADTIME, makeConfig, type Shape } from "./configs.ts";
import { World } from "./world.ts";

const GATE = "192.0.2.254";

function settled(shape: Shape = {}, seed = 1): World {
  const world = new World({ config: makeConfig(shape), seed });
  world.startAll();
  for (const name of shape.ping ? ["a", "b", "w"] : []) reach(world, name, true);
  world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
  world.run(4 * DEADTIME);
  return world;
}

function reach(world: World, name: string, answers: boolean): void {
  world.event(name, { type: "reach", targets: { [GATE]: answers } });
}

function maintenance(world: World, on: boolean, id: number, force = false): void {
  world.event("w", { type: "command", id, command: { type: "maintenance", on, force } });
  world.until("it is recorded", () => world.node("w").commands.has(id), 2 * DEADTIME);
  assert.equal(world.node("w").commands.get(id), null);
  world.run(DEADTIME);
}

function rules(world: World, node: string): string[] {
  return world.node(node).notes.map(({ rule }) => rule);
}

function why(world: World, node: string): string {
  return world.view(node).groups[0]!.why.why.rule;
}

Deno.test("a dead owner's group fails over only after maintenance mode ends", () => {
  const world = settled();
  maintenance(world, true, 1);
  world.crash("a");
  world.run(20 * DEADTIME);
  assert.equal(world.owner(), null);
  assert.equal(world.view("b").maintenance, true);
  assert.equal(why(world, "b"), "maintenance");
  maintenance(world, false, 2, true);
  world.until("b serves", () => world.owner() === "b", 4 * DEADTIME);
});

Deno.test("in maintenance mode, a restarted sole owner without a quorum does not start its group", () => {
  // Breaks when a group starts while an administrator is working on the last remaining node.
  const world = settled();
  world.crash("b");
  world.run(12 * DEADTIME);
  maintenance(world, true, 1);
  world.crash("w");
  world.crash("a");
  world.start("a");
  world.run(5 * DEADTIME);
  assert.deepEqual(world.serving(), []);
  world.start("w");
  world.run(3 * DEADTIME);
  // The restarted agents cannot know that b was lost before maintenance mode began.
  const command = { type: "maintenance", on: false, force: true } as const;
  world.event("a", { type: "command", id: 2, command });
  world.until("a serves", () => world.owner() === "a", 4 * DEADTIME);
});

Deno.test("a group failure in maintenance mode is handled only after maintenance mode ends", () => {
  const world = settled();
  maintenance(world, true, 1);
  world.event("a", { type: "failed", group: "web", reason: "it was stopped by hand" });
  world.run(10 * DEADTIME);
  assert.equal(world.owner(), "a");
  assert.ok(rules(world, "a").includes("failed-held"));
  assert.ok(!rules(world, "a").includes("stop"));
  maintenance(world, false, 2);
  world.until("b serves", () => world.owner() === "b", 4 * DEADTIME);
});

Deno.test("maintenance mode refuses a move and defers the effect of standby", () => {
  const world = settled();
  maintenance(world, true, 1);
  world.event("a", { type: "command", id: 2, command: { type: "move", group: "web", to: "b" } });
  world.until("answered", () => world.node("a").commands.has(2), 2 * DEADTIME);
  assert.match(world.node("a").commands.get(2) ?? "", /maintenance off/);
  world.event("w", { type: "command", id: 3, command: { type: "standby", node: "a", on: true } });
  world.run(5 * DEADTIME);
  assert.equal(world.owner(), "a");
  maintenance(world, false, 4);
  world.until("b serves", () => world.owner() === "b", 4 * DEADTIME);
});

Deno.test("in maintenance mode, a group is still suspended without a lease and resumes with one", () => {
  const world = settled({ volume: false });
  maintenance(world, true, 1);
  world.cut("a", ["b", "w"]);
  world.run(3 * DEADTIME);
  assert.deepEqual(world.serving(), []);
  world.heal();
  world.until("a serves", () => world.owner() === "a", 3 * DEADTIME);
});

Deno.test("maintenance mode survives a restart of all agents, and no group starts until it ends", () => {
  const world = settled();
  maintenance(world, true, 1);
  for (const name of ["a", "b", "w"]) world.crash(name);
  for (const name of ["a", "b", "w"]) world.start(name);
  world.run(20 * DEADTIME);
  assert.equal(world.owner(), null);
  maintenance(world, false, 2);
  world.until("somebody serves", () => world.owner() !== null, 5 * DEADTIME);
});

Deno.test("a delayed failback waits for the configured time, which restarts after a link failure", () => {
  const world = settled({ failback: { after: 30_000 } });
  world.crash("a");
  world.until("b serves", () => world.owner() === "b", 2 * DEADTIME);
  world.start("a");
  world.run(20_000);
  assert.equal(world.owner(), "b");
  assert.equal(why(world, "b"), "failback-soon");
  // A short outage of one of the two links restarts the delay.
  world.cuts.add("a>b#1");
  world.run(3 * DEADTIME);
  world.heal();
  world.run(25_000);
  assert.equal(world.owner(), "b");
  const took = world.until("a serves", () => world.owner() === "a", 15_000);
  assert.ok(took > 1000, `${took} ms`);
});

Deno.test("a ban expires, doubles after a second failure, and is reset by a cleanup", () => {
  const world = settled({ failback: "now", failureTimeout: 10_000 });
  const fail = () => {
    world.event("a", { type: "failed", group: "web", reason: "it exited" });
    world.until("b serves", () => world.owner() === "b", 2 * DEADTIME);
  };
  fail();
  assert.equal(world.view("w").groups[0]?.failures["a"]?.count, 1);
  const first = world.until("a serves", () => world.owner() === "a", 20_000);
  fail();
  assert.equal(world.view("w").groups[0]?.failures["a"]?.count, 2);
  const second = world.until("a serves", () => world.owner() === "a", 40_000);
  assert.ok(first > 8_000 && first < 13_000, `${first} ms`);
  assert.ok(second > 18_000 && second < 23_000, `${second} ms`);
  fail();
  assert.ok((world.view("w").groups[0]?.failures["a"]?.againIn ?? 0) > 30_000);
  world.event("b", { type: "command", id: 1, command: { type: "cleanup", group: "web" } });
  world.until("a serves", () => world.owner() === "a", 3 * DEADTIME);
  fail();
  assert.equal(world.view("w").groups[0]?.failures["a"]?.count, 1);
});

Deno.test("a restored prerequisite lifts a ban, with a growing delay if it fails repeatedly", () => {
  const world = settled({ failback: "now", failureTimeout: 600_000 });
  const fail = () => {
    world.event("a", { type: "failed", group: "web", reason: "no interface br0" });
    world.until("b serves", () => world.owner() === "b", 2 * DEADTIME);
    world.run(3 * DEADTIME);
    assert.equal(world.owner(), "b");
    world.event("a", { type: "prerequisiteRestored", group: "web" });
    return world.until("a serves", () => world.owner() === "a", 30 * DEADTIME);
  };
  const waits = [fail(), fail(), fail()];
  assert.ok(waits[1]! - waits[0]! > DEADTIME && waits[2]! - waits[1]! > 3 * DEADTIME, `${waits}`);
});

Deno.test("a restored prerequisite does not lift a ban that requires cleanup", () => {
  const world = settled();
  world.event("a", { type: "failed", group: "web", reason: "no interface br0" });
  world.until("b serves", () => world.owner() === "b", 2 * DEADTIME);
  world.event("a", { type: "prerequisiteRestored", group: "web" });
  world.run(3 * DEADTIME);
  assert.equal(world.view("w").groups[0]?.failures["a"]?.count, 1);
});

Deno.test("a failure recorded before a reboot still bans the node, and a later cleanup lifts the ban", () => {
  // Breaks when a service that no node can run makes the nodes reset themselves in turn forever.
  const world = settled({ failureTimeout: 10_000 });
  const cleanup = { type: "cleanup", group: "web" } as const;
  world.event("a", { type: "command", id: 1, command: cleanup });
  world.run(DEADTIME);
  world.crash("b");
  world.start("b");
  const past = { group: "web", reason: "it withstood its stop", failures: 2, cleanups: 1 };
  world.event("b", { type: "failedBefore", ...past });
  world.run(3 * DEADTIME);
  world.crash("a");
  world.run(12_000);
  assert.equal(world.owner(), null);
  world.event("b", { type: "command", id: 2, command: cleanup });
  world.until("b serves", () => world.owner() === "b", 3 * DEADTIME);
});

Deno.test("the failure count is reset after a long time without failures", () => {
  const world = settled({ failback: "now", failureTimeout: 10_000 });
  for (let round = 0; round < 3; round++) {
    world.event("a", { type: "failed", group: "web", reason: "it exited" });
    world.until("b serves", () => world.owner() === "b", 2 * DEADTIME);
    assert.equal(world.view("w").groups[0]?.failures["a"]?.count, 1);
    world.until("a serves", () => world.owner() === "a", 20_000);
    world.run(30_000);
  }
});

Deno.test("if a group has failed on all nodes, every node shows it as failed and status suggests a cleanup", () => {
  const world = settled();
  for (const name of ["a", "b"]) {
    world.until(`${name} serves`, () => world.owner() === name, 3 * DEADTIME);
    world.event(name, { type: "failed", group: "web", reason: `no licence on ${name}` });
  }
  world.run(3 * DEADTIME);
  for (const name of ["a", "b", "w"]) assert.equal(world.view(name).groups[0]?.state, "failed");
  const { text } = world.view("w").groups[0]!.why.why;
  assert.match(text, /a is banned .* \(no licence on a\); b is banned .*bascule cleanup web/);
  world.event("w", { type: "command", id: 1, command: { type: "cleanup", group: "web" } });
  world.until("it runs", () => world.owner() !== null, 3 * DEADTIME);
});

Deno.test("a group moves to a node that reaches more ping targets after ping_settle, and stays there", () => {
  const world = settled({ ping: [GATE] });
  reach(world, "a", false);
  world.run(3_000);
  assert.equal(world.owner(), "a");
  assert.equal(why(world, "a"), "connectivity-soon");
  const took = world.until("b serves", () => world.owner() === "b", 10_000);
  assert.ok(took >= 1_500, `${took} ms`);
  reach(world, "a", true);
  world.run(60_000);
  assert.equal(world.owner(), "b", "equal again: nothing moves back");
});

Deno.test("a group stays if a ping target fails on all nodes, flaps, or has no result yet", () => {
  const world = settled({ ping: [GATE] });
  for (const name of ["a", "b", "w"]) reach(world, name, false);
  world.run(30_000);
  assert.equal(world.owner(), "a");
  for (let i = 0; i < 20; i++) {
    reach(world, "b", true);
    world.run(4_000);
    reach(world, "b", false);
    world.run(1_000);
  }
  assert.equal(world.owner(), "a");
  world.event("b", { type: "reach", targets: {} });
  world.run(30_000);
  assert.equal(world.owner(), "a");
});

Deno.test("a manually moved group leaves a node that loses its ping target, and cannot be moved back", () => {
  const world = settled({ ping: [GATE], failback: "now" });
  world.event("w", { type: "command", id: 1, command: { type: "move", group: "web", to: "b" } });
  world.until("b serves", () => world.owner() === "b", DEADTIME);
  reach(world, "b", false);
  world.until("a serves", () => world.owner() === "a", 10_000);
  world.run(20_000);
  assert.equal(world.owner(), "a");
  world.event("w", { type: "command", id: 2, command: { type: "move", group: "web", to: "b" } });
  world.until("answered", () => world.node("w").commands.has(2), 2 * DEADTIME);
  assert.match(world.node("w").commands.get(2) ?? "", /reaches 0 ping targets.*Fix the network/);
});

Deno.test("unmove lets a moved group fail back, and changes nothing if it is repeated", () => {
  // Breaks when a failover drill leaves its move target in the record.
  const world = settled({ failback: "now" });
  const ask = (id: number, command: OperatorCommand) => {
    world.event("w", { type: "command", id, command });
    world.until("answered", () => world.node("w").commands.has(id), 4 * DEADTIME);
    assert.equal(world.node("w").commands.get(id), null);
  };
  ask(1, { type: "move", group: "web", to: "b" });
  world.run(10_000);
  assert.equal(world.owner(), "b");
  assert.equal(world.view("w").groups[0]?.movedTo, "b");
  ask(2, { type: "unmove", group: "web" });
  assert.equal(world.view("w").groups[0]?.movedTo, null);
  world.until("a serves", () => world.owner() === "a", 10_000);
  const before = world.newest("group:web");
  ask(3, { type: "unmove", group: "web" });
  assert.equal(world.newest("group:web"), before, "there is nothing to write");
});

Deno.test("a group fails over to the node that reaches more ping targets", () => {
  const world = settled({
    nodes: ["a", "b", "c", "w"],
    volume: false,
    ping: [GATE],
  });
  for (const [name, answers] of [["a", true], ["b", false], ["c", true]] as const) {
    reach(world, name, answers);
  }
  world.run(DEADTIME);
  world.crash("a");
  world.until("c serves", () => world.owner() === "c", 3 * DEADTIME);
});

Deno.test("a move collects the promises for the release while the group is still stopping", () => {
  const sent: string[] = [];
  const wire = (frame: Frame, from: string) => {
    const { body } = frame;
    if (from === "a" && "register" in body && body.register === "group:web") sent.push(body.type);
    return frame;
  };
  const world = new World({ config: makeConfig(), wire });
  world.startAll();
  world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
  world.run(4 * DEADTIME);
  world.event("a", { type: "command", id: 1, command: { type: "move", group: "web", to: "b" } });
  world.until("a stops", () => rules(world, "a").includes("stop"), DEADTIME);
  world.until("all have answered", () => sent.at(-1) === "PREPARE", 1);
  sent.length = 0;
  world.until("a has released", () => rules(world, "a").includes("released"), DEADTIME);
  assert.ok(sent.includes("ACCEPT"));
  assert.ok(!sent.includes("PREPARE"), "an extra PREPARE lengthens the downtime");
});

Deno.test("the later of two conflicting moves wins", () => {
  // Breaks when the two commands overwrite each other until both time out.
  const world = settled();
  const move = (id: number, to: string) =>
    world.event("w", { type: "command", id, command: { type: "move", group: "web", to } });
  const before = world.newest("group:web");
  move(1, "b");
  move(2, "a");
  world.until("both are answered", () => world.node("w").commands.size === 2, 4 * DEADTIME);
  assert.match(world.node("w").commands.get(1) ?? "", /has since moved group web to a$/);
  assert.equal(world.node("w").commands.get(2), null);
  assert.ok(world.newest("group:web") - before < 6);
});

Deno.test("a group whose owner is unreachable is shown as unknown and not as stopped", () => {
  // Breaks when an administrator sees "stopped" and forces a promotion while the owner is still
  // serving.
  const world = settled();
  world.cut("b", ["a", "w"]);
  world.run(3 * DEADTIME);
  assert.equal(world.owner(), "a");
  assert.equal(world.view("b").groups[0]?.state, "unknown");
  world.heal();
  world.until("b knows", () => world.view("b").groups[0]?.state === "running", 3 * DEADTIME);
});

Deno.test("with slow votes, a group that has just failed over waits before it fails back", () => {
  const world = settled({ failback: "now" });
  world.node("w").voteDisk.latency = [DEADTIME / 2, DEADTIME / 2];
  world.crash("a");
  world.until("b serves", () => world.owner() === "b", 8 * DEADTIME);
  world.start("a");
  const took = world.until("it leaves b", () => world.owner() !== "b", 10 * DEADTIME);
  assert.ok(took > 4 * DEADTIME, `after ${took} ms`);
  world.until("a serves", () => world.owner() === "a", 4 * DEADTIME);
});

Deno.test("with slow votes, a group that has just failed over waits before ping results move it", () => {
  const world = settled({ ping: [GATE] });
  world.node("w").voteDisk.latency = [DEADTIME / 2, DEADTIME / 2];
  world.crash("a");
  world.until("b serves", () => world.owner() === "b", 8 * DEADTIME);
  world.start("a");
  reach(world, "a", true);
  reach(world, "b", false);
  const took = world.until("it leaves b", () => world.owner() !== "b", 10 * DEADTIME);
  assert.ok(took > 5.5 * DEADTIME, `after ${took} ms`);
  world.until("a serves", () => world.owner() === "a", 4 * DEADTIME);
});
