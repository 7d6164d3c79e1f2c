/** How long clients wait for a passive node that is lost or stalls, and when its replica stays in sync. */
import assert from "node:assert/strict";
import type { Config } from "../../src/config/types.ts";
import { restartInPlace } from "../../src/sim/machine/restart.ts";
import { DEADTIME, KEEPALIVE, makeConfig, type Shape } from "./configs.ts";
import { MOVE, vmConfig } from "./migrating.ts";
import { edited } from "./operator.ts";
import { World } from "./world.ts";

function running(config: Config = makeConfig(), seed = 1): World {
  const world = new World({ config, seed, guards: true });
  world.startAll();
  const isReplicating = () => world.node("a").plane?.state.peers[0]?.disk === "UpToDate";
  world.until("a serves", () => world.owner() === "a" && isReplicating(), 20 * DEADTIME);
  world.run(2 * DEADTIME);
  return world;
}

/** Cuts a node off, as a power failure does, and returns the time until the other one continues. */
function pauseWithout(lost: string, shape: Shape): number {
  const world = running(makeConfig(shape));
  const survivor = world.node(lost === "a" ? "b" : "a");
  world.cut(lost, [...world.nodes.keys()]);
  world.crash(lost);
  const isAlone = () => {
    const { role, frozen, sole } = survivor.plane!.state;
    return role === "Primary" && !frozen && sole !== null && world.owner() === survivor.name;
  };
  return world.until("the survivor serves alone", isAlone, 20 * DEADTIME);
}

const PAIR = { nodes: ["a", "b"], witnesses: [] };
const SHAPES: Shape[] = [{}, { ...PAIR, quorum: "fencing" }, { ...PAIR, quorum: "survivor" }];

for (const shape of SHAPES) {
  const mode = shape.quorum ?? "majority";
  Deno.test(`losing the passive node takes no longer than a failover (${mode})`, () => {
    // Breaks when the volume waits for its own timeout, which is twice as long.
    const [passive, active] = [pauseWithout("b", shape), pauseWithout("a", shape)];
    assert.ok(passive <= active + DEADTIME / 10, `${passive} ms against ${active} ms`);
    assert.ok(passive < 1.5 * DEADTIME, `${passive} ms`);
  });
}

Deno.test("a replica stays in sync while only the heartbeats of its node are missing", () => {
  const world = running();
  const [a, b] = [world.node("a"), world.node("b")];
  b.hold([b.main], 2.5 * DEADTIME);
  world.run(5 * DEADTIME);
  const rules = a.notes.map(({ rule }) => rule);
  assert.ok(rules.includes("peer-dead"));
  assert.ok(!rules.includes("session-lost") && !rules.includes("shrink"), world.recentEvents());
});

/** The tolerance with the times that `bascule init` writes. */
const TOLERANCE = 500;

/** Has the `deadtime` that `bascule init` writes, and the timeouts that follow from it by default. */
function patient(config: Config = makeConfig(), deadtime = 3000): Config {
  const cluster = { ...config.cluster, deadtime, warntime: deadtime / 2 };
  const volumes = config.volumes.map((each) => ({ ...each, timeout: 2 * deadtime }));
  return { ...config, cluster, volumes };
}

const rulesOf = (world: World) => world.node("a").notes.map(({ rule }) => rule);

/** Runs the world, and returns the longest time for which a kept a request waiting. */
function longestWait(world: World, duration: number): number {
  let [idleAt, longest] = [world.now, 0];
  for (const end = world.now + duration; world.now < end; world.run(5)) {
    if (world.node("a").plane!.waiting === 0) idleAt = world.now;
    longest = Math.max(longest, world.now - idleAt);
  }
  return longest;
}

function assertUndisturbed(world: World): void {
  const rules = rulesOf(world);
  assert.ok(!rules.includes("session-lost") && !rules.includes("shrink"), world.recentEvents());
}

for (const deadtime of [3000, 12_000]) {
  Deno.test(`with a deadtime of ${deadtime} ms, clients wait for a sixth of it`, () => {
    for (let seed = 1; seed <= 8; seed++) {
      const world = running(patient(makeConfig(), deadtime), seed);
      world.run(seed * 31);
      world.pause("b", 2 * deadtime);
      const wait = longestWait(world, deadtime);
      // The simulated data plane runs its timers 40 times per deadtime, and the votes take a moment.
      const most = Math.max(deadtime / 6, 3 * KEEPALIVE) + deadtime / 40 + 30;
      assert.ok(wait >= deadtime / 6 - 10 && wait <= most, `seed ${seed}: ${wait} ms`);
    }
  });
}

Deno.test("a passive node that stalls for less than the tolerance stays in sync", () => {
  const world = running(patient());
  for (let stalls = 0; stalls < 30; stalls++) {
    world.pause("b", TOLERANCE - 20);
    world.run(TOLERANCE + 2 * KEEPALIVE + 7 * stalls);
  }
  assertUndisturbed(world);
});

Deno.test("a passive node that was dropped for a stall rejoins at once", () => {
  const world = running(patient());
  world.pause("b", 1400);
  world.run(1400);
  assert.ok(rulesOf(world).includes("shrink"));
  world.until("b is in sync", () => rulesOf(world).at(-1) === "grow", TOLERANCE);
});

Deno.test("a stalled passive node stays in sync while no request waits for it", () => {
  const world = running(patient());
  world.client.stop();
  world.run(DEADTIME);
  world.pause("b", 2500);
  world.run(4000);
  assertUndisturbed(world);
});

const OWN_FAULTS: Record<string, (world: World) => void> = {
  "is cut off": (world) => world.cut("a", ["b", "w"]),
  "stalls": (world) => world.pause("a", 1500),
  "has lost the witness too": (world) => ["b", "w"].forEach((node) => world.pause(node, 1500)),
};

for (const [fault, begin] of Object.entries(OWN_FAULTS)) {
  Deno.test(`a Primary that ${fault} for a moment does not blame its peer`, () => {
    // Breaks when a lease counts as proof of a majority, although it outlasts the tolerance.
    for (let seed = 1; seed <= 8; seed++) {
      const world = running(patient(), seed);
      world.run(seed * 31);
      begin(world);
      world.run(1500);
      world.heal();
      world.run(3000);
      assertUndisturbed(world);
    }
  });
}

Deno.test("a passive node that restarts in place has the whole grace of a closed connection", () => {
  const world = running(patient(makeConfig(), 12_000));
  restartInPlace(world.node("b").agent!, () => {});
  world.until("b has left", () => world.node("b").state === null, DEADTIME);
  // The tolerance is 2 s, and the grace 3 s.
  const waited = world.until("b is dropped", () => rulesOf(world).includes("shrink"), 4000);
  assert.ok(waited > 2700, `${waited} ms`);
});

Deno.test("a switchover waits for its target for longer than the tolerance", () => {
  const world = running(patient());
  world.event("a", { type: "command", id: 1, command: MOVE });
  world.watch = () => {
    if (world.node("a").state!.groups.get("web")!.phase !== "stopping") return;
    world.watch = null;
    world.pause("b", 3 * TOLERANCE);
  };
  world.until("b serves", () => world.owner() === "b", 6 * TOLERANCE);
  assert.ok(!rulesOf(world).includes("shrink"), world.recentEvents());
});

// Breaks when the writes of a service that stops slowly cost the switchover its target.
Deno.test("a slow stop keeps the replica of a target that stalls", () => {
  const config = edited(makeConfig(), "hash", ({ resources }) => ({
    resources: resources.map((each) => ({ ...each, stopTimeout: 20 * TOLERANCE })),
  }));
  const world = running(patient(config));
  world.node("a").ailment.hangs = 1;
  world.event("a", { type: "command", id: 1, command: MOVE });
  const isStopping = () => world.node("a").state!.groups.get("web")!.phase === "stopping";
  world.until("the group is stopping", isStopping, DEADTIME);
  world.pause("b", 3 * TOLERANCE);
  assert.ok(longestWait(world, 6 * TOLERANCE) > TOLERANCE);
  assertUndisturbed(world);
});

/** The group `web` with its volume, and the guest `vm1`. */
function withGuestBeside(): Config {
  const config = makeConfig();
  const guest = vmConfig({ groups: ["vm1"] }).groups.find(({ name }) => name === "vm1")!;
  return { ...config, groups: [...config.groups, guest] };
}

Deno.test("a live migration keeps the replica of a target that stalls", () => {
  const world = running(patient(withGuestBeside()));
  world.event("a", { type: "command", id: 1, command: { ...MOVE, group: "vm1" } });
  const step = () => world.node("a").state!.groups.get("vm1")!.migration.departure?.step;
  world.until("the migration has begun", () => step() === "sending", DEADTIME);
  world.pause("b", 3 * TOLERANCE);
  world.run(6 * TOLERANCE);
  assertUndisturbed(world);
});

for (const shape of SHAPES.slice(1)) {
  Deno.test(`a two-node cluster waits for deadtime (${shape.quorum})`, () => {
    const world = running(patient(makeConfig(shape)));
    world.pause("b", 2500);
    assert.ok(longestWait(world, 4000) > 2 * TOLERANCE);
    assertUndisturbed(world);
  });
}
