/** Banned nodes take turns at retrying a group that no other node can run. */
import assert from "node:assert/strict";
import { PROBATION } from "../../src/cluster/groups/retries.ts";
import { isLongPause, TURN } from "../../src/protocol/failure.ts";
import { DEADTIME } from "./configs.ts";
import { constrained, count, settled } from "./constraint_world.ts";
import { BAN, breakOn, cluster, RECOVERY, repair, shown, where } from "./failing_world.ts";
import { World } from "./world.ts";

/** The longest time from a failure on all nodes to a recovery in the second turn. */
const SECOND_TURN = TURN + PROBATION.first + 4 * DEADTIME;

/** The nodes that hold a group one after the other during this time. */
function owners(world: World, duration: number, group = "web"): string {
  let seen = "";
  for (const end = world.now + duration; world.now < end; world.run(DEADTIME)) {
    const owner = shown(world, "w", group).owner ?? "";
    if (!seen.endsWith(owner)) seen += owner;
  }
  return seen;
}

/** Two colocated groups that have failed one after the other on both nodes. */
function failedPartners(world = cluster({ app: { togetherWith: ["web"] } })): World {
  breakOn(world, "ab", "app");
  world.run(10 * DEADTIME);
  breakOn(world, "ab");
  return world;
}

Deno.test("a group returns on the other node when the cause has ended only there", () => {
  const world = cluster();
  breakOn(world, "ab");
  const failures = count(world, "failed", "web");
  assert.equal(owners(world, 2.5 * TURN), "aba");
  assert.equal(count(world, "failed", "web"), failures);
  repair(world, "b");
  world.until("web runs on b", () => where(world) === "running on b", SECOND_TURN);
});

Deno.test("each of three nodes has its turn", () => {
  const world = cluster({}, { nodes: [..."abcw"], witnesses: ["w"], volume: false });
  world.run(5 * DEADTIME);
  breakOn(world, "abc");
  assert.match(owners(world, 4.5 * TURN), /^a(bcab|cbac)$/);
});

Deno.test("a turn does not end while another process uses the mounts, or while that is unknown", () => {
  const world = cluster();
  const { sensors, agent } = world.node("a");
  sensors.inUse.set("web", 0);
  breakOn(world, "ab");
  assert.equal(owners(world, 2.5 * TURN), "a");
  sensors.inUse.clear();
  const dispatch = agent!.dispatch.bind(agent);
  agent!.dispatch = (event) => event.type === "usersFound" ? undefined : dispatch(event);
  assert.equal(owners(world, 2 * TURN), "a");
  agent!.dispatch = dispatch;
  world.event("a", { type: "usersFound", group: "web", isUsed: false });
  assert.equal(owners(world, TURN), "ab");
});

Deno.test("a turn does not end during an attempt", () => {
  // Breaks when a service that needs minutes to recover its data is stopped on each node.
  const { groups: [web], ...rest } = constrained({}, { failureTimeout: BAN });
  const resources = web!.resources.map((each) => ({ ...each, startTimeout: 2 * TURN }));
  const world = settled({ ...rest, groups: [{ ...web!, resources }] });
  breakOn(world, "ab");
  world.node("a").ailment.hangs = 1;
  world.run(5 * DEADTIME);
  world.node("a").ailment.hangs = 0;
  assert.equal(owners(world, 1.5 * TURN), "a");
  assert.equal(owners(world, TURN), "ab");
});

Deno.test("a node rests after its turn, unless the other node is lost", () => {
  const world = cluster();
  breakOn(world, "ab");
  world.until("b has its turn", () => where(world) === "failed on b", SECOND_TURN);
  world.run(2 * DEADTIME);
  // A node of 0.6.0 would otherwise return the group at once.
  assert.ok(isLongPause(shown(world).failures.a!.retryIn!));
  world.run(TURN / 3);
  repair(world, "a");
  world.crash("b");
  const limit = PROBATION.first + 10 * DEADTIME;
  world.until("web runs on a", () => where(world) === "running on a", limit);
});

Deno.test("colocated groups take each turn together, and neither is taken in a loop", () => {
  const world = failedPartners();
  const epochs = () => shown(world).epoch + shown(world, "w", "app").epoch;
  const [first, before] = [shown(world).owner!, epochs()];
  const other = first === "a" ? "b" : "a";
  repair(world, other);
  const areUp = () =>
    [where(world), where(world, "app")].every((it) => it === `running on ${other}`);
  world.until("both groups run", areUp, SECOND_TURN);
  assert.equal(epochs(), before + 2);
});

Deno.test("the repair of one group keeps its colocated group on the node too", () => {
  const world = failedPartners();
  const { owner } = shown(world);
  world.node(owner!).sensors.inUse.set("app", 0);
  assert.equal(owners(world, 2.5 * TURN), owner);
});

Deno.test("never_with groups take turns on the only remaining node", () => {
  const world = cluster({ app: { neverWith: ["web"] } });
  breakOn(world, "ab");
  breakOn(world, "ab", "app");
  const { owner } = shown(world);
  world.crash(owner === "a" ? "b" : "a");
  world.node(owner!).broken.delete("app");
  world.until("app runs", () => where(world, "app") === `running on ${owner}`, TURN + RECOVERY);
});

Deno.test("a node of 0.6.0 is given the turn of one group, but not that of colocated groups", () => {
  for (const groups of [{}, { app: { togetherWith: ["web"] } }]) {
    const world = new World({
      config: constrained(groups, { failureTimeout: BAN }),
      wire: (frame) =>
        JSON.parse(JSON.stringify(frame, (key, it) => key === "lastTurn" ? undefined : it)),
    });
    world.startAll();
    world.run(10 * DEADTIME);
    if ("app" in groups) failedPartners(world);
    else breakOn(world, "ab");
    assert.equal(owners(world, 1.5 * TURN).length, "app" in groups ? 1 : 2);
  }
});

/** A failed group on a, whose other node hears nobody. */
function besideDeafNode(isRepairing = false): World {
  const world = cluster({}, { volume: false });
  for (const route of ["a>b", "w>b"]) world.cuts.add(route);
  world.run(4 * DEADTIME);
  if (isRepairing) world.node("a").sensors.inUse.set("web", 0);
  breakOn(world, "a");
  world.run(4 * DEADTIME);
  return world;
}

Deno.test("a group is released only once a turn for a node that is out of contact", () => {
  const world = besideDeafNode();
  const { epoch, owner } = shown(world);
  assert.equal(owner, "a");
  world.run(TURN / 2);
  assert.equal(shown(world).epoch, epoch);
  world.until("a releases web", () => shown(world).owner === null, TURN);
});

Deno.test("a group is not released during a repair for a node that is out of contact", () => {
  const world = besideDeafNode(true);
  const { epoch } = shown(world);
  world.run(1.5 * TURN);
  assert.deepEqual([shown(world).epoch, where(world)], [epoch, "failed on a"]);
});
