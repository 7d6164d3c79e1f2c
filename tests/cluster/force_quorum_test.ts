/** `bascule quorum force`: a new era in which no replica is promoted. */
import assert from "node:assert/strict";
import type { OperatorCommand } from "../../src/protocol/operator_command.ts";
import { SUPPORTED_PROTOCOLS } from "../../src/protocol/versions.ts";
import { DEADTIME, makeConfig, type Shape } from "./configs.ts";
import { reason, runsAndStays, started, submit } from "./operator.ts";
import { makeOwnerSole, members, settled } from "./promoted_world.ts";
import { World } from "./world.ts";

const FORCE = { type: "forceQuorum" } as const;

function ask(world: World, node: string, command: OperatorCommand): string | null {
  const { commands } = world.node(node);
  const id = commands.size + 100;
  world.event(node, { type: "command", id, command });
  world.until(`${command.type} is answered`, () => commands.has(id), 30 * DEADTIME);
  return commands.get(id)!;
}

function withoutVolume(shape: Shape = {}): World {
  const world = new World({ config: makeConfig({ ...shape, volume: false }) });
  for (const node of world.nodes.values()) node.speaks = SUPPORTED_PROTOCOLS;
  world.startAll();
  world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
  world.run(DEADTIME);
  world.allowDataLoss();
  return world;
}

function lose(world: World, ...nodes: string[]): void {
  for (const node of nodes) world.crash(node);
  world.run(2 * DEADTIME);
}

function votes(world: World, node: string): number {
  return world.view(node).quorum.votes;
}

Deno.test("a quorum that is forced on any node serves no stale replica, whichever disk is replaced", () => {
  for (const forcer of ["a", "b", "w"]) {
    for (const replaced of ["", "a", "b"].filter((node) => node !== forcer)) {
      const world = settled();
      makeOwnerSole(world);
      world.watch = () => assert.notEqual(world.owner(), "b", `${forcer}, new disk: ${replaced}`);
      lose(world, "a", "w");
      world.start(forcer);
      assert.equal(ask(world, forcer, FORCE), null);
      for (const node of replaced) world.node(node).newDisk();
      for (const node of ["a", "b", "w"].filter((node) => node !== forcer)) world.start(node);
      world.run(15 * DEADTIME);
      assert.equal(votes(world, forcer), 3);
    }
  }
});

for (const [left, lost] of [["a", "b"], ["b", "a"]] as const) {
  Deno.test(`a forced quorum on ${left} starts a group without volumes, and the others rejoin`, () => {
    const world = withoutVolume();
    lose(world, lost, "w");
    assert.match(ask(world, left, { type: "move", group: "web" })!, /"bascule quorum force" on/);
    assert.match(ask(world, left, { type: "confirmOff", node: lost })!, /"bascule quorum force"/);
    assert.equal(ask(world, left, FORCE), null);
    world.until("it serves", () => world.owner() === left, DEADTIME);
    for (const node of [lost, "w"]) world.start(node);
    world.until("all vote", () => votes(world, left) === 3, 8 * DEADTIME);
    world.run(2 * DEADTIME);
    assert.equal(world.owner(), left);
    world.crash(left);
    world.until("the group fails over", () => world.owner() === lost, 8 * DEADTIME);
  });
}

Deno.test("a forced quorum just after a restart does not wait for initdead", () => {
  const world = withoutVolume();
  lose(world, "a", "b", "w");
  world.start("b");
  assert.equal(ask(world, "b", FORCE), null);
  world.until("b serves", () => world.owner() === "b", DEADTIME);
});

Deno.test("a quorum that is forced on a witness lets the remaining server run the group", () => {
  const world = withoutVolume({ nodes: ["a", "b", "c", "v", "w"], witnesses: ["v", "w"] });
  lose(world, "a", "c", "v");
  assert.equal(ask(world, "w", FORCE), null);
  world.until("b serves", () => world.owner() === "b", 12 * DEADTIME);
});

Deno.test("forcing the quorum is refused while a quorum exists, and accepted just after its loss", () => {
  const world = withoutVolume();
  assert.match(ask(world, "b", FORCE)!, /^b has a quorum, so nothing was changed/);
  assert.equal(world.view("b").records.cluster!.era, undefined);
  for (const node of ["a", "w"]) world.crash(node);
  assert.equal(ask(world, "b", FORCE), null);
});

Deno.test("a forced quorum keeps a stopped group stopped", () => {
  const world = withoutVolume();
  assert.equal(ask(world, "a", { type: "stop", group: "web" }), null);
  lose(world, "a", "w");
  assert.equal(ask(world, "b", FORCE), null);
  world.run(12 * DEADTIME);
  assert.deepEqual(world.serving(), []);
  assert.equal(ask(world, "b", { type: "start", group: "web" }), null);
  assert.equal(world.owner(), "b");
});

Deno.test("a partitioned majority stops serving when it learns of a forced quorum", () => {
  const world = withoutVolume();
  world.allowsSplitBrain = true;
  world.cut("b", ["a", "w"]);
  world.run(2 * DEADTIME);
  assert.equal(ask(world, "b", FORCE), null);
  world.run(DEADTIME);
  assert.deepEqual(world.serving(), ["a", "b"]);
  world.heal();
  world.until("only b serves", () => world.serving().join() === "b", 2 * DEADTIME);
  world.until("all vote", () => votes(world, "b") === 3, 8 * DEADTIME);
});

Deno.test("a forced quorum never serves a replica that may have missed writes", () => {
  // Breaks when the rule for a first record prefers the stale replica to a new, blank one.
  const world = settled({ groups: ["app"] });
  makeOwnerSole(world);
  lose(world, "a", "w");
  world.start("b");
  assert.equal(ask(world, "b", FORCE), null);
  world.node("a").newDisk();
  for (const node of ["a", "w"]) world.start(node);
  world.run(15 * DEADTIME);
  assert.deepEqual([world.serving(), world.owner("app"), votes(world, "b")], [[], "b", 3]);
  assert.match(world.view("b").groups[0]!.why.why.text, /no replica is known to have every write/);
  assert.equal(ask(world, "b", { type: "promote", group: "web" }), null);
  assert.equal(world.owner(), "b");
});

Deno.test("a group still awaits its promotion after another group was promoted", () => {
  const world = settled({ groups: ["app"] });
  lose(world, "a", "w");
  assert.equal(ask(world, "b", FORCE), null);
  world.start("w");
  world.until("w votes", () => votes(world, "b") === 2, 5 * DEADTIME);
  lose(world, "w");
  assert.equal(ask(world, "b", { type: "promote", group: "app" }), null);
  world.start("a");
  world.run(15 * DEADTIME);
  assert.deepEqual(world.serving(), []);
  assert.equal(ask(world, "a", { type: "promote", group: "web" }), null);
  assert.equal(world.owner(), "a");
});

Deno.test("a forced quorum does not interrupt the only up-to-date replica", () => {
  const world = settled();
  makeOwnerSole(world);
  lose(world, "w");
  world.watch = () => assert.equal(world.owner(), "a");
  assert.equal(ask(world, "a", FORCE), null);
  world.run(2 * DEADTIME);
  world.watch = null;
  for (const node of ["b", "w"]) world.start(node);
  const members = () => world.view("a").records.groups["web"]?.volumes["data"]?.upToDate.length;
  world.until("b is in sync", () => members() === 2 && votes(world, "a") === 3, 20 * DEADTIME);
  assert.equal(world.view("a").groups[0]!.epoch, 1);
});

Deno.test("the quorum can be forced again after an era of two voters has lost one", () => {
  const world = withoutVolume();
  lose(world, "a", "w");
  assert.equal(ask(world, "b", FORCE), null);
  world.start("w");
  world.until("w votes", () => votes(world, "b") === 2, 5 * DEADTIME);
  lose(world, "w");
  assert.match(world.view("b").quorum.problem!, /the vote of w\..*"bascule quorum force" on b/);
  assert.equal(ask(world, "b", FORCE), null);
  world.until("b serves", () => world.owner() === "b", 2 * DEADTIME);
});

Deno.test("a promotion and a forced quorum that are both pending begin a single era", () => {
  // Breaks when the second era takes the promotion back.
  const world = settled();
  lose(world, "a", "b", "w");
  world.start("b");
  world.run(DEADTIME);
  world.event("b", { type: "command", id: 1, command: { type: "promote", group: "web" } });
  assert.match(ask(world, "b", FORCE)!, /has a quorum/);
  world.until("b serves", () => world.owner() === "b", 2 * DEADTIME);
  assert.equal(world.node("b").notes.filter(({ rule }) => rule === "era").length, 1);
});

Deno.test("a forced quorum does not serve a sole replica that a promotion has superseded", () => {
  const world = settled();
  for (const cut of ["a>b#0", "b>a#0"]) world.cuts.add(cut);
  world.until("a is the only member", () => members(world, "a") === 1, 14 * DEADTIME);
  world.run(DEADTIME);
  world.cut("a", ["b", "w"]);
  world.run(3 * DEADTIME);
  assert.equal(ask(world, "b", { type: "promote", group: "web" }), null);
  // a learns of the later epoch, but its own heartbeats reach no voter.
  world.cuts.delete("b>a");
  world.until("a freezes", () => !world.serving().includes("a"), 5 * DEADTIME);
  lose(world, "b", "w");
  assert.equal(ask(world, "a", FORCE), null);
  world.run(5 * DEADTIME);
  assert.deepEqual(world.serving(), []);
  assert.equal(ask(world, "a", { type: "promote", group: "web" }), null);
  assert.equal(world.owner(), "a");
});

Deno.test("a peer that ran alone and was confirmed off does not run a second copy when it returns", () => {
  const world = withoutVolume({ nodes: ["a", "b"], witnesses: [], quorum: "fencing" });
  lose(world, "a");
  world.until("b serves", () => world.owner() === "b", 20 * DEADTIME);
  lose(world, "b");
  world.start("a");
  world.run(3 * DEADTIME);
  assert.equal(ask(world, "a", { type: "confirmOff", node: "b" }), null);
  world.until("a serves", () => world.owner() === "a", 20 * DEADTIME);
  world.watch = () => assert.ok(!world.serving().includes("b"));
  world.start("b");
  world.until("b votes", () => votes(world, "a") === 2, 20 * DEADTIME);
  world.run(10 * DEADTIME);
  assert.equal(world.owner(), "a");
  world.watch = null;
  world.crash("a");
  world.until("b takes over", () => world.owner() === "b", 20 * DEADTIME);
});

Deno.test("a node that loses its quorum while it takes a group reports the lost quorum as the reason", () => {
  const world = withoutVolume();
  world.crash("a");
  world.run(DEADTIME / 2);
  // The witness promises, and fails before it has accepted.
  world.delay = [20, 20];
  const register = world.node("b").state!.registers.get("group:web")!;
  world.until("b proposes", () => register.attempt?.phase === "accept", 2 * DEADTIME);
  lose(world, "w");
  assert.match(reason(world, "b"), /^No quorum/);
});

Deno.test("a cleanup lifts bans and searches for stray services although a new era has reset its counter", () => {
  const world = started(makeConfig({ groups: ["app"] }));
  const cleanup = { type: "cleanup", group: "app" } as const;
  assert.equal(ask(world, "b", cleanup), null);
  assert.equal(ask(world, "b", { type: "move", group: "app" }), null);
  world.event("b", { type: "failed", group: "app", reason: "it exited" });
  world.run(DEADTIME);
  world.allowDataLoss();
  lose(world, "a", "w");
  assert.equal(ask(world, "b", { type: "promote", group: "web" }), null);
  for (const node of ["a", "w"]) world.start(node);
  world.until("all vote", () => votes(world, "b") === 3, 8 * DEADTIME);
  assert.ok(runsAndStays(world, ["app"], 5 * DEADTIME));
  submit(world, "b", cleanup);
  const group = world.node("b").state!.groups.get("app")!;
  let hasSearched = false;
  world.watch = () => void (hasSearched ||= group.search !== null);
  world.until("b searches", () => hasSearched, DEADTIME);
  assert.equal(group.failures.ban, null);
});

for (const [stopped, promoted] of [["app", "web"], ["web", "web"], ["web", "app"]] as const) {
  Deno.test(`the stopped group ${stopped} stays stopped when ${promoted} is promoted without a quorum`, () => {
    const world = started(makeConfig({ groups: ["app"] }));
    assert.equal(ask(world, "b", { type: "stop", group: stopped }), null);
    world.run(DEADTIME);
    world.allowDataLoss();
    lose(world, "a", "b", "w");
    world.start("b");
    world.run(DEADTIME);
    world.watch = () => assert.equal(world.owner(stopped), null);
    assert.equal(ask(world, "b", { type: "promote", group: promoted }), null);
    for (const node of ["a", "w"]) world.start(node);
    world.run(12 * DEADTIME);
    world.watch = null;
    assert.equal(ask(world, "b", { type: "start", group: stopped }), null);
    assert.ok(runsAndStays(world, ["web", "app"], DEADTIME));
  });
}
