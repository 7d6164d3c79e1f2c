/** Worlds that are designed to exercise rules which random worlds rarely need. */

import type { RoutePattern, TimedFault } from "../../src/sim/faults/faults.ts";
import { type FaultName, FAULTS } from "../../src/sim/ground/fault_kinds.ts";
import type { Options } from "../../src/sim/ground/options.ts";
import type { DirectedWorld } from "./mutation.ts";

/** Options that enable only these kinds of fault, and often inject them at critical moments. */
function only(...names: readonly FaultName[]): Partial<Options> {
  const weights = FAULTS.map((name) => [name, names.includes(name) ? 1 : 0]);
  return { duration: 200_000, ambush: 0.5, weights: Object.fromEntries(weights) };
}

/** Many clients that mostly read. */
const READERS = { clients: 12, think: 50, writes: 0.05 } as const;

/**
 * Writes are spread over more extents than the activity log holds, and the power can fail at any
 * time.
 */
const SCATTERED = { power: "many", blocks: 14_336, hotBlocks: 5000 } as const;

/** Delays packets on these routes by about half a second. */
function slow(...routes: readonly RoutePattern[]): TimedFault {
  return weather(routes, [400, 600]);
}

/**
 * Adds a constant delay that is long enough that the agents' tick timing cannot reorder the
 * messages.
 */
function steady(...routes: readonly RoutePattern[]): TimedFault {
  return weather(routes, [800, 800]);
}

function weather(routes: readonly RoutePattern[], delay: readonly [number, number]): TimedFault {
  return { at: 30_000, fault: "weather", routes, loss: 0, duplication: 0, delay, for: 60_000 };
}

/**
 * Writes constantly need new activity log entries, which the Primary's disk stores slowly until its
 * agent is killed.
 */
export const SLOW_LOG: DirectedWorld = {
  options: { duration: 60_000, blocks: 14_336, hotBlocks: 64, clients: 3, depth: 4, think: 100 },
  faults: [
    { at: 30_000, fault: "slowDisk", node: "n1", volume: "data", latency: [100, 400], for: 20_000 },
    { at: 45_000, fault: "kill", node: "n1", down: 7000 },
  ],
};

/** Resyncs read the same blocks to which the Primary's slow disk has not yet finished writing. */
export const BUSY_RESYNC: DirectedWorld = {
  options: { duration: 70_000, clients: 6, depth: 4, think: 20, writes: 0.9 },
  faults: [
    { at: 20_000, fault: "slowDisk", node: "n1", volume: "data", latency: [1, 300], for: 45_000 },
    { at: 20_000, fault: "kill", node: "n2", down: 7000 },
    { at: 35_000, fault: "kill", node: "n2", down: 7000 },
    { at: 50_000, fault: "kill", node: "n2", down: 7000 },
  ],
};

/** The group moves while many writes to the same blocks are queued for a slow disk. */
export const BUSY_RELEASE: DirectedWorld = {
  options: { duration: 50_000, clients: 6, depth: 8, think: 20, writes: 0.9, hotBlocks: 2 },
  faults: [
    { at: 20_000, fault: "slowDisk", node: "n1", volume: "data", latency: [1, 300], for: 25_000 },
    { at: 25_000, fault: "command", node: "n1", command: { type: "move", group: "web" } },
  ],
};

/** A replica with a slow disk rejoins after a restart. */
export const SLOW_JOIN: DirectedWorld = {
  options: { clients: 3, think: 100 },
  faults: [
    { at: 40_000, fault: "kill", node: "n2", down: 3000 },
    { at: 43_100, fault: "slowDisk", node: "n2", volume: "data", latency: [300, 500], for: 20_000 },
  ],
};

/**
 * The active node is isolated and the other node takes over. Then only the replication link is
 * repaired, so that the old Primary connects to the new one, which `more` may have restarted.
 */
export function oldPrimaryReconnects(...more: readonly TimedFault[]): DirectedWorld {
  return {
    options: { clients: 3, think: 100, hotBlocks: 4 },
    faults: [
      { at: 40_000, fault: "cut", routes: ["n1-n2/0", "n1-w1/0"], for: 60_000 },
      { at: 40_000, fault: "cut", routes: ["n1-n2/r"], for: 30_000 },
      ...more,
    ],
  };
}

/**
 * A GROW is chosen, but the active node is isolated before it learns that. `more` adds faults of
 * the Secondary.
 */
export function growInDoubt(...more: readonly TimedFault[]): DirectedWorld {
  return {
    options: { clients: 3, think: 50, writes: 0.8 },
    faults: [
      slow("n1>w1/0", "n1>n2/0"),
      { at: 40_000, fault: "kill", node: "n2", down: 3000 },
      ...more,
      { at: 44_401, fault: "cut", routes: ["n1-*"], for: 30_000 },
    ],
  };
}

/**
 * The active node is killed during a write that reached only its own disk. It restarts, serves that
 * data, and is killed again before the other replica has left the in-sync set.
 */
export const RETAKES: DirectedWorld = {
  options: READERS,
  faults: [
    slow("n1>w1/0", "n1>n2/0"),
    { at: 40_000, fault: "cut", routes: ["n1-n2/r"], for: 60_000 },
    { at: 40_080, fault: "kill", node: "n1", down: 50 },
    { at: 45_000, fault: "kill", node: "n1", down: 60_000 },
  ],
};

/** Both nodes lose power just after a replica has joined. That replica's node restarts first. */
export const JOINS_THEN_POWER: DirectedWorld = {
  options: {
    duration: 75_000,
    power: "many",
    blocks: 1100,
    hotBlocks: 1000,
    clients: 12,
    depth: 4,
    // A low request rate means few flushes after the JOIN, and lost blocks are read before they are
    // overwritten.
    think: 1000,
    writes: 0.8,
  },
  faults: [
    { at: 40_000, fault: "kill", node: "n2", down: 4000 },
    // The power fails before the Primary's next tick, which would flush the replica anyway.
    { at: 44_690, fault: "power", node: "n1", down: 6300 },
    { at: 44_690, fault: "power", node: "n2", down: 600 },
    {
      at: 50_500,
      fault: "command",
      node: "n2",
      command: { type: "standby", node: "n1", on: true },
    },
  ],
};

/**
 * A replica loses its cache while it is disconnected, and later takes over. The activity log is
 * small.
 */
export const AWAY_WITHOUT_POWER: DirectedWorld = {
  options: {
    ...SCATTERED,
    duration: 75_000,
    clients: 3,
    depth: 4,
    think: 20,
    writes: 0.7,
  },
  faults: [
    { at: 40_000, fault: "kill", node: "n2", down: 1000 },
    { at: 40_990, fault: "cut", routes: ["n1-n2/r"], for: 80 },
    { at: 41_050, fault: "power", node: "n2", down: 1000 },
    { at: 45_000, fault: "kill", node: "n1", down: 60_000 },
  ],
};

/**
 * A replica loses unflushed writes in a power failure, and restarts before it is removed from the
 * in-sync set.
 */
export const LOSES_ITS_CACHE: DirectedWorld = {
  options: { duration: 60_000, power: "single", hotBlocks: 64, clients: 1, think: 700, writes: 1 },
  faults: [{ at: 56_000, fault: "power", node: "n2", down: 300 }],
};

/**
 * An owner releases its group. The successor learns immediately that the release is chosen, but the
 * owner learns it late.
 */
export const RELEASE_UNANSWERED: DirectedWorld = {
  options: {},
  faults: [
    { at: 39_950, fault: "slowDisk", node: "n1", volume: "data", latency: [60, 120], for: 5000 },
    { at: 40_000, fault: "command", node: "n1", command: { type: "move", group: "web" } },
    { ...weather(["w1>n1/0", "n2>n1/0"], [1500, 2000]), at: 40_250 },
    { at: 40_250, fault: "cut", routes: ["n1-n2/r"], for: 10_000 },
  ],
};

/**
 * The active node is killed during a write that reached only its own disk. The other node takes
 * over, serves the older data, and is killed too.
 */
export const FAILOVER_AFTER_PARTIAL_WRITE: DirectedWorld = {
  options: READERS,
  faults: [
    slow("n2>w1/0"),
    { at: 40_000, fault: "cut", routes: ["n1-n2/r"], for: 80_000 },
    { at: 40_080, fault: "kill", node: "n1", down: 7000 },
    { at: 46_600, fault: "kill", node: "n2", down: 65_000 },
  ],
};

/**
 * A replica takes over with unflushed writes that its activity log does not cover, resyncs them to
 * its peer, and loses power. It then has to take over again.
 */
export const SERVES_FROM_CACHE: DirectedWorld = {
  options: {
    ...SCATTERED,
    duration: 62_000,
    clients: 1,
    think: 1500,
    writes: 0.99,
  },
  faults: [
    { at: 40_000, fault: "kill", node: "n1", down: 7000 },
    { at: 50_000, fault: "power", node: "n2", down: 1000 },
    { at: 60_000, fault: "kill", node: "n1", down: 60_000 },
  ],
};

/** Configurations that replace a witness are pushed repeatedly during network partitions. */
export const SWAPS: DirectedWorld = {
  options: {
    ...only("configure", "isolate", "pairCut", "oneWay", "kill", "heal"),
    spare: true,
    faultInterval: 2000,
  },
};

/** Records change frequently, on a lossy network and with voters that keep crashing. */
export const CHURN: DirectedWorld = {
  options: {
    ...only("kill", "fuse", "weather", "linkWeather", "move", "standby", "oneWay", "heal"),
    runners: 3,
    faultInterval: 1000,
    clients: 1,
  },
};

/**
 * The active node proposes its release, and is killed before its own voter accepts it. After the
 * restart it reaches only the node that missed the previous record, and writes that record back
 * with the same ballot number.
 */
export const PROPOSES_TWICE: DirectedWorld = {
  options: { clients: 1, think: 1000 },
  faults: [
    { at: 40_000, fault: "cut", routes: ["n2-*"], for: 15_100 },
    // This is the number of effects from the stop to the vote. It differs by one in some worlds.
    { at: 55_000, fault: "fuse", node: "n1", effects: 17, power: false, down: 100 },
    { at: 55_000, fault: "shutdown", node: "n1", down: null, reboot: false },
    { at: 55_100, fault: "cut", routes: ["w1-*"], for: 10_000 },
  ],
};

/**
 * The witness promises a ballot while an ACCEPT with a lower ballot is in flight, and restarts
 * before that arrives. The ACCEPT for the promised ballot arrives last, so a forgotten promise lets
 * two values be chosen for one version.
 */
export const PROMISES_THEN_RESTARTS: DirectedWorld = {
  options: { clients: 1, think: 1000 },
  faults: [
    steady("n1>w1/0", "n2>w1/0"),
    { at: 40_000, fault: "cut", routes: ["n1-n2/0"], for: 20_000 },
    // Each command needs three trips to the witness: a read, a PREPARE and an ACCEPT.
    { at: 40_000, fault: "command", node: "n1", command: { type: "move", group: "web" } },
    { at: 40_300, fault: "command", node: "n2", command: { type: "cleanup", group: "web" } },
    { at: 42_250, fault: "kill", node: "w1", down: 50 },
  ],
};

/**
 * The owner briefly reaches the witness again, between the PREPARE and the ACCEPT of the node that
 * is taking over.
 */
export const GRANTED_AFTER_THE_PROMISE: DirectedWorld = {
  options: { duration: 60_000, writes: 0 },
  faults: [
    steady("n2>w1/0"),
    { at: 40_000, fault: "cut", routes: ["n1-n2/0"], for: 15_000 },
    { at: 40_000, fault: "cut", routes: ["n1>w1/0"], for: 5300 },
    { at: 45_900, fault: "cut", routes: ["n1-w1/0"], for: 8000 },
  ],
};

/**
 * The active node and the witness choose a change, and the active node is killed before announcing
 * it. Its successor knows only the previous version, and finds the change in the witness's promise.
 */
export const UNANNOUNCED_CHANGE: DirectedWorld = {
  options: { clients: 1, think: 1000 },
  faults: [
    steady("n1>w1/0"),
    { at: 40_000, fault: "cut", routes: ["n1>n2/0"], for: 60_000 },
    { at: 40_000, fault: "command", node: "n1", command: { type: "move", group: "web" } },
    // n1 is killed while the ACCEPT is in transit.
    { at: 42_100, fault: "kill", node: "n1", down: 60_000 },
  ],
};

/**
 * The active node and the witness remove a replica from the in-sync set. That record is then
 * corrupted in the witness's log, and the active node is killed, so neither remaining voter has it.
 */
export const CORRUPT_VOTER_LOG: DirectedWorld = {
  options: { clients: 3, think: 300 },
  faults: [
    { at: 40_000, fault: "cut", routes: ["n2-*"], for: 20_000 },
    { at: 55_000, fault: "voterLoss", node: "w1", rot: 0.8, down: 1000 },
    { at: 55_500, fault: "kill", node: "n1", down: 30_000 },
  ],
};

/**
 * Frames of an old connection arrive during the next one, after the same blocks have been
 * rewritten. The receiving replica then takes over.
 */
export const LATE_FRAMES: DirectedWorld = {
  options: { lateFrames: 1, clients: 12, depth: 4, think: 1000, hotBlocks: 32, writes: 0.1 },
  faults: [
    { at: 40_000, fault: "cut", routes: ["n1-n2/r"], for: 25_000 },
    { at: 76_000, fault: "kill", node: "n1", down: 60_000 },
  ],
};

/**
 * The old Primary's slow writes complete after the other node has taken over and resynced those
 * blocks.
 */
export const LATE_IO: DirectedWorld = {
  options: { clients: 3, depth: 4, think: 50, writes: 0.9 },
  faults: [
    { at: 40_000, fault: "cut", routes: ["n1-n2/0", "n1-w1/0"], for: 15_000 },
    { at: 41_000, fault: "slowDisk", node: "n1", volume: "data", latency: [3000, 8000], for: 3500 },
  ],
};

/**
 * A group is moved during a write that reached only the Primary's disk. The new active node is
 * killed soon afterwards.
 */
export const MOVES: DirectedWorld = {
  options: READERS,
  faults: [
    slow("n2>w1/0", "n2>n1/0"),
    { at: 40_000, fault: "cut", routes: ["n1-n2/r"], for: 80_000 },
    { at: 40_080, fault: "command", node: "n1", command: { type: "move", group: "web" } },
    { at: 41_800, fault: "kill", node: "n2", down: 65_000 },
  ],
};

/** A machine is replaced by a clone of the active node, which keeps writing and is then killed. */
export const COPIED_DISK: DirectedWorld = {
  options: {},
  faults: [{
    at: 40_000,
    fault: "diskCopy",
    node: "n2",
    volume: "data",
    clone: true,
    down: 9000,
    steps: [20_000, 20_000, 10_000],
  }],
};

/**
 * One node continues alone, and then both are down. The witness is restored from an older backup,
 * and the outdated node starts first.
 */
export const RESTORED_VOTER: DirectedWorld = {
  options: {},
  faults: [
    { at: 20_000, fault: "command", node: "n2", command: { type: "move", group: "web" } },
    { at: 40_000, fault: "kill", node: "n1", down: 60_000 },
    { at: 60_000, fault: "kill", node: "n2", down: 80_000 },
    { at: 61_000, fault: "voterRestore", node: "w1", share: 0.3, down: 1000 },
  ],
};

/** The active node's disk is restored from a backup, and its agent restarts before a failover. */
export const RESTORED_DISK: DirectedWorld = {
  options: { duration: 160_000, keepalive: 200, deadtime: 1000 },
  faults: [
    { at: 20_000, fault: "diskBackup", node: "n1", volume: "data" },
    { at: 140_000, fault: "diskRestore", node: "n1", volume: "data", down: 600 },
  ],
};

/**
 * An isolated owner reconnects to the witness, which answers its read slowly. Neither hears the
 * successor, because a message from it or a grant to it would end the lease anyway.
 */
export const ONLY_THE_WITNESS_RETURNS: DirectedWorld = {
  options: {},
  faults: [
    { at: 40_000, fault: "cut", routes: ["n1-n2", "*-*/r"], for: 60_000 },
    { at: 40_000, fault: "cut", routes: ["n1-w1"], for: 15_000 },
    { at: 49_000, fault: "cut", routes: ["n2-w1"], for: 30_000 },
    { at: 54_000, fault: "slowVotes", node: "w1", latency: [500, 900], for: 10_000 },
  ],
};
