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
import { CHECKS, names } from "../ground/configuration.ts";
import type { FaultName } from "../ground/fault_kinds.ts";
import { EIO, ENOSPC } from "../hardware/disk.ts";
import type { Machine } from "../machine/machine.ts";
import type { World } from "../world.ts";
import type { Fault } from "./faults.ts";

/** The target of a fault, and the context for choosing its details. */
interface Aim {
  readonly world: World;
  readonly chance: SeededRandom;
  readonly machine: Machine;
  readonly node: string;
  /** The name of a random machine, which may be the target itself. */
  readonly other: string;
  /** A random volume that has a replica on the machine. */
  readonly volume: string | undefined;
  /** Returns a random duration in milliseconds. The bounds are multiples of deadtime. */
  readonly during: (least?: number, most?: number) => number;
  readonly later: Later;
}

/**
 * Schedules a fault after a delay in milliseconds. It is skipped if the fault phase has ended by
 * then.
 */
export type Later = (delay: number, fault: Fault) => void;

type Draw<Target = Aim> = (aim: Target) => readonly Fault[];

/**
 * Generates the concrete faults for a kind of fault. The list is empty if the kind does not apply.
 */
export function drawFaults(
  name: FaultName,
  machine: Machine,
  world: World,
  chance: SeededRandom,
  later: Later,
): readonly Fault[] {
  const { machines, options: { deadtime } } = world;
  const other = chance.pick(machines).name;
  const volume = [...machine.disks.keys()].at(chance.below(machine.disks.size));
  const during = (least = 0.2, most = 6) => deadtime * chance.between(least, most);
  return DRAWS[name]({ world, chance, machine, node: machine.name, other, volume, during, later });
}

const DRAWS: Readonly<Record<FaultName, Draw>> = {
  kill: ({ node, during }) => [{ fault: "kill", node, down: during(0, 4) }],
  // The long delays model a new executable that is broken or hangs at startup.
  restart: ({ node, chance }) => [
    { fault: "restart", node, down: chance.between(0, chance.pick([1000, 1000, 3000, 8000])) },
  ],
  crashLoop: ({ node, chance, during, later }) => {
    const kill = () => ({ fault: "kill", node, down: during(0, 0.4) } as const);
    for (let left = chance.pick([0, 0, 1, 6]), at = 0; left > 0; left--) {
      later(at += during(0.3, 1.2), kill());
    }
    return [kill()];
  },
  fuse: ({ node, chance, during }) => [{
    fault: "fuse",
    node,
    effects: chance.below(chance.pick([4, 30, 200])),
    power: chance.is(0.5),
    down: during(0, 4),
  }],
  power: ({ node, during }) => [{ fault: "power", node, down: during(0, 6) }],
  blackout: ({ world, during }) =>
    world.machines.map(({ name }) => ({ fault: "power", node: name, down: during(0, 6) })),
  stopAll: ({ world, during }) =>
    world.machines.map(({ name }) => ({ fault: "kill", node: name, down: during(0, 4) })),
  shutdown: ({ node, chance, during }) => [
    { fault: "shutdown", node, down: during(0.5, 4), reboot: chance.is(0.3) },
  ],
  pause: ({ node, during }) => [{ fault: "pause", node, threads: "both", for: during(0.01, 3) }],
  pauseMain: ({ node, during }) => [
    { fault: "pause", node, threads: "main", for: during(0.01, 3) },
  ],
  pauseWorker: ({ node, during }) => [
    { fault: "pause", node, threads: "worker", for: during(0.01, 3) },
  ],
  freeze: ({ node, chance, during }) => [
    { fault: "freeze", node, for: during(0.01, chance.pick([1, 4])) },
  ],
  wallJump: ({ node, chance }) => [
    { fault: "wallJump", node, by: chance.between(-1, 1) * chance.pick([2e3, 1e8]) },
  ],
  voterLoss: ({ node, chance, during }) => [{
    fault: "voterLoss",
    node,
    rot: chance.is(0.5) ? chance.next() : null,
    down: during(0, 3),
  }],
  voterRestore: ({ node, chance, during }) => [
    { fault: "voterRestore", node, share: chance.next(), down: during(0, 3) },
  ],
  slowVotes: ({ node, world, chance, during }) => {
    const most = world.options.deadtime * chance.pick([0.02, 0.1, 0.3, 0.7, 4]);
    return [{ fault: "slowVotes", node, latency: [most / 3, most], for: during(0.5, 20) }];
  },

  isolate: ({ node, during }) => [{ fault: "cut", routes: [`${node}-*`], for: during() }],
  // The other voters still reach both nodes, and must choose between them.
  pairCut: ({ node, other, during }) =>
    other === node ? [] : [{ fault: "cut", routes: [`${node}-${other}`], for: during() }],
  split: ({ world, chance, during }) => {
    const sides = world.machines.map(({ name }) => ({ name, side: chance.is(0.5) }));
    const routes = sides.flatMap((one) =>
      sides.filter((two) => one.side && !two.side).map((two) => `${one.name}-${two.name}`)
    );
    return routes.length === 0 ? [] : [{ fault: "cut", routes, for: during() }];
  },
  oneWay: (aim) => {
    const { node, other, chance, during } = aim;
    const to = chance.is(0.3) || other === node ? "*" : other;
    const path = chance.is(0.5) ? "" : `/${drawPath(aim)}`;
    return [{ fault: "cut", routes: [`${node}>${to}${path}`], for: during() }];
  },
  linkCut: (aim) => {
    const ends = drawEnds(aim);
    const link = aim.chance.below(aim.world.network.places.links);
    return [{ fault: "cut", routes: [`${ends}/${link}`], for: aim.during(0.2, 12) }];
  },
  replicationCut: ({ during }) => [{ fault: "cut", routes: ["*-*/r"], for: during(0.05, 6) }],
  weather: (aim) => [{ ...drawWeather(aim), routes: ["*-*"], for: aim.during(1, 10) }],
  linkWeather: (aim) => {
    const { node, other, chance, during } = aim;
    const sign = chance.is(0.5) ? "-" : ">";
    const to = other === node ? "*" : other;
    const routes = [`${node}${sign}${to}/${drawPath(aim)}`];
    return [{ ...drawWeather(aim), routes, for: during(1, 10) }];
  },
  narrow: (aim) => {
    const ends = drawEnds(aim);
    const path = aim.chance.is(0.3) ? "" : `/${drawPath(aim)}`;
    return [{ fault: "narrow", routes: [`${ends}${path}`], for: aim.during(0.5, 12) }];
  },
  heal: () => [{ fault: "heal", routes: [] }],

  sessionReset: ofReplica(({ node, volume }) => [{ fault: "reset", node, volume }]),
  slowDisk: ofReplica(({ node, volume, world, chance, during }) => {
    const latency = [1, world.options.deadtime * chance.pick([0.01, 0.1, 1])] as const;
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
  diskHang: ofReplica(({ node, volume, during }) => [
    { fault: "diskHang", node, volume, for: during(0.5, 12) },
  ]),
  store: ofReplica(({ node, volume, chance, during }) => {
    const how = chance.pick(["slow", "slow", "hung", "broken", "damaged", "absent"] as const);
    // Small amounts are tolerable delays, and places in the header, the table and the first slots.
    return [{ fault: "store", node, volume, how, amount: chance.next() ** 3, for: during(0.1, 3) }];
  }),
  diskLoss: ofReplica(({ node, volume, chance, during }) => [
    { fault: "diskLoss", node, volume, seed: chance.below(2 ** 32), down: during(0, 3) },
  ]),
  diskCopy: ofReplica(({ node, volume, chance, during }) => {
    const steps = [during(0.2, 4), during(0.5, 4), during(0.2, 4)] as const;
    const [clone, down] = [chance.is(0.5), during(0, 3)];
    return [{ fault: "diskCopy", node, volume, clone, down, steps }];
  }),
  // The backup must be more than two marks old to be recognized. Marks advance every 30 s while
  // clients write.
  diskRestore: ofReplica(({ node, volume, chance, during, later }) => {
    later(chance.between(62_000, 150_000), {
      fault: "diskRestore",
      node,
      volume,
      down: during(0, 3),
    });
    return [{ fault: "diskBackup", node, volume }];
  }),

  serviceDies: ({ node, machine, chance }) => {
    const groups = [...machine.agent?.groups ?? []];
    if (groups.length === 0) return [];
    const [group, { services }] = chance.pick(groups);
    return [{ fault: "serviceDies", node, group, service: chance.below(services.length) }];
  },
  serviceFails: ailment("fails"),
  serviceHangs: ailment("hangs"),
  serviceLies: ailment("lies"),

  move: ({ node, world, chance }) => {
    const group = chance.pick(world.file.groups).name;
    return [{ fault: "command", node, command: { type: "move", group } }];
  },
  stopGroup: ({ node, other, world, chance, during, later }) => {
    const group = chance.pick(world.file.groups).name;
    later(during(0, chance.pick([0.1, 8])), {
      fault: "command",
      node: other,
      command: { type: "start", group },
    });
    return [{ fault: "command", node, command: { type: "stop", group } }];
  },
  standby: ({ node, other, chance }) => [
    { fault: "command", node, command: { type: "standby", node: other, on: chance.is(0.4) } },
  ],
  maintenance: ({ node, chance }) => [
    { fault: "command", node, command: { type: "maintenance", on: chance.is(0.4) } },
  ],
  upgrade: ({ node, chance, during }) => [
    { fault: "upgrade", node, newest: chance.pick([2, 3]), down: during(0.1, 2) },
  ],
  configure,
  grow: ofReplica(grow),

  reach: ({ node, world, chance, during }) => [
    {
      fault: "readings",
      node,
      unreachable: 1 + chance.below(world.options.ping),
      for: during(1, 12),
    },
  ],
  check: ({ node, chance, during }) => [
    { fault: "readings", node, failing: [chance.pick(CHECKS).name], for: during(0.1, 8) },
  ],
  // One cable or a whole switch fails, with or without a loss of carrier.
  cable: ({ node, world, chance, during }) => {
    const nodes = chance.is(0.3) ? world.machines.map(({ name }) => name) : [node];
    const keepsCarrier = chance.is(0.4);
    const carriesReplication = chance.is(0.4) && world.config.volumes.length > 0;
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
  unfit: ({ node, during }) => [{ fault: "readings", node, unfit: true, for: during() }],
  unready: ({ node, during }) => [{ fault: "readings", node, unready: true, for: during() }],
  groupFails: ofOwner(({ node, group, during }) => [
    { fault: "groupFails", node, group, for: during() },
  ]),
  selfFence: ofOwner(({ node, group, during }) => [
    { fault: "selfFence", node, group, down: during(0.5, 4) },
  ]),
  reinstallWitness: ({ world, chance, during }) => {
    const witness = world.file.nodes.find(({ witness }) => witness);
    if (witness === undefined) return [];
    const down = during(0, chance.pick([1, 10]));
    return [{ fault: "voterLoss", node: witness.name, rot: null, down }];
  },
  forcePromotion,
};

/** Wraps a generator so that it produces nothing for a machine without replicas. */
function ofReplica(draw: Draw<Aim & { readonly volume: string }>): Draw {
  return ({ volume, ...aim }) => volume === undefined ? [] : draw({ ...aim, volume });
}

/** Aims at the node that runs one of the groups, if any does. */
function ofOwner(draw: Draw<Aim & { readonly group: string }>): Draw {
  return (aim) => {
    const group = aim.chance.pick(aim.world.file.groups).name;
    const owner = ownerOf(aim.world, group);
    return owner === null ? [] : draw({ ...aim, node: owner.name, group });
  };
}

/** A server loses the other nodes. An operator may force the quorum, and promotes its volumes in turn. */
function forcePromotion({ world, machine, node, chance, during, later }: Aim): readonly Fault[] {
  if (machine.witness) return [];
  const withVolumes = world.file.groups.filter((each) => ownVolumes(each).length > 0);
  let at = during(1.2, 2);
  if (withVolumes.length === 0 || chance.is(0.3)) {
    later(at, { fault: "command", node, command: { type: "forceQuorum" } });
    at += during(0, 1);
  }
  for (const group of withVolumes) {
    later(at, { fault: "command", node, command: { type: "promote", group: group.name } });
    at += during(0, 1);
  }
  if (chance.is(0.5)) return [{ fault: "cut", routes: [`${node}-*`], for: at + during(0, 4) }];
  return world.machines.filter(({ name }) => name !== node)
    .map(({ name }) => ({ fault: "kill", node: name, down: at + during(0, 6) }));
}

function ailment(how: "fails" | "hangs" | "lies"): Draw {
  return ({ node, chance, during }) => [
    { fault: "ail", node, how, share: chance.between(0.1, 0.9), for: during() },
  ];
}

/** An operator copies another file to the nodes, perhaps not to all, and then pushes it. */
function configure({ world, chance, node, later }: Aim): readonly Fault[] {
  const { machines, variants, options } = world;
  const settled = settledVariant(world);
  // Never return to an earlier set of nodes, because a removed voter can rejoin only with new
  // state.
  const variant = settled +
    chance.below(settled === 0 ? variants.length : variants.length - settled);
  const command = { type: "push", hash: variants[variant]!.hash } as const;
  later(options.deadtime * chance.between(0.1, 1), { fault: "command", node, command });
  const those = machines.filter(({ name }) => names(variants[variant]!, name));
  return those.filter(() => chance.is(0.95)).map(({ name }) => ({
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
  { world, chance, volume, later }: Aim & { readonly volume: string },
): readonly Fault[] {
  const holders = world.machines.filter(({ disks }) => disks.has(volume));
  const before = Math.max(...holders.map(({ disks }) => disks.get(volume)!.place.wanted));
  const size = before + 4096 * chance.pick([64, 200, 1100]);
  const [first, second] = chance.is(0.5) ? holders : holders.toReversed();
  const last = { fault: "enlarge", node: second!.name, volume, size } as const;
  later(world.options.deadtime * chance.pick([0.01, 0.1, 3]), last);
  return [{ ...last, node: first!.name }];
}

/** Returns a route pattern between the target and either one other machine or all of them. */
function drawEnds({ node, other, chance }: Aim): string {
  return chance.is(0.5) || other === node ? `${node}-*` : `${node}-${other}`;
}

/** Picks a heartbeat link or the replication path. */
function drawPath({ world, chance }: Aim): string {
  const { links } = world.network.places;
  const path = chance.below(links + 1);
  return path === links ? "r" : `${path}`;
}

function drawWeather(
  { world: { options: { deadtime } }, chance }: Aim,
): Omit<Extract<Fault, { fault: "weather" }>, "routes" | "for"> {
  return {
    fault: "weather",
    loss: chance.is(0.7) ? chance.between(0, 0.3) : 0,
    duplication: chance.is(0.5) ? 0.2 : 0,
    delay: [0.2, chance.pick([1, 20, deadtime / 10, deadtime])],
  };
}
