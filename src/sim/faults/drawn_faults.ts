/**
 * Randomly chooses the details of a fault: its duration, routes and severity. The adversary chooses
 * its kind and time.
 *
 * Every random draw affects all later draws. Adding or reordering draws changes the worlds that
 * existing seeds produce.
 */

import { ownVolumes } from "../../config/constraints/volume_sets.ts";
import { ownerOf, settledVariant } from "../checks/health.ts";
import type { SeededRandom } from "../ground/seeded_random.ts";
import { CHECKS, hasNode, ROLE } from "../ground/configuration.ts";
import type { FaultName } from "../ground/fault_kinds.ts";
import { toleranceOf } from "../ground/options.ts";
import { EIO, ENOSPC } from "../hardware/disk.ts";
import type { Machine } from "../machine/machine.ts";
import type { World } from "../world.ts";
import type { Fault } from "./faults.ts";
import { drawBadSector, drawRepair, drawRot } from "./block_faults.ts";
import { drawRottenCopy } from "./copy_faults.ts";

/** The target of a fault, and the context for choosing its details. */
interface FaultContext {
  readonly world: World;
  readonly random: SeededRandom;
  readonly machine: Machine;
  readonly node: string;
  /** The name of a random machine, which may be the target itself. */
  readonly other: string;
  /** A random volume that has a replica on the machine. */
  readonly volume: string | undefined;
  /** Returns a random duration in milliseconds. The bounds are multiples of deadtime. */
  readonly during: (least?: number, most?: number) => number;
  readonly later: ScheduleFault;
}

/**
 * Schedules a fault after a delay in milliseconds. It is skipped if the fault phase has ended by
 * then.
 */
export type ScheduleFault = (delay: number, fault: Fault) => void;

type Draw<Target = FaultContext> = (context: Target) => readonly Fault[];

/**
 * Generates the concrete faults for a kind of fault. The list is empty if the kind does not apply.
 */
export function drawFaults(
  name: FaultName,
  machine: Machine,
  world: World,
  random: SeededRandom,
  later: ScheduleFault,
): readonly Fault[] {
  const { machines, options: { deadtime } } = world;
  const other = random.pick(machines).name;
  const volume = [...machine.disks.keys()].at(random.below(machine.disks.size));
  const during = (least = 0.2, most = 6) => deadtime * random.between(least, most);
  return DRAWS[name]({ world, random, machine, node: machine.name, other, volume, during, later });
}

const DRAWS: Readonly<Record<FaultName, Draw>> = {
  kill: ({ node, during }) => [{ fault: "kill", node, down: during(0, 4) }],
  // The long delays model a new executable that is broken or hangs at startup.
  restart: ({ node, random }) => [
    { fault: "restart", node, down: random.between(0, random.pick([1000, 1000, 3000, 8000])) },
  ],
  crashLoop: ({ node, random, during, later }) => {
    const kill = () => ({ fault: "kill", node, down: during(0, 0.4) } as const);
    for (let left = random.pick([0, 0, 1, 6]), at = 0; left > 0; left--) {
      later(at += during(0.3, 1.2), kill());
    }
    return [kill()];
  },
  fuse: ({ node, random, during }) => [{
    fault: "fuse",
    node,
    effects: random.below(random.pick([4, 30, 200])),
    power: random.is(0.5),
    down: during(0, 4),
  }],
  power: ({ node, during }) => [{ fault: "power", node, down: during(0, 6) }],
  blackout: ({ world, during }) =>
    world.machines.map(({ name }) => ({ fault: "power", node: name, down: during(0, 6) })),
  stopAll: ({ world, during }) =>
    world.machines.map(({ name }) => ({ fault: "kill", node: name, down: during(0, 4) })),
  shutdown: ({ node, random, during }) => [
    { fault: "shutdown", node, down: during(0.5, 4), reboot: random.is(0.3) },
  ],
  pause: ({ node, during }) => [{ fault: "pause", node, threads: "both", for: during(0.01, 3) }],
  pauseMain: ({ node, during }) => [
    { fault: "pause", node, threads: "main", for: during(0.01, 3) },
  ],
  pauseWorker: ({ node, during }) => [
    { fault: "pause", node, threads: "worker", for: during(0.01, 3) },
  ],
  // The machine or its network stands still for about as long as a Primary waits for it.
  stall: ({ node, world, random }) => {
    const length = toleranceOf(world.options) * random.between(0.5, random.pick([1.5, 3]));
    return random.is(0.5)
      ? [{ fault: "pause", node, threads: "both", for: length }]
      : [{ fault: "cut", routes: [`${node}-*`], for: length }];
  },
  freeze: ({ node, random, during }) => [
    { fault: "freeze", node, for: during(0.01, random.pick([1, 4])) },
  ],
  wallJump: ({ node, random }) => [
    { fault: "wallJump", node, by: random.between(-1, 1) * random.pick([2e3, 1e8]) },
  ],
  voterLoss: ({ node, random, during }) => [{
    fault: "voterLoss",
    node,
    rot: random.is(0.5) ? random.next() : null,
    down: during(0, 3),
  }],
  voterRestore: ({ node, random, during }) => [
    { fault: "voterRestore", node, share: random.next(), down: during(0, 3) },
  ],
  slowVotes: ({ node, world, random, during }) => {
    const most = world.options.deadtime * random.pick([0.02, 0.1, 0.3, 0.7, 4]);
    return [{ fault: "slowVotes", node, latency: [most / 3, most], for: during(0.5, 20) }];
  },

  isolate: ({ node, during }) => [{ fault: "cut", routes: [`${node}-*`], for: during() }],
  // The other voters still reach both nodes, and must choose between them.
  pairCut: ({ node, other, during }) =>
    other === node ? [] : [{ fault: "cut", routes: [`${node}-${other}`], for: during() }],
  split: ({ world, random, during }) => {
    const sides = world.machines.map(({ name }) => ({ name, side: random.is(0.5) }));
    const routes = sides.flatMap((one) =>
      sides.filter((two) => one.side && !two.side).map((two) => `${one.name}-${two.name}`)
    );
    return routes.length === 0 ? [] : [{ fault: "cut", routes, for: during() }];
  },
  oneWay: (context) => {
    const { node, other, random, during } = context;
    const to = random.is(0.3) || other === node ? "*" : other;
    const path = random.is(0.5) ? "" : `/${drawPath(context)}`;
    return [{ fault: "cut", routes: [`${node}>${to}${path}`], for: during() }];
  },
  linkCut: (context) => {
    const ends = drawEnds(context);
    const link = context.random.below(context.world.network.places.links);
    return [{ fault: "cut", routes: [`${ends}/${link}`], for: context.during(0.2, 12) }];
  },
  replicationCut: ({ during }) => [{ fault: "cut", routes: ["*-*/r"], for: during(0.05, 6) }],
  weather: (context) => [{ ...drawWeather(context), routes: ["*-*"], for: context.during(1, 10) }],
  linkWeather: (context) => {
    const { node, other, random, during } = context;
    const sign = random.is(0.5) ? "-" : ">";
    const to = other === node ? "*" : other;
    const routes = [`${node}${sign}${to}/${drawPath(context)}`];
    return [{ ...drawWeather(context), routes, for: during(1, 10) }];
  },
  narrow: (context) => {
    const ends = drawEnds(context);
    const path = context.random.is(0.3) ? "" : `/${drawPath(context)}`;
    return [{ fault: "narrow", routes: [`${ends}${path}`], for: context.during(0.5, 12) }];
  },
  heal: () => [{ fault: "heal", routes: [] }],

  sessionReset: ofReplica(({ node, volume }) => [{ fault: "reset", node, volume }]),
  slowDisk: ofReplica(({ node, volume, world, random, during }) => {
    const latency = [1, world.options.deadtime * random.pick([0.01, 0.1, 1])] as const;
    return [{ fault: "slowDisk", node, volume, latency, for: during() }];
  }),
  diskError: ofReplica(({ node, volume, during }) => [
    { fault: "diskError", node, volume, errno: EIO, for: during() },
  ]),
  diskFull: ofReplica(({ node, volume, during }) => [
    { fault: "diskError", node, volume, errno: ENOSPC, for: during() },
  ]),
  diskUnreadable: ofReplica(({ node, volume, during }) => [
    { fault: "diskError", node, volume, errno: EIO, reads: true, for: during() },
  ]),
  lostWriteback: ofReplica(({ node, volume, during }) => [
    { fault: "diskError", node, volume, errno: EIO, writeback: true, for: during() },
  ]),
  badSector: ofReplica(drawBadSector),
  rot: ofReplica(drawRot),
  repair: ofReplica(drawRepair),
  rottenCopy: ofReplica(drawRottenCopy),
  diskHang: ofReplica(({ node, volume, during }) => [
    { fault: "diskHang", node, volume, for: during(0.5, 12) },
  ]),
  store: ofReplica(({ node, volume, random, during }) => {
    const how = random.pick(["slow", "slow", "hung", "broken", "damaged", "absent"] as const);
    // Small amounts are tolerable delays, and places in the header, the table and the first slots.
    return [{ fault: "store", node, volume, how, amount: random.next() ** 3, for: during(0.1, 3) }];
  }),
  diskLoss: ofReplica(({ node, volume, random, during }) => [
    { fault: "diskLoss", node, volume, seed: random.below(2 ** 32), down: during(0, 3) },
  ]),
  diskCopy: ofReplica(({ node, volume, random, during }) => {
    const steps = [during(0.2, 4), during(0.5, 4), during(0.2, 4)] as const;
    const [clone, down] = [random.is(0.5), during(0, 3)];
    return [{ fault: "diskCopy", node, volume, clone, down, steps }];
  }),
  // The backup must be more than two marks old to be recognized. Marks advance every 30 s while
  // clients write.
  diskRestore: ofReplica(({ node, volume, random, during, later }) => {
    later(random.between(62_000, 150_000), {
      fault: "diskRestore",
      node,
      volume,
      down: during(0, 3),
    });
    return [{ fault: "diskBackup", node, volume }];
  }),

  serviceDies: ({ node, machine, random }) => {
    const groups = [...machine.agent?.groups ?? []];
    if (groups.length === 0) return [];
    const [group, { services }] = random.pick(groups);
    return [{ fault: "serviceDies", node, group, service: random.below(services.length) }];
  },
  serviceFails: serviceFault("fails"),
  serviceHangs: serviceFault("hangs"),
  serviceLies: serviceFault("lies"),

  move: ({ node, world, random }) => {
    const group = random.pick(world.file.groups).name;
    return [{ fault: "command", node, command: { type: "move", group } }];
  },
  stopGroup: ({ node, other, world, random, during, later }) => {
    const group = random.pick(world.file.groups).name;
    later(during(0, random.pick([0.1, 8])), {
      fault: "command",
      node: other,
      command: { type: "start", group },
    });
    return [{ fault: "command", node, command: { type: "stop", group } }];
  },
  standby: ({ node, other, random }) => [
    { fault: "command", node, command: { type: "standby", node: other, on: random.is(0.4) } },
  ],
  maintenance: ({ node, random }) => [
    { fault: "command", node, command: { type: "maintenance", on: random.is(0.4) } },
  ],
  upgrade: ({ node, random, during }) => [
    { fault: "upgrade", node, newest: random.pick([2, 3]), down: during(0.1, 2) },
  ],
  configure,
  grow: ofReplica(grow),

  reach: ({ node, world, random, during }) => [
    {
      fault: "readings",
      node,
      unreachable: 1 + random.below(world.options.ping),
      for: during(1, 12),
    },
  ],
  check: ({ node, random, during }) => [
    { fault: "readings", node, failing: [random.pick(CHECKS).name], for: during(0.1, 8) },
  ],
  // One cable or a whole switch fails, with or without a loss of carrier.
  cable: ({ node, world, random, during }) => {
    const nodes = random.is(0.3) ? world.machines.map(({ name }) => name) : [node];
    const keepsCarrier = random.is(0.4);
    const carriesReplication = random.is(0.4) && world.config.volumes.length > 0;
    return nodes.flatMap((node): Fault[] => {
      const length = during(0.1, 8);
      const cut = (path: string): Fault => ({
        fault: "cut",
        routes: [`${node}-*/${path}`],
        for: length,
      });
      return [
        keepsCarrier ? cut("0") : { fault: "readings", node, unplugged: true, for: length },
        ...(carriesReplication ? [cut("r")] : []),
      ];
    });
  },
  uplink: ({ node, random, during }) => [
    { fault: "readings", node, severed: true, unplugged: random.is(0.4), for: during(0.1, 8) },
  ],
  role: (
    { node, during },
  ) => [{ fault: "readings", node, failing: [ROLE.name], for: during(1, 8) }],
  unfit: ({ node, during }) => [{ fault: "readings", node, unfit: true, for: during() }],
  unready: ({ node, during }) => [{ fault: "readings", node, unready: true, for: during() }],
  groupFails: ofOwner(({ node, group, during }) => [
    { fault: "groupFails", node, group, for: during() },
  ]),
  // A broken file on a volume affects every node, and a broken setting only some.
  breaks: ofOwner(({ world, group, random, during }) => {
    const [how, duration] = [random.pick(["start", "exit"] as const), during(1, 15)];
    return world.machines.filter(({ witness }) => !witness && random.is(0.9))
      .map(({ name: node }) => ({ fault: "breaks", node, group, how, for: duration }));
  }),
  selfFence: ofOwner(({ node, group, during }) => [
    { fault: "selfFence", node, group, down: during(0.5, 4) },
  ]),
  reinstallWitness: ({ world, random, during }) => {
    const witness = world.file.nodes.find(({ witness }) => witness);
    if (witness === undefined) return [];
    const down = during(0, random.pick([1, 10]));
    return [{ fault: "voterLoss", node: witness.name, rot: null, down }];
  },
  forcePromotion,
};

/** Wraps a generator so that it produces nothing for a machine without replicas. */
function ofReplica(draw: Draw<FaultContext & { readonly volume: string }>): Draw {
  return ({ volume, ...context }) => volume === undefined ? [] : draw({ ...context, volume });
}

/** Aims at the node that runs one of the groups, if any does. */
function ofOwner(draw: Draw<FaultContext & { readonly group: string }>): Draw {
  return (context) => {
    const group = context.random.pick(context.world.file.groups).name;
    const owner = ownerOf(context.world, group);
    return owner === null ? [] : draw({ ...context, node: owner.name, group });
  };
}

/** A server loses the other nodes. An operator may force the quorum, and promotes its volumes in turn. */
function forcePromotion(
  { world, machine, node, random, during, later }: FaultContext,
): readonly Fault[] {
  if (machine.witness) return [];
  const withVolumes = world.file.groups.filter((each) => ownVolumes(each).length > 0);
  let at = during(1.2, 2);
  if (withVolumes.length === 0 || random.is(0.3)) {
    later(at, { fault: "command", node, command: { type: "forceQuorum" } });
    at += during(0, 1);
  }
  for (const group of withVolumes) {
    later(at, { fault: "command", node, command: { type: "promote", group: group.name } });
    at += during(0, 1);
  }
  if (random.is(0.5)) return [{ fault: "cut", routes: [`${node}-*`], for: at + during(0, 4) }];
  return world.machines.filter(({ name }) => name !== node)
    .map(({ name }) => ({ fault: "kill", node: name, down: at + during(0, 6) }));
}

function serviceFault(how: "fails" | "hangs" | "lies"): Draw {
  return ({ node, random, during }) => [
    { fault: "ail", node, how, share: random.between(0.1, 0.9), for: during() },
  ];
}

/**
 * An administrator copies a variant of the configuration to the nodes, possibly missing some, and
 * then pushes it.
 */
function configure({ world, random, node, later }: FaultContext): readonly Fault[] {
  const { machines, variants, options } = world;
  const settled = settledVariant(world);
  // Never return to an earlier set of nodes, because a removed voter can rejoin only with new
  // state.
  const variant = settled +
    random.below(settled === 0 ? variants.length : variants.length - settled);
  const command = { type: "push", hash: variants[variant]!.hash } as const;
  later(options.deadtime * random.between(0.1, 1), { fault: "command", node, command });
  const those = machines.filter(({ name }) => hasNode(variants[variant]!, name));
  return those.filter(() => random.is(0.95)).map(({ name }) => ({
    fault: "file",
    node: name,
    variant,
  }));
}

/**
 * An administrator increases a volume's size in the configuration of one node, and later of the
 * other.
 */
function grow(
  { world, random, volume, later }: FaultContext & { readonly volume: string },
): readonly Fault[] {
  const holders = world.machines.filter(({ disks }) => disks.has(volume));
  const before = Math.max(...holders.map(({ disks }) => disks.get(volume)!.place.configuredSize));
  const size = before + 4096 * random.pick([64, 200, 1100]);
  const [first, second] = random.is(0.5) ? holders : holders.toReversed();
  const last = { fault: "enlarge", node: second!.name, volume, size } as const;
  later(world.options.deadtime * random.pick([0.01, 0.1, 3]), last);
  return [{ ...last, node: first!.name }];
}

/** Returns a route pattern between the target and either one other machine or all of them. */
function drawEnds({ node, other, random }: FaultContext): string {
  return random.is(0.5) || other === node ? `${node}-*` : `${node}-${other}`;
}

/** Picks a heartbeat link or the replication path. */
function drawPath({ world, random }: FaultContext): string {
  const { links } = world.network.places;
  const path = random.below(links + 1);
  return path === links ? "r" : `${path}`;
}

function drawWeather(
  { world: { options: { deadtime } }, random }: FaultContext,
): Omit<Extract<Fault, { fault: "weather" }>, "routes" | "for"> {
  return {
    fault: "weather",
    loss: random.is(0.7) ? random.between(0, 0.3) : 0,
    duplication: random.is(0.5) ? 0.2 : 0,
    delay: [0.2, random.pick([1, 20, deadtime / 10, deadtime])],
  };
}
