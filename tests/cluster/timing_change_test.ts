/** Changes `deadtime` and `keepalive` in a running cluster. */
import assert from "node:assert/strict";
import type { Config, QuorumMode } from "../../src/config/types.ts";
import { FULL } from "../size.ts";
import { DEADTIME, makeConfig } from "./configs.ts";
import { type Fault, interruptions, Trial } from "./interrupted.ts";
import { CHECKED, execute, logged, MODES, started, submit } from "./operator.ts";
import type { World } from "./world.ts";

/** The keepalive that belongs to this deadtime is longer than the usual lease. */
const LONG = 6 * DEADTIME;

function timed(config: Config, deadtime: number): Config {
  const times = { deadtime, keepalive: deadtime / 5, warntime: deadtime / 2, initdead: deadtime };
  return { ...config, hash: `deadtime-${deadtime}`, cluster: { ...config.cluster, ...times } };
}

/** Copies the file to the running nodes, and returns the command that pushes it. */
function prepare(world: World, deadtime: number) {
  const config = timed(world.config, deadtime);
  world.copy(config, [...world.nodes.keys()].filter((name) => world.node(name).agent));
  return { type: "push", hash: config.hash } as const;
}

/** The group has no volume, so only its lease prevents a second copy. */
function serving(deadtime: number, mode: QuorumMode = "majority"): World {
  const config = timed(makeConfig({ ...MODES[mode], volume: false }), deadtime);
  const world = started(config, { ...CHECKED, drift: true });
  world.run(2 * deadtime);
  assert.equal(world.owner(), "a");
  return world;
}

function restart(world: World, name: string, deadtime: number): void {
  if (world.node(name).agent) world.crash(name);
  world.node(name).file = timed(world.config, deadtime);
  world.start(name);
}

for (const [from, to] of [[DEADTIME, LONG], [LONG, DEADTIME]] as const) {
  const subject = `a change of deadtime from ${from} to ${to} ms`;

  Deno.test(`${subject} interrupts no group, and determines the duration of the next failover`, () => {
    for (const mode of ["majority", "fencing", "survivor"] as const) {
      const world = serving(from, mode);
      world.watch = () => assert.equal(world.owner(), "a", world.recentEvents());
      assert.equal(execute(world, "b", prepare(world, to)), null);
      world.run(3 * LONG);
      assert.equal(logged(world, "peer-late"), 0);
      for (const { keptHold, state } of world.nodes.values()) {
        assert.deepEqual([keptHold, state!.timing.keepalive], [to, to / 5]);
      }
      world.watch = null;
      world.crash("a");
      assert.ok(world.until("b serves", () => world.owner() === "b", 2 * to) > 0.7 * to);
    }
  });

  Deno.test(`a node that has missed ${subject} votes and takes over with its old file`, () => {
    const world = serving(from);
    world.crash("b");
    world.run(2 * from);
    const online = logged(world, "peer-alive") + logged(world, "peer-late");
    assert.equal(execute(world, "a", prepare(world, to)), null);
    world.run(3 * LONG);
    assert.equal(logged(world, "peer-alive") + logged(world, "peer-late"), online);
    world.start("b");
    world.run(2 * LONG);
    assert.equal(logged(world, "lease-lost"), 0);
    for (const [owner, other] of [["a", "b"], ["b", "a"]] as const) {
      world.cut(owner, [other, "w"]);
      world.until(`${other} serves`, () => world.owner() === other, 2 * LONG);
      world.heal();
      world.run(2 * LONG);
    }
  });

  Deno.test(`voters that restart with the shorter time during ${subject} honour their grants`, () => {
    for (const delay of [0, 10, 30, 60, 100, 400, LONG, 1.1 * LONG, 1.3 * LONG]) {
      const world = serving(from);
      submit(world, "a", prepare(world, to));
      world.run(delay);
      world.cut("a", ["b", "w"]);
      world.run(20);
      for (const name of ["b", "w"]) restart(world, name, DEADTIME);
      world.until("b serves", () => world.owner() === "b", 3 * LONG);
    }
  });
}

for (const to of [3 * DEADTIME, DEADTIME / 2]) {
  Deno.test(`a push of a deadtime of ${to} ms survives a lasting fault at any step`, () => {
    const begin = () => {
      const trial = new Trial("majority", "normal operation");
      submit(trial.world, "a", prepare(trial.world, to));
      return trial;
    };
    const faults: Fault[] = FULL ? ["a", "b", "w", "a>b", "b>a"] : ["a"];
    for (const { trial, when } of interruptions(begin, 4 * DEADTIME, faults)) {
      trial.world.run(to);
      trial.assertServes(when);
      trial.assertNothingLost(when);
    }
  });
}

/** Makes every write of a voter's hold file wait. */
function blockHoldFile(world: World, name: string): void {
  world.node(name).state!.acceptor.hold.retryAt = Infinity;
}

Deno.test("no node applies a longer deadtime until every reachable voter has stored it", () => {
  const world = serving(DEADTIME);
  blockHoldFile(world, "w");
  assert.match(execute(world, "a", prepare(world, LONG))!, /w to store the longer deadtime/);
  for (const { state } of world.nodes.values()) {
    assert.equal(state!.config.cluster.deadtime, DEADTIME);
  }
  assert.equal(logged(world, "lease-lost"), 0);
});

Deno.test("an owner gets no lease from voters whose refusal windows are shorter than its deadtime", () => {
  const world = serving(DEADTIME);
  assert.equal(execute(world, "a", { type: "standby", node: "b", on: true }), null);
  for (const name of ["b", "w"]) blockHoldFile(world, name);
  restart(world, "a", LONG);
  world.watch = () => assert.notEqual(world.owner(), "a");
  world.run(2 * LONG);
});

Deno.test("deadtime cannot be pushed while a node has never been heard", () => {
  const world = started(makeConfig());
  for (const name of ["a", "w"]) world.crash(name);
  world.start("a");
  world.run(3 * DEADTIME);
  assert.match(execute(world, "a", prepare(world, LONG))!, /until w has reported its heartbeat/);
});

Deno.test("heartbeats keep their shorter interval until the shorter leases have ended", () => {
  const world = serving(DEADTIME);
  submit(world, "a", prepare(world, LONG));
  const isApplied = () =>
    world.nodes.values().every(({ state }) => state!.config.cluster.deadtime === LONG);
  world.until("all nodes have applied the push", isApplied, DEADTIME);
  world.run(DEADTIME);
  assert.equal(world.node("a").state!.timing.keepalive, DEADTIME / 5);
});

Deno.test("deadtime can be pushed after the other node was fenced", () => {
  const world = serving(DEADTIME, "fencing");
  world.crash("a");
  world.until("b serves", () => world.owner() === "b", 4 * DEADTIME);
  world.watch = () => assert.equal(world.owner(), "b");
  assert.equal(execute(world, "b", prepare(world, LONG)), null);
  world.run(2 * LONG);
});
