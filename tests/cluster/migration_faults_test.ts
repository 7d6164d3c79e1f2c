/**
 * A live migration with one fault or one further command at each of its steps. The simulated guest
 * checks invariant V6 all the while, and must run on exactly one node at the end.
 */
import assert from "node:assert/strict";
import type { OperatorCommand } from "../../src/protocol/operator_command.ts";
import type { Guest } from "../../src/sim/machine/guests.ts";
import { DEADTIME } from "./configs.ts";
import { isSampled, sized } from "../size.ts";
import { MOVE, settle, STANDBY, withGuest } from "./migrating.ts";
import { execute, logged, MODES, submit } from "./operator.ts";
import type { World } from "./world.ts";

type Fault = (world: World, guest: Guest) => void;

const LONG = 2.5 * DEADTIME;
const UNSTANDBY = { ...STANDBY, on: false };

function faultsOf(node: string, other: string): Record<string, Fault> {
  return {
    [`power loss of ${node}`]: (world) => world.node(node).kill(true),
    [`death of the agent of ${node}`]: (world) => world.crash(node),
    [`restart of the agent of ${node}`]: (world) => {
      world.crash(node);
      world.node(node).startAfter(50);
    },
    [`shutdown of ${node}`]: (world) => world.event(node, { type: "shutdown" }),
    [`pause of ${node}`]: (world) => world.pause(node, LONG),
    [`isolation of ${node}`]: (world) => world.cut(node, [other, "w"]),
    [`cut from ${node} to ${other}`]: (world) => world.cuts.add(`${node}>${other}`),
    [`crash of QEMU on ${node}`]: (_, guest) => guest.destroy(node),
  };
}

const commands = (...all: OperatorCommand[]): Fault => (world) => {
  for (const command of all) {
    execute(world, "b", command);
    world.run(DEADTIME / 2);
  }
};

const FAULTS: Record<string, Fault> = {
  ...faultsOf("a", "b"),
  ...faultsOf("b", "a"),
  "stop and start": commands({ type: "stop", group: "web" }, { type: "start", group: "web" }),
  "cold move": commands({ ...MOVE, cold: true }),
};

/** None of these may cost the guest its memory. */
const HARMLESS: Record<string, Fault> = {
  "power loss of the witness": (world) => world.nodes.get("w")?.kill(true),
  "unmove": commands({ type: "unmove", group: "web" }),
  "unstandby": commands(UNSTANDBY),
  "move back": commands({ ...MOVE, to: "a" }),
  "cleanup": commands({ type: "cleanup", group: "web" }),
  "maintenance": commands({ type: "maintenance", on: true }, { type: "maintenance", on: false }),
};

/** The times just after each step of the migration. */
function stepsOf({ world, guest }: ReturnType<typeof withGuest>): number[] {
  const [began, times] = [world.now, new Set<number>()];
  let seen = "";
  world.watch = () => {
    const groups = ["a", "b"].map((node) => world.node(node).state!.groups.get("web")!);
    const steps = groups.map((
      { phase, migration: { departure, arrival } },
    ) => [phase, departure?.step, arrival?.step]);
    const progress = [steps, guest.copies, guest.runsOn].join(";");
    if (progress !== seen) times.add(world.now - began + 1e-6);
    seen = progress;
  };
  world.run(DEADTIME);
  assert.ok(times.size >= 8, `the migration has only ${times.size} steps`);
  return [...times];
}

const CASES = [
  ["majority", MOVE, null],
  ["majority", MOVE, "confirm"],
  ["majority", STANDBY, null],
  ["fencing", MOVE, null],
] as const;

for (const [mode, command, failsAt] of CASES) {
  const outcome = failsAt === null ? "succeeds" : "fails after the copy";
  Deno.test(`${mode}: the cluster recovers from a fault at any step of a ${command.type} whose migration ${outcome}`, () => {
    const begin = () => {
      const trial = withGuest(MODES[mode], {});
      trial.guest.failsAt = failsAt;
      submit(trial.world, "b", command);
      return trial;
    };
    let index = 0;
    for (const time of stepsOf(begin())) {
      for (const [name, inject] of Object.entries({ ...FAULTS, ...HARMLESS })) {
        if (!isSampled(index++, 5)) continue;
        const { world, guest } = begin();
        const when = `after the ${name} at ${time.toFixed(1)} ms`;
        world.run(time);
        inject(world, guest);
        world.run(LONG + DEADTIME / 5);
        if (command === STANDBY && name in FAULTS) execute(world, "w", UNSTANDBY);
        world.until(`the guest runs ${when}`, () => guest.runsOn.length > 0, 20 * DEADTIME);
        world.heal();
        settle(world, guest, when);
        if (name in HARMLESS) {
          assert.equal(guest.boots, 1, `rebooted ${when}\n${world.recentEvents()}`);
        }
      }
    }
  });
}

Deno.test("three nodes recover from random faults, commands and packet loss during migrations", () => {
  const nodes = ["a", "b", "w"];
  const faults = nodes.flatMap((node, at) => Object.values(faultsOf(node, nodes.at(at - 1)!)));
  let migrations = 0;
  for (let seed = 1; seed <= sized(10, 600); seed++) {
    const { world, guest } = withGuest({ witnesses: [], failureTimeout: DEADTIME }, {
      seed,
      drift: true,
    });
    const pick = <T>(all: readonly T[]) => all[Math.floor(world.random() * all.length)]!;
    const repair = () => {
      world.heal();
      for (const node of world.nodes.values()) node.startAfter(0);
    };
    Object.assign(world, { loss: pick([0, 0.3]), duplication: 0.1, delay: [0.5, pick([2, 40])] });
    for (const node of world.nodes.values()) node.voteDisk.latency = pick([null, [1, 60] as const]);
    for (let round = 0; round < 25; round++) {
      guest.failsAt = pick([null, null, "confirm"] as const);
      submit(world, pick(nodes), { ...MOVE, to: pick(nodes), cold: world.random() < 0.1 });
      world.run(world.random() * DEADTIME / 2);
      if (world.random() < 0.5) pick(faults)(world, guest);
      world.run(world.random() ** 2 * LONG);
      repair();
    }
    world.loss = 0;
    world.run(5 * DEADTIME);
    repair();
    settle(world, guest, `with seed ${seed}`);
    migrations += logged(world, "migrated");
  }
  assert.ok(migrations > 10, `only ${migrations} migrations have succeeded`);
});
