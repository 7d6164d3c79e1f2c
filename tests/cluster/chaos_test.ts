import assert from "node:assert/strict";
import { DEADTIME, makeConfig, type Shape } from "./configs.ts";
import { FENCE_WORKS } from "./devices.ts";
import { World } from "./world.ts";
import { sized } from "../size.ts";

/**
 * Random crashes (between any two effects too), cuts, one-way cuts, pauses, clock drift, loss, doubling,
 * reordering, commands; then everything is healed and the group must be served again. The world checks
 * all the while: at most one node serves (P3), chosen values form one chain, no ballot has two values,
 * "known chosen" is true, a promoted replica holds every acknowledged write (P1, P2).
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

/** Nothing disturbs any more, nothing is in standby or failed: somebody has to serve. */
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
      // And it stays so: nothing flaps.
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

Deno.test("chaos: two data nodes and a witness, one volume", () => {
  campaign({}, 80, 15);
});

Deno.test("chaos: three data nodes without a volume, two groups, failback now", () => {
  campaign(
    { witnesses: [], nodes: ["a", "b", "c"], volume: false, groups: ["aux"], failback: "now" },
    30,
    12,
  );
});

Deno.test("chaos: so many groups that their events share steps", () => {
  campaign({ groups: Array.from({ length: 15 }, (_, n) => `g${n}`) }, 9, 12);
});

Deno.test("chaos: five voters", () => {
  campaign({ nodes: ["a", "b", "v", "w", "x"], witnesses: ["v", "w", "x"] }, 15, 12);
});

Deno.test("chaos: a pair that fences, with devices that work, fail and lose their answer", () => {
  // The world checks all the while that one serves, and that it holds what was acknowledged.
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

/** What two may write apart is given up by a person. */
function mayPart(world: World): void {
  world.mayDouble = true;
  world.mayLose();
}

Deno.test("chaos: a pair in which each goes on alone", () => {
  campaign({ nodes: ["a", "b"], witnesses: [], quorum: "survivor" }, 60, 15, mayPart);
});

Deno.test("chaos: a person forces promotions", () => {
  // Breaks when an era begins that nobody can go on in.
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

Deno.test("the same seed gives the same run", () => {
  // Breaks when the core reads a clock or draws a random number of its own: failures could not be replayed.
  const run = () => {
    const world = chaos(7, {}, 10);
    return JSON.stringify(
      [...world.nodes.values()].map(({ notes, voterLog }) => [notes, voterLog]),
    );
  };
  assert.equal(run(), run());
});
