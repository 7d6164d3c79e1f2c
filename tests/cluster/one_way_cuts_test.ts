/**
 * Every set of one-way cuts between the nodes, never healed. Wherever a quorum or a fence still
 * works, every group must run and stay in one place.
 */
import assert from "node:assert/strict";
import type { OperatorCommand } from "../../src/protocol/operator_command.ts";
import type { Config } from "../../src/config/types.ts";
import { EIO } from "../../src/sim/hardware/disk.ts";
import { DEADTIME, makeConfig, type Shape } from "./configs.ts";
import { edited, execute, MODES, runsAndStays, started } from "./operator.ts";
import type { World } from "./world.ts";

/** Two groups without volumes; the second has these ties to the first. */
function tied(shape: Shape, ties: object): Config {
  const config = makeConfig({ ...shape, volume: false, groups: ["app"] });
  return edited(config, config.hash, ({ name }) => name === "app" ? ties : {});
}

const LAYOUTS: Readonly<Record<string, (shape: Shape) => Config>> = {
  "a volume": (shape) => makeConfig(shape),
  "a volume and failback": (shape) => makeConfig({ ...shape, failback: "now" }),
  "failback without a volume": (shape) => makeConfig({ ...shape, failback: "now", volume: false }),
  "tied groups": (shape) => tied(shape, { togetherWith: ["web"], after: ["web"] }),
  "tied groups and failback": (shape) =>
    tied({ ...shape, failback: "now" }, { togetherWith: ["web"] }),
};

function setsOfCuts({ nodes }: Config): string[][] {
  const routes = nodes.flatMap((from) =>
    nodes.filter((to) => to !== from).map((to) => `${from.name}>${to.name}`)
  );
  return Array.from(
    { length: 2 ** routes.length - 1 },
    (_, index) => routes.filter((_, bit) => (index + 1) >> bit & 1),
  );
}

/** A majority needs two nodes that hear each other. */
function hasQuorum({ cluster }: Config, cuts: readonly string[]): boolean {
  return cluster.quorum !== "majority" ||
    ["ab", "aw", "bw"].some(([x, y]) => !cuts.includes(`${x}>${y}`) && !cuts.includes(`${y}>${x}`));
}

/** The sets of cuts under which a group is down or keeps moving. */
function failingCuts(config: Config, prepare: (world: World) => void = () => {}): string[] {
  const groups = config.groups.map(({ name }) => name);
  return setsOfCuts(config).filter((cuts) => hasQuorum(config, cuts)).filter((cuts) => {
    const world = started(config);
    prepare(world);
    if (config.cluster.quorum === "survivor") {
      world.allowsSplitBrain = true;
      world.allowDataLoss();
    }
    for (const cut of cuts) world.cuts.add(cut);
    world.run(3 * DEADTIME);
    return !runsAndStays(world, groups, 15 * DEADTIME);
  }).map(String);
}

for (const [mode, shape] of Object.entries(MODES)) {
  for (const [name, layout] of Object.entries(LAYOUTS)) {
    Deno.test(`${mode}: groups run and stay under every set of one-way cuts, with ${name}`, () => {
      assert.deepEqual(failingCuts(layout(shape)), []);
    });
  }
}

Deno.test("majority: with four voters, the group runs whichever voters its owner still reaches", () => {
  const config = makeConfig({ nodes: ["a", "b", "c", "w"], volume: false });
  const peers = ["b", "c", "w"];
  const ofOwner = setsOfCuts(config).filter((cuts) => cuts.every((cut) => cut.startsWith("a>")));
  // The others lose each other, too, so that a majority may need a voter that still grants to a.
  for (const more of [[], ...peers.map((node, at) => [`${node}>${peers[(at + 1) % 3]}`])]) {
    for (const cuts of ofOwner.map((own) => [...own, ...more])) {
      const works = (x: string, y: string) =>
        !cuts.includes(`${x}>${y}`) && !cuts.includes(`${y}>${x}`);
      const hasMajority = (node: string) =>
        ["a", ...peers].filter((y) => works(node, y)).length >= 3;
      if (!["a", "b", "c"].some(hasMajority)) continue;
      const world = started(config);
      for (const cut of cuts) world.cuts.add(cut);
      world.run(2 * DEADTIME);
      assert.ok(runsAndStays(world, ["web"], 15 * DEADTIME), String(cuts));
    }
  }
});

Deno.test("majority: an owner without a disk gives the group to a replica that it cannot reach", () => {
  for (const cuts of [["a>b"], ["b>a"], ["a>b", "b>a"]]) {
    const world = started(makeConfig());
    world.node("a").disk.failing = EIO;
    world.run(3 * DEADTIME);
    for (const cut of cuts) world.cuts.add(cut);
    world.until(`b serves under ${cuts}`, () => world.owner() === "b", 15 * DEADTIME);
  }
});

Deno.test("majority: a node that receives heartbeats from a serving owner cannot force a quorum", () => {
  const world = started(makeConfig({ volume: false }));
  for (const cut of ["b>a", "b>w"]) world.cuts.add(cut);
  world.run(12 * DEADTIME);
  assert.match(execute(world, "b", { type: "forceQuorum" }) ?? "", /^a is running groups with a q/);
  assert.deepEqual(world.serving(), ["a"]);
});

const HOLDS: Readonly<Record<string, OperatorCommand>> = {
  "its peer is in standby": { type: "standby", node: "b", on: true },
  "the cluster is in maintenance": { type: "maintenance", on: true },
};

for (const mode of ["fencing", "survivor"] as const) {
  for (const [name, command] of Object.entries(HOLDS)) {
    Deno.test(`${mode}: the owner keeps serving under every combination of one-way link failures while ${name}`, () => {
      const prepare = (world: World) => assert.equal(execute(world, "b", command), null);
      assert.deepEqual(failingCuts(makeConfig(MODES[mode]), prepare), []);
    });
  }
}

const TARGET = "192.0.2.254";

/**
 * Faults of one node in a two-node cluster, after which the other node must win the fencing race.
 */
const HANDICAPS: Readonly<Record<string, (world: World, node: string) => void>> = {
  "its disk": (world, node) => {
    world.node(node).disk.failing = EIO;
    world.run(4 * DEADTIME);
  },
  "its ping target": (world, node) =>
    world.event(node, { type: "reach", targets: { [TARGET]: false } }),
  "its carrier": (world, node) => world.event(node, { type: "carrier", present: false }),
};

for (const [name, harm] of Object.entries(HANDICAPS)) {
  Deno.test(`fencing: a node that has lost ${name} never wins a partition, but continues if its peer dies`, () => {
    const base = makeConfig({ ...MODES.fencing, groups: ["app"], ping: [TARGET] });
    for (const [web, app] of [["a", "a"], ["a", "b"], ["b", "a"], ["b", "b"]] as const) {
      for (const [weak, strong] of [["a", "b"], ["b", "a"]] as const) {
        const config = edited(
          base,
          "hash",
          ({ name }) => ({ prefer: [name === "web" ? web : app] }),
        );
        const harmed = () => {
          const world = started(config);
          for (const node of "ab") {
            world.event(node, { type: "reach", targets: { [TARGET]: true } });
          }
          world.run(DEADTIME / 2);
          harm(world, weak);
          return world;
        };
        const [cut, crashed] = [harmed(), harmed()];
        const story = `web on ${web}, app on ${app}, ${weak} has lost ${name}`;
        cut.cut("a", ["b"]);
        cut.until(story, () => cut.owner("web") === strong && !cut.node(weak).agent, 9 * DEADTIME);
        assert.ok(runsAndStays(cut, ["web", "app"], 5 * DEADTIME), story);
        crashed.crash(strong);
        crashed.run(DEADTIME);
        assert.ok(runsAndStays(crashed, ["app"], 9 * DEADTIME), story);
      }
    }
  });
}

Deno.test("a node reports a quorum only if frames pass both ways to enough voters", () => {
  const config = makeConfig({ volume: false });
  for (const cuts of setsOfCuts(config)) {
    const world = started(config);
    for (const cut of cuts) world.cuts.add(cut);
    world.run(2 * DEADTIME);
    for (const node of world.nodes.keys()) {
      const works = [...world.nodes.keys()].some((peer) =>
        peer !== node && !cuts.includes(`${node}>${peer}`) && !cuts.includes(`${peer}>${node}`)
      );
      assert.equal(world.view(node).quorum.have, works, `${node} under ${cuts}`);
    }
  }
});
