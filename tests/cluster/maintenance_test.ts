/** The end of maintenance, and the search for stray copies at that moment and at a cleanup. */
import assert from "node:assert/strict";
import type { ClusterEvent } from "../../src/protocol/events.ts";
import type { OperatorCommand } from "../../src/protocol/operator_command.ts";
import { DEADTIME, KEEPALIVE, makeConfig, type Shape } from "./configs.ts";
import type { Wire } from "./devices.ts";
import { execute, started, stopAgent, submit } from "./operator.ts";
import { World } from "./world.ts";

const ON = { type: "maintenance", on: true } as const;
const OFF = { type: "maintenance", on: false } as const;
const CLEANUP = { type: "cleanup", group: "web" } as const;

function settled(shape: Shape = {}, wire: Wire = (frame) => frame): World {
  const world = new World({ config: makeConfig(shape), wire });
  world.startAll();
  world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
  world.run(4 * DEADTIME);
  return world;
}

/** Returns the error of a command, or null. */
function ask(world: World, node: string, command: OperatorCommand): string | null {
  const { commands } = world.node(node);
  const id = commands.size + 1;
  world.event(node, { type: "command", id, command });
  world.until("the command is answered", () => commands.has(id), 10 * DEADTIME);
  return commands.get(id) ?? null;
}

function inMaintenance(world = settled()): World {
  assert.equal(ask(world, "a", ON), null);
  world.run(DEADTIME);
  return world;
}

/** The group is released in maintenance, so a starts it when maintenance ends. */
function downInMaintenance(world = settled()): World {
  inMaintenance(world).event("a", { type: "shutdown" });
  world.until("a has stopped", () => world.node("a").shutdownDone, 10 * DEADTIME);
  world.start("a");
  world.run(5 * DEADTIME);
  assert.deepEqual(world.serving(), []);
  return world;
}

/** The searches of a node do not end until `finish` is called. */
function slowSearch(world: World, node: string): { answers: ClusterEvent[]; finish(): void } {
  const agent = world.node(node).agent!;
  const dispatch = agent.dispatch.bind(agent);
  const answers: ClusterEvent[] = [];
  agent.dispatch = (event) =>
    event.type === "searched" ? void answers.push(event) : dispatch(event);
  return { answers, finish: () => world.node(node).onMain(() => answers.forEach(dispatch)) };
}

function staysDown(world: World, milliseconds: number): void {
  world.watch = () => assert.deepEqual(world.serving(), []);
  world.run(milliseconds);
  world.watch = null;
}

const hasNoted = (world: World, node: string, rule: string) =>
  world.node(node).notes.some((note) => note.rule === rule);

for (const [when, pause] of [["long ago", 5 * DEADTIME], ["a moment ago", 5]] as const) {
  Deno.test(`maintenance off needs force if the owner's agent died ${when}`, () => {
    // Breaks when b starts a second copy beside the one that has outlived a's agent.
    const world = inMaintenance(settled({ groups: ["mail"] }));
    world.crash("a");
    world.run(pause);
    for (const node of ["b", "w"]) {
      const error = ask(world, node, OFF) ?? "";
      assert.match(error, /a is unreachable and may still be running web, mail\..*off --force/);
    }
    world.run(3 * DEADTIME);
    assert.ok(world.view("b").maintenance);
    assert.equal(ask(world, "b", { ...OFF, force: true }), null);
    world.until("b serves", () => world.owner() === "b", 2 * DEADTIME);
  });
}

Deno.test("an agent that has just started refuses maintenance off for an unreachable owner", () => {
  const world = inMaintenance();
  world.crash("a");
  world.crash("b");
  world.start("b");
  assert.match(ask(world, "b", OFF) ?? "", /a is unreachable/);
});

Deno.test("maintenance off succeeds when the owner's agent is back", () => {
  const world = inMaintenance();
  world.crash("a");
  assert.notEqual(ask(world, "b", OFF), null);
  world.start("a");
  world.run(2 * DEADTIME);
  assert.equal(ask(world, "b", OFF), null);
  world.until("the group runs", () => world.owner() !== null, 5 * DEADTIME);
});

Deno.test("maintenance off needs force if a passive node was lost before it searched for stray services", () => {
  // Breaks when a starts the service while a copy that an administrator has started runs on b.
  for (const pause of [5, 5 * DEADTIME]) {
    const world = inMaintenance();
    world.crash("b");
    world.run(pause);
    assert.match(ask(world, "a", OFF) ?? "", /b is unreachable and may still be running web/);
    assert.equal(ask(world, "a", { ...OFF, force: true }), null);
  }
});

Deno.test("maintenance off needs force if an agent has exited and left a stray copy", () => {
  const world = inMaintenance();
  const agent = world.node("b").agent!;
  const dispatch = agent.dispatch.bind(agent);
  agent.dispatch = (it) => dispatch(it.type === "leasesEnforced" ? { ...it, hasStrays: true } : it);
  stopAgent(world, "b");
  assert.match(ask(world, "a", OFF) ?? "", /b is unreachable and may still be running web/);
});

Deno.test("maintenance off ignores a witness, and a node that was lost before maintenance", () => {
  const [withoutWitness, withoutB] = [inMaintenance(), settled()];
  withoutWitness.crash("w");
  withoutB.crash("b");
  assert.equal(ask(withoutWitness, "a", OFF), null);
  assert.equal(ask(inMaintenance(withoutB), "a", OFF), null);
});

Deno.test("an agent that is stopped at any step of maintenance off searches for stray services before it exits", () => {
  for (let time = 0; time < 3 * KEEPALIVE; time += 15) {
    const world = inMaintenance(started(makeConfig({ volume: false })));
    const [state, search] = [world.node("b").state!, slowSearch(world, "b")];
    let hasSearched = false;
    world.watch = () =>
      hasSearched ||= state.enforcement?.isFinal === true && state.enforcement.isDone;
    submit(world, "a", OFF);
    world.run(time);
    world.event("b", { type: "shutdown" });
    world.run(DEADTIME);
    assert.ok(hasSearched || world.node("b").agent && search.answers.length > 0, `at ${time} ms`);
  }
});

Deno.test("a passive node that has shut down delays neither maintenance off nor the start", () => {
  const world = downInMaintenance(settled({ volume: false }));
  stopAgent(world, "b");
  world.run(2 * DEADTIME);
  assert.equal(ask(world, "w", OFF), null);
  world.until("a serves", () => world.owner() === "a", DEADTIME);
});

Deno.test("in a fencing pair, maintenance off needs no force when the owner is confirmed off", () => {
  const world = inMaintenance(settled({ nodes: ["a", "b"], witnesses: [], quorum: "fencing" }));
  world.crash("a");
  world.run(2 * DEADTIME);
  assert.equal(ask(world, "b", { type: "confirmOff", node: "a" }), null);
  assert.equal(ask(world, "b", OFF), null);
  world.until("b serves", () => world.owner() === "b", 5 * DEADTIME);
});

Deno.test("in a fencing pair, maintenance off fences an unreachable owner and succeeds", () => {
  const world = inMaintenance(settled({ nodes: ["a", "b"], witnesses: [], quorum: "fencing" }));
  world.crash("a");
  world.run(6 * DEADTIME);
  assert.equal(ask(world, "b", OFF), null);
  assert.ok(hasNoted(world, "b", "fence-confirmed"));
  world.until("b serves", () => world.owner() === "b", 5 * DEADTIME);
});

Deno.test("in survivor mode, maintenance off needs force because the lost peer is not fenced", () => {
  const world = inMaintenance(settled({ nodes: ["a", "b"], witnesses: [], quorum: "survivor" }));
  world.crash("a");
  world.run(6 * DEADTIME);
  assert.match(ask(world, "b", OFF) ?? "", /a is unreachable/);
  assert.equal(ask(world, "b", { ...OFF, force: true }), null);
});

for (const node of ["a", "b"]) {
  Deno.test(`after maintenance, node a starts the group only when ${node} has searched for stray services`, () => {
    const world = downInMaintenance();
    const search = slowSearch(world, node);
    assert.equal(ask(world, "w", OFF), null);
    staysDown(world, 5 * DEADTIME);
    search.finish();
    world.until("a serves", () => world.owner() === "a", KEEPALIVE);
    assert.ok(!hasNoted(world, "a", "search-overdue"));
  });
}

Deno.test("after a cleanup, a failed group starts only when the other node has searched for stray services", () => {
  const world = settled();
  assert.equal(ask(world, "w", { type: "standby", node: "b", on: true }), null);
  world.event("a", { type: "failed", group: "web", reason: "it exited" });
  world.run(3 * DEADTIME);
  const search = slowSearch(world, "b");
  assert.equal(ask(world, "a", CLEANUP), null);
  staysDown(world, 5 * DEADTIME);
  search.finish();
  world.until("a serves", () => world.owner() === "a", KEEPALIVE);
});

Deno.test("a cleanup in maintenance mode, or before an agent's start, begins no search for stray services", () => {
  // Breaks when a cleanup stops a service that the operator is testing.
  const world = settled();
  assert.equal(ask(world, "a", CLEANUP), null);
  world.crash("b");
  world.start("b");
  const { answers } = slowSearch(world, "b");
  world.run(3 * DEADTIME);
  assert.equal(ask(inMaintenance(world), "a", CLEANUP), null);
  world.run(DEADTIME);
  assert.deepEqual(answers, []);
});

Deno.test("a hung search for stray services delays the start for a limited time, and is reported", () => {
  const world = downInMaintenance();
  slowSearch(world, "b");
  assert.equal(ask(world, "a", OFF), null);
  world.until("a serves", () => world.owner() === "a", 7 * DEADTIME);
  // Both nodes have the same limit, and either may reach it first.
  assert.ok(["a", "b"].some((node) => hasNoted(world, node, "search-overdue")));
});

Deno.test("a node that dies while it searches for stray services delays the start by one deadtime", () => {
  const world = downInMaintenance(settled({ volume: false }));
  slowSearch(world, "b");
  assert.equal(ask(world, "a", OFF), null);
  staysDown(world, DEADTIME);
  world.crash("b");
  world.until("a serves", () => world.owner() === "a", DEADTIME + KEEPALIVE);
});

Deno.test("the start waits three deadtimes for a node that has not learned that maintenance has ended", () => {
  const world = downInMaintenance(settled({ volume: false }));
  world.cuts.add("a>b").add("w>b");
  assert.equal(ask(world, "a", { ...OFF, force: true }), null);
  staysDown(world, 2 * DEADTIME);
  world.until("a serves", () => world.owner() === "a", 2 * DEADTIME);
});

Deno.test("maintenance ends although the node that confirmed the command dies at once", () => {
  for (let seed = 1; seed <= 12; seed++) {
    const world = started(makeConfig({ volume: false }), { seed });
    execute(world, "a", ON);
    world.run(DEADTIME);
    assert.equal(execute(world, "a", OFF), null);
    world.crash("a");
    world.until(`b serves with seed ${seed}`, () => world.owner() === "b", 6 * DEADTIME);
  }
});
