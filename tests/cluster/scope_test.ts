/** In a large cluster, an event of one group costs no work for unrelated groups. */
import assert from "node:assert/strict";
import { step, tickPeriod, wakeAt } from "../../src/cluster/cluster.ts";
import type { ClusterEvent } from "../../src/protocol/events.ts";
import { DEADTIME, KEEPALIVE, makeConfig, type Shape } from "./configs.ts";
import { World } from "./world.ts";

const NAMES = Array.from({ length: 15 }, (_, n) => `g${n}`);

/** Sixteen groups run on `a`. The groups g1 and g2 start after g0. */
function runningWorld(shape: Shape = {}): World {
  const plain = makeConfig({ groups: NAMES, ...shape });
  const groups = plain.groups.map((group) =>
    ["g1", "g2"].includes(group.name) ? { ...group, after: ["g0"] } : group
  );
  const world = new World({ config: { ...plain, groups } });
  world.startAll();
  world.until("all groups run", () => runningOn(world, "a") === 16, 10 * DEADTIME);
  world.run(DEADTIME);
  const state = world.node("a").state!;
  world.until(
    "a heartbeat has just left",
    () => world.node("a").now - state.lastHeartbeat < 6,
    DEADTIME,
  );
  return world;
}

function runningOn(world: World, node: string): number {
  return [...world.node(node).state!.groups.values()].filter(({ phase }) => phase === "running")
    .length;
}

/** Returns a function that lists the groups whose life cycle the core has read since the last call. */
function watchReads(world: World): () => string[] {
  const read = new Set<string>();
  for (const [name, group] of world.node("a").state!.groups) {
    let { lifecycle } = group;
    Object.defineProperty(group, "lifecycle", {
      get: () => (read.add(name), lifecycle),
      set: (value) => lifecycle = value,
    });
  }
  return () => {
    const names = [...read].sort();
    read.clear();
    return names;
  };
}

for (const quorum of ["majority", "fencing", "survivor"] as const) {
  Deno.test(`${quorum}: an event reviews only its group and the related groups`, () => {
    const pair = { nodes: ["a", "b"], witnesses: [], quorum };
    const world = runningWorld(quorum === "majority" ? {} : pair);
    const state = world.node("a").state!;
    const reads = watchReads(world);
    const readFor = (event: ClusterEvent, now = state.now) => {
      step(state, now, event);
      wakeAt(state);
      tickPeriod(state);
      return reads();
    };
    const report = state.replicas.get("data")!;
    assert.deepEqual(readFor({ type: "tick" }), []);
    assert.deepEqual(readFor({ type: "failed", group: "g7", reason: "it has ended" }), ["g7"]);
    assert.deepEqual(readFor({ type: "prerequisiteRestored", group: "g2" }), ["g0", "g1", "g2"]);
    assert.deepEqual(readFor({ type: "replica", volume: "data", report }), ["web"]);
    assert.equal(readFor({ type: "reach", targets: {} }).length, 16);
    assert.equal(readFor({ type: "prerequisiteRestored", group: "g9" }, wakeAt(state)).length, 16);
  });
}

Deno.test("a stream of events for one group does not delay the end of other groups' leases", () => {
  const state = runningWorld().node("a").state!;
  const { until: leaseUntil } = state.groups.get("g9")!.lease;
  const suspends = (now: number) =>
    step(state, now, { type: "prerequisiteRestored", group: "g7" })
      .some((effect) => effect.type === "suspend" && effect.group === "g9");
  for (let now = state.now; now < leaseUntil; now += KEEPALIVE / 100) assert.ok(!suspends(now));
  assert.ok(suspends(leaseUntil));
});
