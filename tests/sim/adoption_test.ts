/** The agent crashes before each of its effects while a group starts or stops, and returns at once. */
import assert from "node:assert/strict";
import type { OperatorCommand } from "../../src/protocol/operator_command.ts";
import type { TimedFault } from "../../src/sim/faults/faults.ts";
import { DEFAULT_OPTIONS } from "../../src/sim/ground/options.ts";
import { simulate } from "../../src/sim/simulation.ts";
import type { World } from "../../src/sim/world.ts";
import { isSampled } from "../size.ts";

const AT = 12_000;
/** Each operation ends within so many effects of an agent. */
const EFFECTS = 80;
/** A new lease outlives its agent only after a round of heartbeats, which takes at most this long. */
const FIRST_GRANTS = 450;
const OPTIONS = {
  ...DEFAULT_OPTIONS,
  ...{ keepalive: 400, deadtime: 2000, duration: 25_000, guards: true },
  layout: "web@n1=data,job1,ip1;app@n1=job2,ip2",
  // This enables the version of the protocol that can stop a group.
  weights: { ...DEFAULT_OPTIONS.weights, stopGroup: 1 },
};
const TIES = ["", "app:after:web", "app:neverWith:web"];
const move = { type: "move", group: "web", to: "n2" } as const;
const stop = { type: "stop", group: "web" } as const;
const start = { type: "start", group: "web" } as const;

/** The node that crashes, and the commands. It crashes during the last one. */
const OPERATIONS: Readonly<Record<string, readonly [string, ...OperatorCommand[]]>> = {
  "the stop of a switchover": ["n1", move],
  "the start of a switchover": ["n2", move],
  "a stop": ["n1", stop],
  "the start of a stopped group": ["n1", stop, start],
};

/** Returns the violation, or the groups that were swept instead of adopted. */
function crash(
  ties: string,
  [node, ...commands]: readonly [string, ...OperatorCommand[]],
  effects: number,
) {
  const faults: TimedFault[] = commands.map((command, nth) => ({
    at: AT - 4000 * (commands.length - 1 - nth),
    ...{ fault: "command", node: "w1", command },
  }));
  faults.push({ at: AT, fault: "fuse", node, effects, power: false, down: 300 });
  const sweeps: string[] = [];
  const prepare = (world: World) => {
    const note = world.note.bind(world);
    const starts = new Map<string, number>();
    world.note = (name, entry) => {
      note(name, entry);
      if (name === node && entry.rule === "start") starts.set(entry.group!, world.now);
    };
    const { guards } = world.machine(node);
    const [orphan, sweep] = [guards.orphan.bind(guards), guards.sweep.bind(guards)];
    let crashedAt = 0;
    guards.orphan = (planned) => {
      crashedAt = world.now;
      orphan(planned);
    };
    guards.sweep = (agent, group) => {
      let isOver = false;
      sweep(agent, group);
      guards.whenSwept(group, () => isOver = true);
      const isDue = crashedAt - starts.get(group)! > FIRST_GRANTS && crashedAt < OPTIONS.duration;
      if (!isOver && isDue && group in guards.left) sweeps.push(group);
    };
  };
  const { violation } = simulate({ ...OPTIONS, ties, seed: effects + 1 }, { faults, prepare });
  return violation === null ? sweeps : [violation];
}

for (const [name, operation] of Object.entries(OPERATIONS)) {
  Deno.test(`a group is adopted after a crash at any step of ${name}`, () => {
    // Breaks when the resources of a changing group are swept, which disconnects their devices.
    for (let index = 0; index < EFFECTS * TIES.length; index++) {
      if (!isSampled(index + 20, 61)) continue;
      const [ties, effects] = [TIES[index % TIES.length]!, Math.floor(index / TIES.length)];
      assert.deepEqual(crash(ties, operation, effects), [], `effect ${effects}, ties "${ties}"`);
    }
  });
}
