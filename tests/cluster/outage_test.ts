/**
 * Counts the messages, votes and fixed waits that lie within an outage. The simulated network and
 * disks have exact latencies, so each count is the outage that one kind of latency adds.
 */
import assert from "node:assert/strict";
import { MAX_FLUSH_MS } from "../../src/cluster/groups/stopping/handover.ts";
import { formatBallot } from "../../src/protocol/ballot.ts";
import { DEADTIME, KEEPALIVE, makeConfig, type Shape } from "./configs.ts";
import { constrained, settled } from "./constraint_world.ts";
import type { Wire } from "./devices.ts";
import { CHECKED, execute, logged, MODES, runsAndStays, started, submit } from "./operator.ts";
import type { World } from "./world.ts";

const MOVE = { type: "move", group: "web", to: "b" } as const;
/** The latency under test, in milliseconds. */
const UNIT = 8;

type Action = (world: World) => void;

function cluster(shape: Shape = {}, wire = CHECKED.wire!): World {
  const config = makeConfig({ volume: false, failback: "never", ...shape });
  // With some seeds, the outage of standby mode is longer than in the usual case that is counted here.
  const world = started(config, { wire, seed: 2 });
  world.run(DEADTIME);
  return world;
}

/** Returns the time at which a condition first holds. */
function timesOf(world: World, ...conditions: (() => boolean)[]): number[] {
  const times: number[] = [];
  world.watch = () => conditions.forEach((holds, at) => holds() && (times[at] ??= world.now));
  world.run(3 * DEADTIME);
  world.watch = null;
  return times;
}

const hasLogged = (world: World, node: string, rule: string) => () =>
  world.node(node).notes.some((note) => note.rule === rule);

/** The delays between the moment at which another node may run the group, and its start on b. */
function countsOf(shape: Shape, action: Action) {
  const outage = (message: number, vote: number) => {
    const world = cluster(shape);
    world.delay = [message, message];
    for (const node of world.nodes.values()) node.voteDisk.latency = [vote, vote];
    world.run(2 * KEEPALIVE);
    action(world);
    const isFree = () =>
      world.node("a").state?.groups.get("web")?.phase === "releasing" ||
      world.node("b").state!.membership.peers.get("a")!.liveness === "dead";
    const [from, to] = timesOf(
      world,
      isFree,
      () => world.node("b").agent!.groups.get("web")!.life === "up",
    );
    return to! - from!;
  };
  const fixed = outage(0, 0);
  return {
    waitsMs: Math.round(fixed),
    messages: Math.round((outage(UNIT, 0) - fixed) / UNIT),
    votes: Math.round((outage(0, UNIT) - fixed) / UNIT),
  };
}

const SWITCHOVERS: Record<string, Action> = {
  "a move": (world) => submit(world, "a", MOVE),
  "a move requested on the target": (world) => submit(world, "b", MOVE),
  "standby mode": (world) => submit(world, "a", { type: "standby", node: "a", on: true }),
  "a shutdown": (world) => world.event("a", { type: "shutdown" }),
};

for (const [name, action] of Object.entries(SWITCHOVERS)) {
  Deno.test(`the outage of ${name} has five messages, two votes and no fixed wait`, () => {
    assert.deepEqual(countsOf({}, action), { waitsMs: 0, messages: 5, votes: 2 });
  });
}

for (const mode of ["fencing", "survivor"] as const) {
  Deno.test(`a move in ${mode} mode is as short as with a witness`, () => {
    const counts = countsOf(MODES[mode], SWITCHOVERS["a move"]!);
    assert.deepEqual(counts, { waitsMs: 0, messages: 5, votes: 2 });
  });
}

Deno.test("a failover needs four messages and one vote after deadtime", () => {
  const counts = countsOf({}, (world) => world.crash("a"));
  assert.deepEqual(counts, { waitsMs: 0, messages: 4, votes: 1 });
});

/** The milliseconds for which a keeps serving after its decision, if b's heartbeats are edited. */
function waitFor(prepared: Record<string, number>): number {
  const wire: Wire = (frame, from) =>
    from === "b" && frame.body.type === "HEARTBEAT"
      ? { ...frame, body: { ...frame.body, prepared } }
      : frame;
  const world = cluster({}, wire);
  submit(world, "a", MOVE);
  const [from, to] = timesOf(world, hasLogged(world, "a", "moved"), hasLogged(world, "a", "stop"));
  assert.equal(world.owner(), "b");
  return to! - from!;
}

Deno.test("the owner waits only briefly for a successor that never becomes prepared", () => {
  const waited = waitFor({ web: 99 });
  assert.ok(waited >= 200 && waited < 200 + KEEPALIVE, `${waited} ms`);
});

Deno.test("the owner serves until its successor is prepared", () => {
  const world = cluster();
  submit(world, "a", MOVE);
  const [prepared, stopped] = timesOf(
    world,
    () => world.node("b").state!.groups.get("web")!.preparation?.isDone === true,
    hasLogged(world, "a", "stop"),
  );
  assert.ok(prepared! < stopped! && stopped! < prepared! + 10);
});

const INTERRUPTIONS: Record<string, Action> = {
  "the successor crashes": (world) => world.crash("b"),
  "the successor restarts": (world) => [world.crash("b"), world.start("b")],
  "the successor is paused": (world) => world.pause("b", 2 * DEADTIME),
  "the owner is paused": (world) => world.pause("a", 2 * DEADTIME),
  "the owner is isolated": (world) => world.cut("a", ["b", "w"]),
  "the service fails": (world) => world.event("a", { type: "failed", group: "web", reason: "x" }),
  "the move is reversed": (world) => submit(world, "w", { ...MOVE, to: "a" }),
  "maintenance begins and ends": (world) => {
    for (const on of [true, false]) execute(world, "w", { type: "maintenance", on });
  },
};

for (const [name, interrupt] of Object.entries(INTERRUPTIONS)) {
  Deno.test(`the group runs once, and no ballot is reused, if ${name} in a switchover`, () => {
    for (let delay = 0; delay < 80; delay += 8) {
      const proposed = new Map<string, string>();
      const world = cluster({}, (frame) => {
        const { body } = frame;
        if (body.type !== "ACCEPT") return frame;
        const key = `${body.register} ${formatBallot(body.ballot)}`;
        if (!proposed.has(key)) proposed.set(key, JSON.stringify(body.proposal));
        assert.equal(JSON.stringify(body.proposal), proposed.get(key));
        return frame;
      });
      submit(world, "a", MOVE);
      world.run(delay);
      interrupt(world);
      assert.ok(runsAndStays(world, ["web"], 6 * DEADTIME), `${delay}\n${world.recentEvents()}`);
    }
  });
}

Deno.test("a reserved ballot is used for only one operation", () => {
  const world = cluster();
  execute(world, "a", MOVE);
  const ballot = () => world.node("b").state!.acceptor.accepted.get("group:web")!.ballot.n;
  const ofTake = ballot();
  assert.equal(execute(world, "b", { type: "unmove", group: "web" }), null);
  assert.ok(ballot() > ofTake);
  assert.equal(world.node("b").state!.registers.get("group:web")!.reserved, null);
});

/** No flush on a ends from now on. */
function blockFlushes(world: World): void {
  const agent = world.node("a").agent!;
  const dispatch = agent.dispatch.bind(agent);
  agent.dispatch = (event) => event.type === "flushed" ? undefined : dispatch(event);
}

/** Returns the id of the command. */
function moveUntilFlush(world: World): number {
  const id = submit(world, "a", MOVE);
  const web = world.node("a").state!.groups.get("web")!;
  world.until("a flushes", () => web.handover?.step === "flushing", 500);
  return id;
}

/** The milliseconds for which a's stop waits for a flush that never ends. */
function stuckFlush(interrupt?: Action): number {
  const world = cluster({ volume: true });
  blockFlushes(world);
  moveUntilFlush(world);
  interrupt?.(world);
  const waited = world.until("a stops", hasLogged(world, "a", "stop"), 2 * MAX_FLUSH_MS);
  world.until("b serves", () => world.owner() === "b", 5 * DEADTIME);
  return waited;
}

Deno.test("a flush ends after its time limit, a failure of the group or the loss of the lease", () => {
  assert.ok(Math.abs(stuckFlush() - MAX_FLUSH_MS) < KEEPALIVE);
  assert.ok(stuckFlush(INTERRUPTIONS["the service fails"]) <= 5);
  assert.ok(stuckFlush(INTERRUPTIONS["the owner is isolated"]) < DEADTIME);
});

for (const [when, begin] of Object.entries({ before: () => {}, during: moveUntilFlush })) {
  Deno.test(`a group that fails ${when} the flush of a colocated group does not wait for that flush`, () => {
    const world = settled(constrained({ web: {}, app: { togetherWith: ["web"] } }));
    blockFlushes(world);
    begin(world);
    world.event("a", { type: "failed", group: "app", reason: "x" });
    const waited = world.until("b runs app", () => world.owner("app") === "b", 2 * MAX_FLUSH_MS);
    assert.ok(waited < DEADTIME, `${waited} ms`);
  });
}

Deno.test("a failover does not wait for the flush of a group that it displaces", () => {
  const app = { neverWith: ["web"], prefer: ["c"], candidates: ["a", "c"] };
  const world = settled(constrained({ web: {}, app }, { nodes: ["a", "b", "c"], witnesses: [] }));
  blockFlushes(world);
  world.crash("c");
  const waited = world.until("a runs app", () => world.owner("app") === "a", 2 * MAX_FLUSH_MS);
  assert.ok(waited < 2 * DEADTIME, `${waited} ms`);
});

for (const name of ["a move", "standby mode", "a shutdown"]) {
  Deno.test(`colocated groups keep serving during the flush for ${name}`, () => {
    const world = settled(constrained({ web: {}, app: { togetherWith: ["web"] } }));
    blockFlushes(world);
    SWITCHOVERS[name]!(world);
    const waited = world.until("a stops", hasLogged(world, "a", "stop"), 2 * MAX_FLUSH_MS);
    assert.ok(waited >= MAX_FLUSH_MS, `${waited} ms`);
  });
}

Deno.test("maintenance mode postpones a switchover whose groups are still serving", () => {
  for (const app of [{}, { togetherWith: ["web"], after: ["web"] }]) {
    const world = settled(constrained({ web: {}, app }));
    blockFlushes(world);
    moveUntilFlush(world);
    assert.equal(execute(world, "w", { type: "maintenance", on: true }), null);
    world.run(2 * MAX_FLUSH_MS);
    assert.equal(hasLogged(world, "a", "stop")(), false);
    assert.equal(world.node("a").state!.groups.get("web")!.phase, "running");
    assert.equal(execute(world, "w", { type: "maintenance", on: false }), null);
    world.until("b serves", () => world.owner() === "b", 2 * MAX_FLUSH_MS);
  }
});

Deno.test("a move that maintenance mode interrupts reports how to cancel it", () => {
  const world = cluster({ volume: true });
  blockFlushes(world);
  const id = moveUntilFlush(world);
  assert.equal(execute(world, "w", { type: "maintenance", on: true }), null);
  world.run(DEADTIME);
  assert.match(world.node("a").commands.get(id)!, /continues when .* "bascule unmove web"$/);
  assert.match(execute(world, "a", MOVE)!, /^groups cannot be moved in maintenance mode/);
  assert.equal(execute(world, "a", { type: "unmove", group: "web" }), null);
  assert.equal(execute(world, "w", { type: "maintenance", on: false }), null);
  world.run(2 * MAX_FLUSH_MS);
  assert.equal(hasLogged(world, "a", "stop")(), false);
});

Deno.test("a group does not stop if its successor is lost during the flush", () => {
  for (const fault of ["the successor crashes", "the successor is paused"]) {
    const world = cluster({ volume: true });
    blockFlushes(world);
    moveUntilFlush(world);
    INTERRUPTIONS[fault]!(world);
    world.run(1.9 * DEADTIME);
    assert.equal(world.node("a").state!.groups.get("web")!.phase, "running");
    assert.equal(hasLogged(world, "a", "stop")(), false);
  }
});

Deno.test("colocated groups keep running if their successor is lost, and the move reports it", () => {
  const world = started(constrained({ app: { togetherWith: ["web"], after: ["web"] } }));
  world.run(3 * DEADTIME);
  blockFlushes(world);
  const id = moveUntilFlush(world);
  world.crash("b");
  world.run(5 * DEADTIME);
  assert.equal(logged(world, "stop"), 0);
  assert.match(world.node("a").commands.get(id)!, /b has become unreachable, so group web stays/);
});
