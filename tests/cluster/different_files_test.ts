/**
 * Nodes that run different files. Each edit is rolled out to every subset of the nodes, under every
 * kind of cut. No resource may ever run twice, and all groups must run once the rollout is finished
 * and once it is rolled back.
 */
import assert from "node:assert/strict";
import type { Config, GroupConfig } from "../../src/config/types.ts";
import { DEADTIME, makeConfig, type Shape } from "./configs.ts";
import {
  CHECKED,
  edited,
  execute,
  MODES,
  reason,
  restartAgent,
  runsAndStays,
  started,
  stopAgent,
  submit,
} from "./operator.ts";
import type { World } from "./world.ts";

/** Group web runs on a, and group app on b. The resource `process:job` belongs to one of them. */
function withJob(group: string | null, shape: Shape = {}): Config {
  const config = makeConfig({ ...shape, groups: ["app"] });
  const job = { ...config.groups[1]!.resources[0]!, id: "process:job" };
  return edited(config, `job in ${group}`, ({ name, resources }) => ({
    prefer: [name === "web" ? "a" : "b"],
    resources: name === group ? [...resources, job] : resources,
  }));
}

const notVolume = ({ resources }: GroupConfig) => resources.filter(({ kind }) => kind !== "volume");
const renamed = (config: Config) => edited(config, "renamed", () => ({ name: "www" }));
const withoutVolume = (config: Config): Config => ({
  ...edited(config, "no volume", (group) => ({ resources: notVolume(group) })),
  volumes: [],
});

const EDITS: Readonly<Record<string, (shape: Shape) => readonly [Config, Config]>> = {
  "a volume is removed": (shape) => [makeConfig(shape), withoutVolume(makeConfig(shape))],
  "a group is renamed": (shape) => [makeConfig(shape), renamed(makeConfig(shape))],
  "a group without volumes is renamed": (shape) => {
    const config = makeConfig({ ...shape, volume: false });
    return [config, renamed(config)];
  },
  "a service moves to another group": (shape) => [withJob("web", shape), withJob("app", shape)],
};

/** The nodes on which a resource answers, in whichever group. */
function holders(world: World, id: string): string[] {
  return [...world.nodes.values()].filter(({ agent }) =>
    [...agent?.groups ?? []].some(([name, { services }]) => {
      const resources = notVolume(agent!.state.groups.get(name)!.config);
      return services[resources.findIndex((resource) => resource.id === id)]?.answers;
    })
  ).map(({ name }) => name);
}

/** A cluster that fails the test as soon as a resource runs twice. */
function watched(config: Config, options = {}): World {
  const world = started(config, options);
  // The world's checker of writes follows the first file only.
  world.client.stop();
  world.watch = () => {
    for (const id of ["process:web", "process:app", "process:job"]) {
      const nodes = holders(world, id);
      if (nodes.length > 1) assert.fail(`${id} runs on ${nodes.join(" and ")}\n${world.story()}`);
    }
  };
  world.run(DEADTIME / 2);
  assert.deepEqual(holders(world, "process:web"), ["a"]);
  return world;
}

function rollOut(world: World, config: Config, nodes: readonly string[]): void {
  for (const node of nodes) {
    world.copy(config, [node], false);
    restartAgent(world, node, 1.5 * DEADTIME);
  }
}

function assertRuns(world: World, { groups }: Config, when: string): void {
  const runs = runsAndStays(world, groups.map(({ name }) => name), 20 * DEADTIME);
  assert.ok(runs, `a group is down ${when}\n${world.story()}`);
}

const CUTS: readonly (readonly [string, ...string[]])[] = [["a"], ["a", "b"], ["a", "b", "w"]];
const RESTARTED = [["b"], ["w", "b"], ["a"], ["w", "a"]];

for (const [name, edit] of Object.entries(EDITS)) {
  const [before, after] = edit(MODES.majority);
  Deno.test(`no resource runs twice under any cut while ${name}`, () => {
    for (const [node, ...others] of CUTS) {
      for (const nodes of RESTARTED) {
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

Deno.test("a sole owner that is cut off keeps its resources from nodes that have all been restarted", () => {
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

Deno.test("a sole owner without a quorum does not start a resource that it has gained", () => {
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

Deno.test("a move to a node whose file would double a resource is refused", () => {
  const world = watched(withJob("web"), CHECKED);
  rollOut(world, withJob("app"), ["b"]);
  assert.match(
    execute(world, "w", { type: "move", group: "app", to: "b" }) ?? "",
    /b cannot run app now: it would run process:job a second time, .* in group web/,
  );
  assert.deepEqual([world.owner("web"), world.owner("app")], ["a", "a"]);
});

Deno.test("of two nodes that start with different files at once, one runs both groups", () => {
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

Deno.test("a pushed file adds no resource that another node still runs in its old group", () => {
  const world = watched(withJob("web"));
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

Deno.test("survivors that ran one service in two groups end one of them when they reunite", () => {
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

/** Stops all agents together, and starts these with another file. */
function restartAll(world: World, config: Config, nodes: readonly string[]): void {
  for (const node of world.nodes.keys()) world.event(node, { type: "shutdown" });
  world.run(8 * DEADTIME);
  world.copy(config, [...world.nodes.keys()]);
  for (const node of nodes) world.start(node);
}

for (const returning of [["a", "b", "w"], ["b", "w"]]) {
  Deno.test(`a replica that missed the life of a renamed group is not served by ${returning}`, () => {
    // Breaks when the rollback trusts the in-sync set in the record of the old name.
    const config = makeConfig();
    const world = watched(config);
    world.mayLose();
    restartAll(world, renamed(config), ["a", "b", "w"]);
    const register = world.node("a").state!.registers.get("group:www")!;
    world.watch = () => {
      if (register.attempt?.change && world.node("b").agent) world.crash("b");
    };
    world.until("www runs", () => world.owner("www") === "a", 20 * DEADTIME);
    world.watch = () => assert.notEqual(world.owner(), "b");
    restartAll(world, config, returning);
    world.run(15 * DEADTIME);
    assert.equal(world.owner(), returning.includes("a") ? "a" : null);
  });
}

Deno.test("a partition leaves one node of a pair running, however their files differ", () => {
  const config = withJob(null, { ...MODES.fencing, volume: false });
  const [web] = config.groups;
  for (const change of [{ groups: [web!] }, { nodes: config.nodes.toReversed() }]) {
    const world = started(config);
    rollOut(world, { ...config, ...change, hash: "other" }, ["b"]);
    assert.equal(execute(world, "a", { type: "move", group: "web", to: "b" }), null);
    world.run(DEADTIME);
    world.cut("a", ["b"]);
    assert.ok(runsAndStays(world, ["web"], 10 * DEADTIME), world.story());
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

Deno.test("two servers that take their groups at the same moment never start one resource twice", () => {
  // Breaks when an accepted take counts as a lease before the voters' reservations are heard.
  for (let seed = 1; seed <= 6; seed++) {
    const world = watched(withJob("web", { volume: false }), { seed });
    for (const group of ["web", "app"]) execute(world, "w", { type: "stop", group });
    rollOut(world, withJob("app", { volume: false }), ["b"]);
    submit(world, "a", { type: "start", group: "web" });
    submit(world, "b", { type: "start", group: "app" });
    world.run(DEADTIME);
    assertRuns(world, world.config, `with seed ${seed}`);
  }
});

Deno.test("a group runs again whose volume was used and then dropped under another name", () => {
  const config = makeConfig();
  const world = watched(config);
  const dropped = { ...withoutVolume(renamed(config)), hash: "dropped" };
  for (const next of [renamed(config), dropped, config]) {
    rollOut(world, next, ["w", "b", "a"]);
    assertRuns(world, next, `with the file ${next.hash}`);
  }
});
