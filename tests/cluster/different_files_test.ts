/**
 * Nodes that run different files. Each edit is rolled out to every subset of the nodes, under every
 * kind of cut. No resource may ever run twice, and all groups must run once the rollout is finished
 * and once it is rolled back.
 */
import assert from "node:assert/strict";
import { sampledPairs } from "../size.ts";
import { DEADTIME, makeConfig } from "./configs.ts";
import {
  assertRuns,
  EDITS,
  holders,
  renamed,
  rollOut,
  watched,
  withJob,
  withoutVolume,
} from "./file_edits.ts";
import {
  CHECKED,
  execute,
  MODES,
  reason,
  restartAgent,
  runsAndStays,
  started,
  stopAgent,
  submit,
} from "./operator.ts";

const CUTS: readonly (readonly [string, ...string[]])[] = [["a"], ["a", "b"], ["a", "b", "w"]];
const RESTARTED = [["b"], ["w", "b"], ["a"], ["w", "a"]];

for (const [name, edit] of Object.entries(EDITS)) {
  const [before, after] = edit(MODES.majority);
  Deno.test(`no resource runs twice under any cut while ${name}`, () => {
    for (const [[node, ...others], nodes] of sampledPairs(CUTS, RESTARTED)) {
      for (const cutFirst of others.length === 0 ? [false] : [false, true]) {
        const world = watched(before);
        if (cutFirst) world.cut(node, others);
        world.run(cutFirst ? 1.5 * DEADTIME : 0);
        rollOut(world, after, nodes);
        world.cut(node, others);
        for (const { name: group } of after.groups) {
          submit(world, nodes.at(-1)!, { type: "move", group, to: nodes.at(-1)! });
        }
        world.run(4 * DEADTIME);
        world.heal();
        world.run(2 * DEADTIME);
        rollOut(world, after, ["w", "b", "a"].filter((each) => !nodes.includes(each)));
        assertRuns(world, after, `after ${nodes} went first, with a cut to ${others}`);
      }
    }
  });

  for (const mode of ["majority", "fencing", "survivor"] as const) {
    Deno.test(`${mode}: the groups run again after the rollback of: ${name}`, () => {
      const [before, after] = edit(MODES[mode]);
      const world = watched(before);
      for (const config of [after, before, after]) {
        rollOut(world, config, [...world.nodes.keys()].reverse());
        assertRuns(world, config, `with the file ${config.hash}`);
      }
    });
  }
}

Deno.test("restarted nodes do not start the resources of an unreachable sole owner", () => {
  // Breaks when reservations are forgotten at a restart, or end with a lease that the owner does not need.
  const world = watched(withJob("web"));
  stopAgent(world, "b");
  world.run(DEADTIME);
  world.cut("a", ["b", "w"]);
  world.copy(withJob("app"), ["b"]);
  world.start("b");
  rollOut(world, withJob("app"), ["w"]);
  world.run(10 * DEADTIME);
  assert.deepEqual(holders(world, "process:job"), ["a"]);
  assert.match(reason(world, "b", "app"), /b would run process:job a second time, because a has/);
});

Deno.test("a group runs without its only volume once its sole owner is confirmed to be off", () => {
  const world = watched(makeConfig());
  const confirm = (node: string) => execute(world, node, { type: "confirmOff", node: "a" });
  stopAgent(world, "b");
  world.run(DEADTIME);
  world.crash("a");
  world.start("b");
  world.run(3 * DEADTIME);
  assert.match(confirm("b")!, /applies only to/, "the group still needs the data");
  rollOut(world, withoutVolume(makeConfig()), ["b", "w"]);
  assert.match(confirm("w")!, /applies only to/);
  world.run(12 * DEADTIME);
  assert.match(reason(world, "b", "web"), /cannot rule out.*confirm-off a" on b/);
  assert.equal(confirm("b"), null);
  assertRuns(world, withoutVolume(makeConfig()), "after the confirmation");
});

Deno.test("a sole owner without a quorum does not start a resource that was added to its group", () => {
  const world = watched(withJob("app"));
  for (const cut of ["a>b#0", "b>a#0"]) world.cuts.add(cut);
  world.client.start();
  world.run(6 * DEADTIME);
  assert.equal(world.view("a").groups[0]!.leaseUntil, Infinity);
  world.cut("a", ["b", "w"]);
  world.crash("a");
  world.copy(withJob("web"), ["a"]);
  world.start("a");
  world.run(6 * DEADTIME);
  assert.deepEqual(holders(world, "process:job"), ["b"]);
});

Deno.test("a move is refused if the target's configuration would run a resource twice", () => {
  const world = watched(withJob("web"), CHECKED);
  rollOut(world, withJob("app"), ["b"]);
  assert.match(
    execute(world, "w", { type: "move", group: "app", to: "b" }) ?? "",
    /b cannot run app now: it would run process:job a second time, .* in group web/,
  );
  assert.deepEqual([world.owner("web"), world.owner("app")], ["a", "a"]);
});

Deno.test("if two nodes start simultaneously with different configurations, one node runs both groups", () => {
  // Breaks when both gain a lease, or when both give way for ever.
  for (let seed = 1; seed <= 12; seed++) {
    const world = watched(withJob("web", { volume: false }), { seed, ...CHECKED });
    const nodes = [...world.nodes.keys()];
    for (const node of nodes) world.event(node, { type: "shutdown" });
    world.until("all stop", () => nodes.every((n) => !world.node(n).agent), 20 * DEADTIME);
    world.copy(withJob("app", { volume: false }), ["b"]);
    world.startAll();
    assertRuns(world, world.config, `with seed ${seed}`);
    assert.equal(world.owner("web"), world.owner("app"));
  }
});

Deno.test("a push starts no resource that another node still runs in its old group", () => {
  const world = watched(withJob("web"));
  // Only an undo is not refused for the layout of node a.
  world.node("w").state!.ran = [withJob("app").hash];
  for (const config of [withJob(null), withJob("app")]) {
    world.copy(config, ["a"], false);
    world.copy(config, ["b", "w"]);
    execute(world, "w", { type: "push", hash: config.hash });
  }
  world.run(2 * DEADTIME);
  assert.equal(world.view("b").config.running, withJob(null).hash);
  restartAgent(world, "a");
  assert.equal(world.view("b").config.running, withJob("app").hash);
});

Deno.test("survivor: if two groups ran one service during a partition, one of them stops when it heals", () => {
  const config = makeConfig({ ...MODES.survivor, volume: false });
  const world = started(config);
  world.copy(renamed(config), ["b"], false);
  restartAgent(world, "b");
  world.cut("a", ["b"]);
  world.run(5 * DEADTIME);
  assert.deepEqual(holders(world, "process:web"), ["a", "b"]);
  world.heal();
  world.run(6 * DEADTIME);
  assert.equal(holders(world, "process:web").length, 1);
});

Deno.test("a partition leaves one of two nodes running, however their configurations differ", () => {
  const config = withJob(null, { ...MODES.fencing, volume: false });
  const [web] = config.groups;
  for (const change of [{ groups: [web!] }, { nodes: config.nodes.toReversed() }]) {
    const world = started(config);
    rollOut(world, { ...config, ...change, hash: "other" }, ["b"]);
    assert.equal(execute(world, "a", { type: "move", group: "web", to: "b" }), null);
    world.run(DEADTIME);
    world.cut("a", ["b"]);
    assert.ok(runsAndStays(world, ["web"], 10 * DEADTIME), world.recentEvents());
  }
});

Deno.test("maintenance does not end while the owner of a since renamed group is unreachable", () => {
  const config = makeConfig({ volume: false });
  const world = watched(config);
  assert.equal(execute(world, "a", { type: "maintenance", on: true }), null);
  world.crash("a");
  rollOut(world, renamed(config), ["w", "b"]);
  assert.match(
    execute(world, "b", { type: "maintenance", on: false }) ?? "",
    /a is unreachable and may still be running web/,
  );
});

Deno.test("while configurations differ, a new owner starts its group only after a heartbeat grants the lease", () => {
  // Breaks when ACCEPTED counts as a grant, although it carries no conflicting reservations.
  let dropsGrants = false;
  const world = watched(withJob("web", { volume: false }), {
    wire: (frame) =>
      dropsGrants && frame.body.type === "HEARTBEAT"
        ? { ...frame, body: { ...frame.body, grants: {} } }
        : frame,
  });
  rollOut(world, withJob("app", { volume: false }), ["w"]);
  world.crash("a");
  dropsGrants = true;
  const group = world.node("b").state!.groups.get("web")!;
  world.until("b takes the group", () => group.phase !== "idle", 9 * DEADTIME);
  world.run(DEADTIME / 2);
  assert.equal(group.phase, "taken");
  dropsGrants = false;
  world.until("b runs the job", () => holders(world, "process:job").includes("b"), 9 * DEADTIME);
});
