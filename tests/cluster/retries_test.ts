/** A failed group that no other node can run stays on a banned node, which retries it. */
import assert from "node:assert/strict";
import { canFailOver } from "../../src/agent/group_placement.ts";
import { PROBATION } from "../../src/cluster/groups/retries.ts";
import type { Config } from "../../src/config/types.ts";
import { MAX_RETRY_PAUSE } from "../../src/protocol/failure.ts";
import { DEADTIME } from "./configs.ts";
import { ask, constrained, count, places, settled } from "./constraint_world.ts";
import {
  BAN,
  breakOn,
  cluster,
  RECOVERY,
  repair,
  resourcesOn,
  shown,
  where,
} from "./failing_world.ts";
import { edited, execute } from "./operator.ts";
import { World } from "./world.ts";

for (const how of ["start", "exit"] as const) {
  Deno.test(`a service that fails at each ${how} stays failed, and returns after a repair`, () => {
    // Breaks when a start that does not last counts as a recovery, which sends alerts at each retry.
    const world = cluster();
    world.node("a").sensors.inUse.set("web", 0);
    breakOn(world, "ab", "web", how);
    world.run(4 * DEADTIME);
    const { epoch, failed } = shown(world);
    const logged = () => ["failed", "running", "retrying"].map((it) => count(world, it, "web"));
    const before = logged();
    world.watch = () => assert.equal(world.node("a").plane!.state.role, "Primary");
    for (let second = 0; second < 100; second++) {
      world.run(1000);
      for (const node of "abw") {
        const group = shown(world, node);
        assert.deepEqual([group.state, group.owner, group.epoch], ["failed", "a", epoch]);
        assert.deepEqual([group.failed, group.why.why.rule], [failed, "retrying"]);
        assert.ok(group.failures.a!.retryIn! <= MAX_RETRY_PAUSE + 1);
      }
    }
    assert.deepEqual(Object.keys(failed), ["a", "b"]);
    assert.deepEqual(logged(), before);
    repair(world, "ab");
    world.until("web runs again", () => where(world) === "running on a", RECOVERY);
    world.run(DEADTIME);
    assert.deepEqual(Object.keys(shown(world).failed), ["b"]);
  });
}

Deno.test("a group returns at once to the node on which it has served, whatever is preferred", () => {
  const world = cluster();
  assert.equal(ask(world, { type: "move", group: "web", to: "b" }), null);
  assert.equal(ask(world, { type: "unmove", group: "web" }), null);
  world.run(5 * DEADTIME);
  // The service appears to start on a, so only the length of its run shows that b is better.
  world.node("a").broken.set("web", "exit");
  world.node("b").agent!.groups.get("web")!.services[0]!.die();
  world.run(4 * DEADTIME);
  assert.equal(resourcesOn(world, "b"), "running,running");
  world.until("web runs on b", () => where(world) === "running on b", PROBATION.first);
});

Deno.test("a group can fail over to a banned node only if it has served for longer there", () => {
  // Breaks when a service that never answers on its new node is left there until the other ban ends.
  const world = cluster();
  world.run(10 * DEADTIME);
  breakOn(world, "a");
  assert.equal(where(world), "running on b");
  assert.ok(canFailOver(world.node("b").state!, "web"));
  world.run(15 * DEADTIME);
  assert.ok(!canFailOver(world.node("b").state!, "web"));
});

Deno.test("a retry that fails for a new reason is reported beside the first cause", () => {
  const world = cluster();
  breakOn(world, "ab");
  assert.match(shown(world).failures.a!.reason, /it exited unexpectedly/);
  assert.match(shown(world).failures.a!.latest!, /did not start: process:web is broken/);
  const fail = (symptom: string) => {
    const facts = { resource: "process:web", symptom, retry: "soon" } as const;
    world.event("a", { type: "failed", group: "web", reason: symptom, facts });
    return shown(world, "a").failures.a!.latest;
  };
  assert.deepEqual([fail("it exited"), fail("it exited unexpectedly")], ["it exited", undefined]);
});

Deno.test("a failed group moves when another node can run it", () => {
  const world = cluster();
  assert.equal(ask(world, { type: "standby", node: "b", on: true }), null);
  world.run(DEADTIME);
  const { epoch } = shown(world);
  breakOn(world, "a");
  assert.deepEqual([where(world), shown(world).epoch], ["failed on a", epoch]);
  assert.equal(ask(world, { type: "standby", node: "b", on: false }), null);
  world.until("web runs on b", () => where(world) === "running on b", 4 * DEADTIME);
});

Deno.test("a retry that hangs does not keep the group from another node", () => {
  const { groups: [web], ...rest } = constrained({}, { failureTimeout: BAN });
  const resources = web!.resources.map((each) => ({ ...each, startTimeout: BAN }));
  const world = settled({ ...rest, groups: [{ ...web!, resources }] });
  world.crash("b");
  breakOn(world, "a");
  world.node("a").ailment.hangs = 1;
  world.run(10 * DEADTIME);
  assert.equal(resourcesOn(world, "a"), "running,starting");
  world.start("b");
  world.until("web runs on b", () => where(world) === "running on b", 10 * DEADTIME);
});

Deno.test("a group that keeps failing after its recovery must run for longer, until a cleanup", () => {
  // Breaks when a service that crashes ten seconds after each start sends alerts without end.
  const world = cluster();
  world.crash("b");
  world.run(5 * DEADTIME);
  const recovery = () => {
    world.node("a").agent!.groups.get("web")!.services[0]!.die();
    world.until("web has failed", () => where(world) === "failed on a", DEADTIME);
    const began = world.now;
    world.until("web runs again", () => where(world) === "running on a", 2 * PROBATION.longest);
    return Math.floor((world.now - began) / PROBATION.first);
  };
  assert.deepEqual([recovery(), recovery(), recovery()], [1, 2, 4]);
  assert.equal(ask(world, { type: "cleanup", group: "web" }), null);
  world.run(DEADTIME);
  assert.equal(recovery(), 1);
});

Deno.test("a costly retry is not awaited if another node can retry, or a prerequisite returns", () => {
  for (const other of ["banned", "down"]) {
    const world = cluster();
    world.node("a").sensors.inUse.set("web", 0);
    breakOn(world, "ab");
    if (other === "down") world.crash("b");
    world.run(70 * DEADTIME);
    world.event("a", { type: "failed", group: "web", reason: "busy", facts: { retry: "late" } });
    repair(world, "ab");
    if (other === "down") world.event("a", { type: "prerequisiteRestored", group: "web" });
    const expected = `running on ${other === "down" ? "a" : "b"}`;
    world.until(expected, () => where(world) === expected, PROBATION.first + 2 * DEADTIME);
  }
});

Deno.test("the other node is tried again when its ban ends", () => {
  const world = cluster({}, { failureTimeout: 20 * DEADTIME });
  breakOn(world, "ab");
  repair(world, "b");
  world.until("web runs on b", () => where(world) === "running on b", 20 * DEADTIME);
});

Deno.test("the remaining node retries a group whose last resort has died", () => {
  const world = cluster();
  breakOn(world, "ab");
  repair(world, "b");
  world.crash("a");
  world.until("web runs on b", () => where(world) === "running on b", RECOVERY);
});

Deno.test("a failed group is released for a healthy node that only the witness can reach", () => {
  const world = cluster({ app: {} });
  world.cut("a", ["b"]);
  world.run(4 * DEADTIME);
  breakOn(world, "a", "app");
  world.until("app runs on b", () => where(world, "app") === "running on b", RECOVERY);
});

Deno.test("a failed group keeps its volumes when the other node dies, or lacks its data", () => {
  for (const lose of [(it: World) => it.crash("b"), (it: World) => it.cut("a", ["b"])]) {
    const world = cluster();
    breakOn(world, "ab");
    world.run(4 * DEADTIME);
    world.watch = () => assert.equal(world.node("a").plane!.state.role, "Primary");
    lose(world);
    world.run(RECOVERY);
    assert.equal(where(world), "failed on a");
  }
});

Deno.test("the only up-to-date replica retries its group without a quorum", () => {
  const world = cluster();
  world.crash("b");
  world.run(5 * DEADTIME);
  world.crash("w");
  breakOn(world, "a");
  assert.equal(shown(world, "a").state, "failed");
  repair(world, "a");
  world.until("web runs again", () => shown(world, "a").state === "running", RECOVERY);
});

Deno.test("a cleanup retries at once, and stops no volume", () => {
  const world = cluster();
  breakOn(world, "ab");
  world.run(40 * DEADTIME);
  repair(world, "ab");
  const { epoch } = shown(world);
  assert.equal(ask(world, { type: "cleanup", group: "web" }), null);
  world.until("web runs again", () => where(world) === "running on a", DEADTIME);
  assert.deepEqual([shown(world).epoch, shown(world).failed], [epoch, {}]);
});

Deno.test("maintenance mode and a stop suspend the retries", () => {
  const world = cluster();
  world.node("a").sensors.inUse.set("web", 0);
  breakOn(world, "ab");
  assert.equal(ask(world, { type: "maintenance", on: true }), null);
  world.run(DEADTIME);
  repair(world, "ab");
  world.run(RECOVERY);
  assert.equal(resourcesOn(world, "a"), "running,stopped");
  breakOn(world, "ab");
  assert.equal(ask(world, { type: "maintenance", on: false }), null);
  world.run(2 * DEADTIME);
  assert.equal(ask(world, { type: "stop", group: "web" }), null);
  repair(world, "ab");
  world.run(RECOVERY);
  assert.deepEqual([where(world), resourcesOn(world, "a")], ["stopped on a", "running,stopped"]);
  assert.equal(ask(world, { type: "start", group: "web" }), null);
  assert.equal(where(world), "running on a");
});

Deno.test("standby mode empties a node that retries a group", () => {
  const world = cluster();
  breakOn(world, "ab");
  assert.equal(ask(world, { type: "standby", node: "a", on: true }), null);
  world.run(2 * DEADTIME);
  assert.deepEqual([where(world), resourcesOn(world, "a")], ["failed on b", "stopped,stopped"]);
});

Deno.test("a push that removes the broken resource or the volume takes effect during the retries", () => {
  for (const kept of [0, 1]) {
    const world = cluster();
    breakOn(world, "ab");
    if (kept === 1) repair(world, "ab");
    const next = edited(
      world.config,
      "next",
      ({ resources }) => ({ resources: [resources[kept]!] }),
    );
    world.copy(next, ["a", "b", "w"]);
    assert.equal(execute(world, "a", { type: "push", hash: "next" }), null);
    world.until("web runs again", () => shown(world).state === "running", RECOVERY);
  }
});

const FORBIDDING: Record<string, (world: World) => void> = {
  "a hard error": (world) =>
    world.event("a", { type: "failed", group: "web", reason: "fatal", facts: { retry: "never" } }),
  "a self-reset": (world) => {
    world.node("a").sensors.barred = { group: "web", reason: "reset", failures: 1, cleanups: 0 };
    world.crash("a");
    world.start("a");
  },
  "a costly failure": (world) =>
    world.event("a", { type: "failed", group: "web", reason: "fsck", facts: { retry: "late" } }),
};

for (const [name, fail] of Object.entries(FORBIDDING)) {
  Deno.test(`a group does not return to a node that is banned after ${name}`, () => {
    const world = cluster();
    world.node("b").broken.set("web", "start");
    fail(world);
    world.run(RECOVERY);
    assert.deepEqual([where(world), resourcesOn(world, "a")], ["failed on b", "stopped,stopped"]);
  });
}

Deno.test('with failure_timeout = "never", a failed group is not retried', () => {
  const world = cluster({}, { failureTimeout: Infinity });
  breakOn(world, "ab");
  repair(world, "ab");
  world.run(RECOVERY);
  assert.equal(where(world), "failed on null");
});

Deno.test("a costly retry waits as long as the ban, which doubles", () => {
  const { groups: [web], ...rest } = constrained({}, { failureTimeout: 40 * DEADTIME });
  const [volume, service] = web!.resources;
  const resources = [volume!, { ...service, kind: "vm" }];
  const config = { ...rest, groups: [{ ...web, resources, candidates: ["a"] }] } as Config;
  const world = settled(config);
  breakOn(world, "a");
  const pause = () => Math.round(shown(world, "a").failures.a!.retryIn! / 10_000) * 10;
  assert.deepEqual([where(world), pause()], ["failed on a", 40]);
  world.run(40 * DEADTIME);
  assert.deepEqual([where(world), pause()], ["failed on a", 80]);
});

Deno.test("a node whose heartbeat offers no retry is not chosen", () => {
  const world = new World({
    config: constrained({}, { failureTimeout: BAN }),
    wire: (frame) =>
      JSON.parse(JSON.stringify(frame, (key, it) => key === "retryIn" ? undefined : it)),
  });
  world.startAll();
  world.run(5 * DEADTIME);
  breakOn(world, "ab");
  assert.deepEqual([shown(world, "b").state, shown(world, "b").owner], ["failed", "b"]);
});

Deno.test("a colocated group does not move for a retry", () => {
  const world = cluster({ app: { togetherWith: ["web"] } });
  breakOn(world, "ab");
  const { epoch } = shown(world, "w", "app");
  world.run(RECOVERY);
  assert.deepEqual([where(world), where(world, "app")], ["failed on b", "running on b"]);
  repair(world, "ab");
  world.run(RECOVERY);
  assert.deepEqual([places(world), shown(world, "w", "app").epoch], ["b b", epoch]);
});

Deno.test("a failed group follows its partner, and gives way to a never_with group", () => {
  const partners = cluster({ app: { togetherWith: ["web"] } });
  breakOn(partners, "ab");
  assert.equal(ask(partners, { type: "move", group: "app", to: "a" }), null);
  partners.run(4 * DEADTIME);
  assert.deepEqual([where(partners), where(partners, "app")], ["failed on a", "running on a"]);

  const rivals = cluster({ app: { neverWith: ["web"] } });
  breakOn(rivals, "ab");
  assert.deepEqual([where(rivals), where(rivals, "app")], ["failed on b", "running on a"]);
  rivals.crash("a");
  rivals.until("app runs on b", () => where(rivals, "app") === "running on b", 10 * DEADTIME);
  assert.equal(resourcesOn(rivals, "b"), "stopped,stopped");
});

Deno.test("a later group does not wait for a group that is being retried", () => {
  const world = cluster({ app: { after: ["web"] } });
  breakOn(world, "ab");
  assert.equal(ask(world, { type: "move", group: "app", to: "b" }), null);
  assert.deepEqual([where(world), where(world, "app")], ["failed on a", "running on b"]);
});

Deno.test("a failed group moves to a free node if its never_with group has the preferred one", () => {
  const shape = { nodes: [..."abcw"], witnesses: ["w"], volume: false };
  const world = cluster({ app: { neverWith: ["web"] } }, shape);
  assert.equal(places(world), "a b");
  breakOn(world, "b", "app");
  assert.equal(places(world), "a c");
});
