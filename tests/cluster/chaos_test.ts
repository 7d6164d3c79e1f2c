import assert from "node:assert/strict";
import { DEADTIME, makeConfig, type Shape } from "./configs.ts";
import { FENCE_WORKS } from "./devices.ts";
import { World } from "./world.ts";
import { sized } from "../size.ts";

/**
 * Injects random crashes (including between any two effects), partitions, one-way cuts, pauses,
 * clock drift, commands, and lost, duplicated or reordered packets.
 *
 * The world continuously checks that at most one node serves (P3), that chosen values form one
 * chain, that no ballot has two values, that known-chosen values really are chosen, and that a
 * promoted replica has every acknowledged write (P1, P2).
 */
function chaos(
  seed: number,
  shape: Shape,
  rounds: number,
  prepare: (world: World) => void = () => {},
  also: (world: World, name: string) => void = () => {},
): World {
  const world = new World({ config: makeConfig(shape), seed, drift: seed % 2 === 0 });
  prepare(world);
  const random = () => world.random();
  const names = [...world.nodes.keys()];
  const pick = () => names[Math.floor(random() * names.length)]!;
  world.startAll();
  world.loss = random() < 0.5 ? 0.05 : 0;
  world.duplication = 0.05;
  world.delay = [0.5, random() < 0.3 ? 150 : 5];
  world.run(2 * DEADTIME);
  for (let round = 0; round < rounds; round++) {
    disturb(world, pick(), pick(), round);
    if (random() < 0.1) also(world, pick());
    for (const name of names) if (!world.node(name).state && random() < 0.6) world.start(name);
    world.run(random() * 2500);
  }
  return world;
}

function disturb(world: World, name: string, other: string, round: number): void {
  const random = () => world.random();
  const node = world.node(name);
  const command = (id: number, rest: Parameters<World["event"]>[1]) =>
    node.state && id >= 0 && world.event(name, rest);
  switch (Math.floor(random() * 12)) {
    case 0:
    case 1:
      return node.state ? world.crash(name) : undefined;
    case 2:
    case 3:
      node.fuse = Math.floor(random() * 40);
      return;
    case 4:
    case 5:
      return world.cut(
        name,
        [...world.nodes.keys()].filter((each) => each !== name && random() < 0.7),
      );
    case 6:
      if (name !== other) world.cuts.add(`${name}>${other}`);
      return;
    case 7:
      return node.state ? world.pause(name, random() * 3 * DEADTIME, random() < 0.3) : undefined;
    case 8:
      return world.heal();
    case 9:
      command(round, {
        type: "command",
        id: round,
        command: random() < 0.6
          ? { type: "move", group: "web" }
          : { type: "standby", node: other, on: random() < 0.5 },
      });
      return;
    case 10:
      world.loss = random() < 0.3 ? 0.3 : 0;
      return;
    case 11:
      command(
        round,
        random() < 0.5 ? { type: "shutdown" } : { type: "failed", group: "web", reason: "chaos" },
      );
      return;
  }
}

/** Removes all faults, bans and standby modes, and checks that every group then runs. */
function heal(world: World): void {
  world.heal();
  world.fenceDevice = () => FENCE_WORKS;
  world.loss = 0;
  world.delay = [0.5, 5];
  let id = 1000;
  for (const node of world.nodes.values()) {
    node.fuse = -1;
    if (!node.state) world.start(node.name);
  }
  world.run(3 * DEADTIME);
  for (const node of world.nodes.values()) {
    if (!node.state) world.start(node.name);
  }
  world.run(3 * DEADTIME);
  const [first] = world.nodes.keys();
  for (const { name } of world.nodes.values()) {
    const command = { type: "standby", node: name, on: false } as const;
    world.event(first!, { type: "command", id: id++, command });
  }
  const cleanup = { type: "cleanup", group: "web" } as const;
  world.event(first!, { type: "command", id: id++, command: cleanup });
  const { commands } = world.node(first!);
  world.until("all commands are answered", () => {
    for (let each = 1000; each < id; each++) if (!commands.has(each)) return false;
    return true;
  }, 5 * DEADTIME);
  for (let each = 1000; each < id; each++) assert.equal(commands.get(each), null);
  for (const { name } of world.config.groups) {
    world.until(`somebody serves ${name}`, () => world.owner(name) !== null, 15 * DEADTIME);
  }
}

function campaign(
  shape: Shape,
  seeds: number,
  rounds: number,
  prepare?: (world: World) => void,
  also?: (world: World, name: string) => void,
): void {
  for (let seed = 1; seed <= sized(Math.ceil(seeds / 5), seeds); seed++) {
    try {
      const world = chaos(seed, shape, rounds, prepare, also);
      heal(world);
      // The group must then stay on its node, in the same epoch.
      world.run(5 * DEADTIME);
      const owner = world.owner();
      const { epoch } = world.view(owner!).groups[0]!;
      world.run(5 * DEADTIME);
      assert.equal(world.owner(), owner, "the group moved though nothing happened");
      assert.equal(world.view(owner!).groups[0]!.epoch, epoch);
    } catch (error) {
      throw new Error(`seed ${seed}: ${(error as Error).message}`, { cause: error });
    }
  }
}

Deno.test("chaos: two data nodes with a volume and a witness recover from random faults", () => {
  campaign({}, 80, 15);
});

Deno.test("chaos: three data nodes with two groups and immediate failback recover from random faults", () => {
  campaign(
    { witnesses: [], nodes: ["a", "b", "c"], volume: false, groups: ["aux"], failback: "now" },
    30,
    12,
  );
});

Deno.test("chaos: 16 groups, whose events are processed in batches, recover from random faults", () => {
  campaign({ groups: Array.from({ length: 15 }, (_, n) => `g${n}`) }, 9, 12);
});

Deno.test("chaos: a cluster with five voters recovers from random faults", () => {
  campaign({ nodes: ["a", "b", "v", "w", "x"], witnesses: ["v", "w", "x"] }, 15, 12);
});

Deno.test("chaos: a two-node cluster with unreliable fence devices recovers from random faults", () => {
  // The world continuously checks that only one node serves, and that it has every acknowledged
  // write.
  campaign(
    { nodes: ["a", "b"], witnesses: [], quorum: "fencing", fenceDelay: 300 },
    40,
    20,
    (world) => {
      world.fenceDevice = () => {
        const draw = world.random();
        const offAt = draw < 0.2 ? null : 50 + 1500 * world.random();
        const answersAt = (offAt ?? 50) + 200 * world.random();
        return { offAt, answersAt, confirmed: draw > 0.3 };
      };
    },
  );
});

/** Tells the checkers to tolerate a split brain and the loss of the writes on one side. */
function mayPart(world: World): void {
  world.allowsSplitBrain = true;
  world.allowDataLoss();
}

Deno.test("chaos: a two-node cluster in survivor mode recovers from random faults", () => {
  campaign({ nodes: ["a", "b"], witnesses: [], quorum: "survivor" }, 60, 15, mayPart);
});

Deno.test("chaos: a cluster recovers from random faults mixed with forced promotions", () => {
  // Breaks when a promotion begins an era in which no node can make progress.
  let id = 2000;
  for (const { nodes, witnesses, quorum } of SHAPES) {
    campaign({ nodes, witnesses, quorum, fenceDelay: 300 }, 30, 15, mayPart, (world, name) => {
      world.event(name, { type: "command", id: id++, command: { type: "promote", group: "web" } });
    });
  }
});

const SHAPES = [
  { nodes: ["a", "b", "w"], witnesses: ["w"], quorum: "majority" },
  { nodes: ["a", "b"], witnesses: [], quorum: "fencing" },
  { nodes: ["a", "b", "v", "w", "x"], witnesses: ["v", "w", "x"], quorum: "majority" },
] as const;

Deno.test("two simulations with the same seed produce identical logs", () => {
  // Breaks when the core reads a clock or uses unseeded randomness, so that failures cannot be
  // replayed.
  const run = () => {
    const world = chaos(7, {}, 10);
    return JSON.stringify(
      [...world.nodes.values()].map(({ notes, voterLog }) => [notes, voterLog]),
    );
  };
  assert.equal(run(), run());
});
