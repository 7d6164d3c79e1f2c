/**
 * Generates the final faults of a world with lasting faults. There are three steps, each optional:
 * the cluster is degraded, an ordinary operation begins, and a fault occurs at a critical moment of
 * that operation. None of these faults is repaired until `checks/lasting.ts` has finished.
 */
import type { OperatorCommand } from "../../protocol/operator_command.ts";
import type { Rule } from "../../explanations/rules.ts";
import { ownerOf } from "../checks/health.ts";
import { SeededRandom } from "../ground/seeded_random.ts";
import { EIO } from "../hardware/disk.ts";
import type { World } from "../world.ts";
import type { ScheduleFault } from "./drawn_faults.ts";
import type { Fault } from "./faults.ts";
import { CHECKS, ROLE } from "../ground/configuration.ts";

/** All three steps are over after this many deadtimes. */
export const LAST_FAULTS_TIME = 8;

interface Scene {
  readonly world: World;
  readonly random: SeededRandom;
  readonly group: string;
  /** The server that runs the group, or would, and another one. */
  readonly owner: string;
  readonly standby: string;
  /** Either `owner` or `standby`, chosen at random. */
  readonly node: string;
}

type Step = (scene: Scene) => Fault | null;

const nothing: Step = () => null;
const command = (command: OperatorCommand): Fault => ({ fault: "command", command });
const cut = (...routes: string[]): Fault => ({ fault: "cut", routes, for: null });

const failDisk: Step = ({ world, random, node }) => {
  const { volumes } = world.file;
  if (volumes.length === 0) return null;
  return { fault: "diskError", node, volume: random.pick(volumes).name, errno: EIO, for: null };
};

const cutReplication: Step = ({ world }) => world.config.volumes.length > 0 ? cut("*-*/r") : null;

const WEAKENINGS: readonly Step[] = [
  nothing,
  nothing,
  nothing,
  nothing,
  nothing,
  ({ standby }) => command({ type: "standby", node: standby, on: true }),
  () => command({ type: "maintenance", on: true }),
  failDisk,
  failDisk,
  cutReplication,
  ({ world, node }) =>
    world.options.ping > 0
      ? { fault: "readings", node, unreachable: 1, for: null }
      : { fault: "readings", node, unplugged: true, for: null },
];

/** An operation, and the event rules that mark its decisive moments. */
interface Operation {
  readonly begin: Step;
  readonly moments: readonly Rule[];
}

const HANDOVER: readonly Rule[] = ["stop", "stop", "released", "take", "start"];

const RESTART: Operation = {
  begin: ({ world, random, node }) => {
    const down = world.options.deadtime * random.between(0.3, 1);
    return { fault: "shutdown", node, down, reboot: false };
  },
  moments: ["peer-restarted", "solo-over", "solo-over", "joint", "grow", "start"],
};

const OPERATIONS: readonly Operation[] = [
  { begin: nothing, moments: [] },
  { begin: nothing, moments: [] },
  { begin: nothing, moments: [] },
  { begin: ({ group }) => command({ type: "move", group }), moments: HANDOVER },
  {
    begin: ({ owner: node, group }) => ({ fault: "groupFails", node, group, for: null }),
    moments: HANDOVER,
  },
  RESTART,
  RESTART,
];

/** Each direction between any two nodes may be cut. */
const cutSomeWays: Step = ({ world, random }) => {
  const nodes = world.file.nodes.map(({ name }) => name);
  const ways = nodes.flatMap((from) => nodes.flatMap((to) => from === to ? [] : `${from}>${to}`));
  const first = random.pick(ways);
  const second = random.pick(ways.filter((way) => way !== first));
  const routes = [first, second, ...ways.filter(() => random.is(0.08))];
  return cut(...new Set(routes));
};

const killStandby: Step = ({ standby }) => ({ fault: "kill", node: standby, down: null });
const stopOwner: Step = ({ owner }) => ({
  fault: "shutdown",
  node: owner,
  down: null,
  reboot: false,
});

const FAILURES: readonly Step[] = [
  ({ node }) => ({ fault: "kill", node, down: null }),
  killStandby,
  ({ node }) => ({ fault: "shutdown", node, down: null, reboot: false }),
  stopOwner,
  ({ node }) => cut(`${node}-*`),
  ({ owner, standby }) => cut(`${owner}-${standby}`),
  ({ node }) => cut(`*>${node}`),
  // A firewall rule drops the heartbeats, while replication continues.
  ({ world, node }) =>
    cut(...Array.from({ length: world.options.links }, (_, link) => `*>${node}/${link}`)),
  cutSomeWays,
  cutSomeWays,
];

const failChecks: Step = ({ random, node }) => {
  const failing = new Set([random.pick(CHECKS).name, random.pick(CHECKS).name]);
  return { fault: "readings", node, failing: [...failing], for: null };
};

const failStore: Step = ({ random, node }) => {
  const how = random.pick(["slow", "hung", "broken"] as const);
  return { fault: "store", node, volume: "data", how, amount: random.next(), for: null };
};

const severUplink: Step = ({ random, node }) => (
  { fault: "readings", node, severed: true, unplugged: random.is(0.4), for: null }
);

/** For each theme, the failures with which half of its worlds end. */
const TYPICAL_FAILURES: Readonly<Record<string, readonly Step[]>> = {
  pair: [killStandby, stopOwner],
  checks: [failChecks],
  cables: [
    ({ owner }) => ({ fault: "readings", node: owner, unplugged: true, for: null }),
    ({ owner }) => cut(`${owner}-*/0`),
  ],
  shared: [
    ({ node }) => cut(`${node}-*/r`),
    ({ node }) => cut(`*>${node}/r`),
    cutSomeWays,
    killStandby,
  ],
  retries: [nothing],
  uplinks: [severUplink],
  roles: [({ node }) => ({ fault: "readings", node, failing: [ROLE.name], for: null })],
  snapshots: [failStore],
  ties: [cutSomeWays],
  volumes: [stopOwner],
};

/**
 * Breaks one group after the other on every data node. The failure ends on only some nodes, and the second
 * group may also need the first.
 */
function breakServices(world: World, random: SeededRandom, later: ScheduleFault): void {
  const { deadtime } = world.options;
  for (const [index, { name: group }] of world.file.groups.entries()) {
    const kind = index === 0 ? "broken" : random.pick(["broken", "broken", "dependent", "well"]);
    if (kind === "well") continue;
    const how = kind === "dependent" ? kind : random.pick(["start", "exit"] as const);
    const delay = deadtime * random.between(0, 3);
    for (const { name: node } of world.machines.filter(({ witness }) => !witness)) {
      const duration = kind === "dependent" || random.is(0.5)
        ? null
        : deadtime * random.between(1, 5);
      const fault = { fault: "breaks", node, group, how, isAttended: random.is(0.1) } as const;
      later(delay + random.between(0, 1), { ...fault, for: duration });
    }
  }
}

/** Begins the three steps now. */
export function drawLastFaults(world: World, later: ScheduleFault): void {
  const { schedule, options: { seed, theme, deadtime } } = world;
  const random = SeededRandom.named(seed, `last faults of ${theme}`);
  const take = (step: Step, delay = 0) => {
    const fault = step(sceneOf(world, random));
    // Add a tiny delay, because faults are replayed by time and simultaneous events could change
    // their order.
    if (fault !== null) later(delay + random.between(1e-6, 1e-3), fault);
  };
  take(world.options.checks && random.is(0.5) ? failChecks : random.pick(WEAKENINGS));
  if (world.options.storeSlots > 0 && random.is(0.3)) take(failStore);
  if (theme === "retries" && random.is(0.8)) breakServices(world, random, later);
  const { begin, moments } = random.pick(OPERATIONS);
  const moment = moments.length > 0 && random.is(0.8) ? random.pick(moments) : null;
  const failure = random.pick((random.is(0.5) && TYPICAL_FAILURES[theme]) || FAILURES);
  let isDone = false;
  const fail = (delay: number) => {
    if (!isDone) take(failure, delay);
    isDone = true;
  };
  schedule.after(deadtime * random.between(2, 3), () => {
    take(begin);
    // A vote takes a few milliseconds.
    world.onNote = (_, { rule }) =>
      rule === moment ? fail(random.around(random.pick([2, 2, 30]))) : undefined;
    schedule.after(deadtime * (moment === null ? random.between(0, 3) : 4), () => fail(0));
  });
}

function sceneOf(world: World, random: SeededRandom): Scene {
  const group = world.file.groups[0]!.name;
  const owner = ownerOf(world, group)?.name ?? "n1";
  const standby = owner === "n1" ? "n2" : "n1";
  return { world, random, group, owner, standby, node: random.pick([owner, standby]) };
}
