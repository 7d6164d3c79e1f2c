/** Tests the holds and the adoption of resources that allow an agent to restart in place. */
import assert from "node:assert/strict";
import { HOLD, refusalLasts } from "../../src/cluster/register/windows.ts";
import { restartInPlace } from "../../src/sim/machine/restart.ts";
import { DEADTIME, makeConfig, type Shape } from "./configs.ts";
import type { Wire } from "./devices.ts";
import { started, submit } from "./operator.ts";
import { World } from "./world.ts";

function serving(shape: Shape = {}, wire: Wire = (frame) => frame): World {
  const world = new World({ config: makeConfig(shape), guards: true, wire });
  world.startAll();
  world.until("a serves", () => world.owner() === "a", 5 * DEADTIME);
  world.run(3 * DEADTIME);
  return world;
}

/** Begins a restart in place on a, and waits until its old agent process has ended. */
function leave(world: World): void {
  restartInPlace(world.node("a").agent!, () => {});
  world.until("a has left", () => world.node("a").state === null, DEADTIME);
}

function refusalOf(world: World): string {
  world.event("a", { type: "command", id: 1, command: { type: "hold" } });
  world.until("an answer", () => world.node("a").commands.has(1), 3 * DEADTIME);
  assert.equal(world.node("a").state!.restart, null);
  return world.node("a").commands.get(1)!;
}

const adoptions = (world: World) => world.node("a").world.adoptions;
const hasNoted = (world: World, node: string, rule: string) =>
  world.node(node).notes.some((note) => note.rule === rule);

Deno.test("a restart in place may take longer than deadtime, with or without maintenance mode", () => {
  for (const on of [false, true]) {
    const world = serving();
    world.event("a", { type: "command", id: 1, command: { type: "maintenance", on } });
    world.run(DEADTIME);
    leave(world);
    world.run(2.5 * DEADTIME);
    world.start("a");
    world.until("a serves", () => world.owner() === "a", 300);
    assert.deepEqual([adoptions(world), hasNoted(world, "b", "start")], [1, false]);
    world.run(2 * HOLD);
    assert.deepEqual(
      [...world.nodes.values()].map(({ keptHold }) => keptHold),
      Array(3).fill(DEADTIME),
    );
  }
});

Deno.test("the group fails over within 4.2 s if the agent does not return from a restart in place", () => {
  const world = serving();
  leave(world);
  assert.ok(world.until("b serves", () => world.owner() === "b", 4200) > 0.8 * HOLD);
});

Deno.test("a move or standby during a restart in place leads to an adoption and a clean release", () => {
  const move = { type: "move", group: "web", to: "b" } as const;
  for (const command of [move, { type: "standby", node: "a", on: true } as const]) {
    const world = serving({ volume: false });
    leave(world);
    world.event("b", { type: "command", id: 1, command });
    world.run(DEADTIME / 2);
    world.start("a");
    world.until("b serves", () => world.owner() === "b", DEADTIME);
    assert.deepEqual([adoptions(world), hasNoted(world, "a", "released")], [1, true]);
  }
});

Deno.test("a group that is being stopped when its agent crashes is adopted first", () => {
  // Breaks when its leftovers are swept, which resets a node that has GFS2 mounted.
  const world = started(makeConfig({ volume: false }), { guards: true });
  world.run(3 * DEADTIME);
  submit(world, "a", { type: "stop", group: "web" });
  world.until("the stop has begun", () => hasNoted(world, "a", "stop"), DEADTIME);
  world.crash("a");
  world.start("a");
  world.until("a has released it", () => hasNoted(world, "a", "released"), DEADTIME);
  assert.deepEqual([adoptions(world), world.owner()], [1, null]);
});

Deno.test("a sole owner restarts in place without any other node", () => {
  const world = serving();
  world.crash("b");
  world.run(5 * DEADTIME);
  world.crash("w");
  world.run(2 * DEADTIME);
  leave(world);
  world.start("a");
  world.until("a serves", () => world.owner() === "a", DEADTIME / 2);
  assert.equal(adoptions(world), 1);
});

Deno.test("a restart in place is refused if the voters do not extend the lease or the peer would fence the node", () => {
  const unasked: Wire = (frame) =>
    frame.body.type === "HEARTBEAT" ? { ...frame, body: { ...frame.body, hold: 0 } } : frame;
  assert.match(refusalOf(serving({}, unasked)), /did not extend .*down or slow: b, w/);
  const pair = { nodes: ["a", "b"], witnesses: [], quorum: "fencing" } as const;
  assert.match(refusalOf(serving(pair)), /would consider a dead/);
});

Deno.test("taking the group after a restart in place does not shorten the extended lease", () => {
  const world = serving();
  leave(world);
  world.start("a");
  world.until("a serves", () => world.owner() === "a", DEADTIME);
  const takes = { ...world.node("a").state!.self, epoch: 2 };
  assert.ok(refusalLasts(world.node("w").state!, "web", takes) > 2 * DEADTIME);
});

Deno.test("a voter that is shut down exits only after the lease that it extended has expired", () => {
  const world = serving();
  leave(world);
  world.event("w", { type: "shutdown" });
  assert.ok(
    world.until("w has ended", () => world.node("w").state === null, 3 * HOLD) > 0.9 * HOLD,
  );
});

Deno.test("a readmitted voter refuses a new owner for the duration of an extended lease", () => {
  const world = serving();
  world.crash("w");
  world.node("w").loseVoter(null);
  world.start("w");
  const state = world.node("w").state!;
  world.until("w is listed", () => state.acceptor.accepted.has("cluster"), 5 * DEADTIME);
  assert.ok(refusalLasts(state, "web", { node: "a", incarnation: 1, epoch: 1 }) > 0.9 * HOLD);
});

Deno.test("resources left from an earlier epoch on the same node are not adopted", () => {
  const world = serving({ volume: false });
  const a = world.node("a");
  for (const [id, to] of ["b", "a"].entries()) {
    world.event("a", { type: "command", id, command: { type: "move", group: "web", to } });
    world.until(`${to} serves`, () => world.owner() === to, DEADTIME);
  }
  world.run(DEADTIME);
  a.guards.start("web", 1, () => {});
  world.crash("a");
  world.start("a");
  world.until("a serves", () => world.owner() === "a", DEADTIME);
  assert.equal(adoptions(world), 0);
});

/** Restarts a in place, and runs until the new agent has sent the ACCEPT for its take. */
function takingAgain(): World {
  const world = serving({ volume: false });
  leave(world);
  world.start("a");
  const register = world.node("a").state!.registers.get("group:web")!;
  const isSent = () => register.attempt?.phase === "accept" && register.attempt.change !== null;
  world.node("a").world.schedule.run(60 * DEADTIME, isSent);
  return world;
}

Deno.test("resources are adopted only once the node has a lease in the new epoch", () => {
  const world = takingAgain();
  assert.equal(adoptions(world), 0);
  // Backdate the ACCEPT, so that the lease from its replies has already expired.
  world.node("a").state!.registers.get("group:web")!.attempt!.acceptSentAt -= DEADTIME;
  const group = world.node("a").state!.groups.get("web")!;
  world.node("a").world.schedule.run(60 * DEADTIME, () => group.phase !== "idle");
  assert.equal(adoptions(world), 0);
  world.until("it is adopted", () => adoptions(world) === 1, DEADTIME);
});

Deno.test("a restarted agent stops leftover resources before it releases the group", () => {
  const world = takingAgain();
  world.event("a", { type: "shutdown" });
  world.until("a has released", () => hasNoted(world, "a", "released"), DEADTIME);
  assert.ok(!world.node("a").guards.runsOn("web"));
});

Deno.test("a group leaves a node in a crash loop only if another node can take it", () => {
  for (const heir of ["b", "a"]) {
    const world = serving();
    if (heir === "a") world.crash("b");
    for (let deaths = 0; deaths < 4; deaths++) {
      world.run(2 * DEADTIME);
      world.crash("a");
      world.start("a");
    }
    world.until(`${heir} serves`, () => world.owner() === heir, HOLD + 5 * DEADTIME);
    assert.equal(adoptions(world), 3, world.recentEvents());
  }
});

Deno.test("a sole owner adopts its group even if the last other voter dies during the restart", () => {
  const world = serving();
  world.crash("b");
  world.run(5 * DEADTIME);
  leave(world);
  world.crash("w");
  world.start("a");
  world.until("a serves", () => world.owner() === "a", DEADTIME);
  assert.equal(adoptions(world), 1);
});

Deno.test("a restart in place is refused if another node's lease depends on this voter", () => {
  const world = serving();
  world.crash("w");
  world.run(2 * DEADTIME);
  world.event("b", { type: "command", id: 1, command: { type: "hold" } });
  assert.match(world.node("b").commands.get(1)!, /web would lose its lease/);
});

Deno.test("a group is adopted although recently started voters refuse the take that began its epoch", () => {
  const deadtime = 10 * DEADTIME;
  for (let seed = 1; seed <= 8; seed++) {
    for (const restartsWitness of [false, true]) {
      // Without a volume, the take remains the group's newest record.
      const config = makeConfig({ volume: false, prefer: ["b"], deadtime });
      const world = new World({ config, seed, guards: true });
      world.startAll();
      world.until("b serves", () => world.owner() === "b", 3 * deadtime);
      world.node("b").kill(true);
      world.until("a serves", () => world.owner() === "a", 3 * deadtime);
      if (restartsWitness) {
        world.crash("w");
        world.start("w");
      }
      world.start("b");
      world.run(2 * DEADTIME);
      leave(world);
      world.start("a");
      world.until(`a serves with seed ${seed}`, () => world.owner() === "a", 2 * DEADTIME);
      assert.equal(adoptions(world), 1);
    }
  }
});
