/** A healthy node takes over from an agent that keeps crashing and returns within `deadtime`. */
import assert from "node:assert/strict";
import { DEADTIME, makeConfig, type Shape } from "./configs.ts";
import { logged, MODES, restartAgent, runsAndStays, started } from "./operator.ts";
import type { World } from "./world.ts";

/** Milliseconds that a run lasts: it dies while it joins, takes, starts or serves. */
const LIFETIMES = [5, 20, 40, 150, 700];

const serving = (shape: Shape) => started(makeConfig(shape), { guards: true });
const isWithdrawn = (world: World) => world.node("a").state!.withdrawnUntil > world.node("a").now;

/** Crashes and restarts an agent, unless its node has been fenced. */
function crashOnce(world: World, lifetime: number, node = "a"): void {
  if (world.node(node).agent !== null) world.crash(node);
  world.run(100);
  if (logged(world, "fence") === 0) world.start(node);
  world.run(lifetime);
}

function crashFor(world: World, duration: number, lifetime: number, node = "a"): void {
  for (const end = world.now + duration; world.now < end;) crashOnce(world, lifetime, node);
}

for (const [mode, shape] of Object.entries(MODES)) {
  Deno.test(`${mode}: the group leaves a node in a fast crash loop, and fails back after it`, () => {
    // Breaks when each new run takes the group again, or refuses its vote to the peer.
    const cases = [...LIFETIMES.map((each) => [each, false] as const), [400, true] as const];
    for (const [lifetime, volume] of cases) {
      const world = serving({ ...shape, volume, failback: lifetime < 700 ? "now" : "never" });
      crashFor(world, 10 * DEADTIME, lifetime);
      world.watch = () => assert.deepEqual(world.serving(), ["b"], `runs of ${lifetime} ms`);
      crashFor(world, 3 * DEADTIME, lifetime);
      world.watch = null;
      if (world.node("a").agent === null) world.start("a");
      if (lifetime < 700) world.until("a serves", () => world.owner() === "a", 15 * DEADTIME);
    }
  });

  Deno.test(`${mode}: an agent that crashes at each start of a group resyncs it to the peer`, () => {
    // Breaks when every run starts the whole group, so that the peer never becomes up to date.
    const world = serving(shape);
    const hasMoved = () => world.owner() === "b";
    const starts = () => {
      const { phase, volumeSubset: part } = world.node("a").state!.groups.get("web")!;
      return phase === "starting" && part === null;
    };
    for (let crash = 0; crash < 12 && !hasMoved(); crash++) {
      crashOnce(world, 0);
      for (let ms = 0; ms < 10 * DEADTIME && !starts() && !hasMoved(); ms++) world.run(1);
    }
    assert.ok(hasMoved(), world.recentEvents());
  });

  Deno.test(`${mode}: a passive node in a crash loop keeps voting`, () => {
    const world = serving(shape);
    crashFor(world, 5 * DEADTIME, 400, "b");
    assert.equal(logged(world, "peer-dead"), 0);
  });
}

Deno.test("the group runs if another node is lost while a node in a crash loop withdraws", () => {
  for (const lost of ["b", "w"]) {
    for (let delay = 0; delay <= 1.5 * DEADTIME; delay += DEADTIME / 4) {
      const world = serving({ volume: false });
      for (let crash = 0; crash < 6; crash++) crashOnce(world, 150);
      assert.ok(isWithdrawn(world));
      world.run(delay);
      world.crash(lost);
      assert.ok(runsAndStays(world, ["web"], 12 * DEADTIME), `${lost} at ${delay} ms`);
    }
  }
});

Deno.test("a node does not withdraw after clean restarts, or after crashes if it has the only current data", () => {
  const world = serving({});
  for (let run = 0; run < 7; run++) restartAgent(world, "b", 200);
  assert.equal(world.node("b").guards.runs?.crashes, 0);
  world.crash("b");
  world.run(3 * DEADTIME);
  for (let crash = 0; crash < 7; crash++) crashOnce(world, 400);
  assert.ok(!isWithdrawn(world));
});
