/** Worlds that are designed to exercise rules which random worlds rarely need. */

import type { RoutePattern, TimedFault } from "../../src/sim/faults/faults.ts";
import { type FaultName, FAULTS } from "../../src/sim/ground/fault_kinds.ts";
import type { Options } from "../../src/sim/ground/options.ts";
import type { DirectedWorld } from "./mutation.ts";

/** Faults of these kinds alone, all the time, and at moments at which something is decided. */
function only(...names: readonly FaultName[]): Partial<Options> {
  const weights = FAULTS.map((name) => [name, names.includes(name) ? 1 : 0]);
  return { duration: 200_000, ambush: 0.5, weights: Object.fromEntries(weights) };
}

/** Many clients that read what few of them write. */
const READERS = { clients: 12, think: 50, writes: 0.05 } as const;

/** Writes all over a volume whose log has room for few extents, and power that may go at any time. */
const SCATTERED = { power: "many", blocks: 14_336, hotBlocks: 5000 } as const;

/** Half a second on these ways. */
function slow(...routes: readonly RoutePattern[]): TimedFault {
  return weather(routes, [400, 600]);
}

/** So long for every message that ticks of the agents do not change the order in which they come. */
function steady(...routes: readonly RoutePattern[]): TimedFault {
  return weather(routes, [800, 800]);
}

function weather(routes: readonly RoutePattern[], delay: readonly [number, number]): TimedFault {
  return { at: 30_000, fault: "weather", routes, loss: 0, duplication: 0, delay, for: 60_000 };
}

/** Writes need new entries of the log all the time, and the owner's disk is slow with them until it is killed. */
export const SLOW_LOG: DirectedWorld = {
  options: { duration: 60_000, blocks: 14_336, hotBlocks: 64, clients: 3, depth: 4, think: 100 },
  faults: [
    { at: 30_000, fault: "slowDisk", node: "n1", volume: "data", latency: [100, 400], for: 20_000 },
    { at: 45_000, fault: "kill", node: "n1", down: 7000 },
  ],
};

/** A replica with a slow disk comes back. */
export const SLOW_JOIN: DirectedWorld = {
  options: { clients: 3, think: 100 },
  faults: [
    { at: 40_000, fault: "kill", node: "n2", down: 3000 },
    { at: 43_100, fault: "slowDisk", node: "n2", volume: "data", latency: [300, 500], for: 20_000 },
  ],
};

/**
 * The owner loses everybody, the other node takes over and serves, then the replication link alone is
 * mended: the old Primary meets the new one, or the one that has just restarted.
 */
export function pastMeetsPresent(...more: readonly TimedFault[]): DirectedWorld {
  return {
    options: { clients: 3, think: 100, hotBlocks: 4 },
    faults: [
      { at: 40_000, fault: "cut", routes: ["n1-n2/0", "n1-w1/0"], for: 60_000 },
      { at: 40_000, fault: "cut", routes: ["n1-n2/r"], for: 30_000 },
      ...more,
    ],
  };
}

/** A GROW is chosen, its owner is cut off before it hears of that; `more` happens to the replica then. */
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
 * An owner is killed with a write under way that only its own disk has, comes back, shows it, and goes
 * before the other replica has left the set.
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

/** All power is lost when a replica has just joined; then it comes first. */
export const JOINS_THEN_POWER: DirectedWorld = {
  options: {
    duration: 75_000,
    power: "many",
    blocks: 1100,
    hotBlocks: 1000,
    clients: 12,
    depth: 4,
    // Few FLUSHes after the JOIN, and what is lost is read before it is written anew.
    think: 1000,
    writes: 0.8,
  },
  faults: [
    { at: 40_000, fault: "kill", node: "n2", down: 4000 },
    // Before the Primary's next tick, at which the replica is flushed anyway.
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

/** A replica that lost its cache while it was away takes over; a log with room for few extents. */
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

/** A replica loses writes that nobody has flushed, and is back before it has left the in-sync set. */
export const LOSES_ITS_CACHE: DirectedWorld = {
  options: { duration: 60_000, power: "single", hotBlocks: 64, clients: 1, think: 700, writes: 1 },
  faults: [{ at: 56_000, fault: "power", node: "n2", down: 300 }],
};

/** An owner hears late that its release is chosen; the successor hears it at once. */
export const RELEASE_UNANSWERED: DirectedWorld = {
  options: {},
  faults: [
    { at: 39_950, fault: "slowDisk", node: "n1", volume: "data", latency: [60, 120], for: 5000 },
    { at: 40_000, fault: "command", node: "n1", command: { type: "move", group: "web" } },
    { ...weather(["w1>n1/0", "n2>n1/0"], [1500, 2000]), at: 40_250 },
    { at: 40_250, fault: "cut", routes: ["n1-n2/r"], for: 10_000 },
  ],
};

/** An owner is killed with a write that only its disk has; another node takes over, shows nothing of it, and goes. */
export const TAKEOVER_SHOWS: DirectedWorld = {
  options: READERS,
  faults: [
    slow("n2>w1/0"),
    { at: 40_000, fault: "cut", routes: ["n1-n2/r"], for: 80_000 },
    { at: 40_080, fault: "kill", node: "n1", down: 7000 },
    { at: 46_600, fault: "kill", node: "n2", down: 65_000 },
  ],
};

/**
 * A replica takes over with writes in its cache that no log of its own names, copies them to the other,
 * and loses its power; then it is to take over once more.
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

/** A witness is replaced, again and again, while nodes lose each other. */
export const SWAPS: DirectedWorld = {
  options: {
    ...only("configure", "isolate", "pairCut", "oneWay", "kill", "heal"),
    spare: true,
    faultInterval: 2000,
  },
};

/** Much is decided, in bad weather, by voters that are killed all the time. */
export const CHURN: DirectedWorld = {
  options: {
    ...only("kill", "fuse", "weather", "linkWeather", "move", "standby", "oneWay", "heal"),
    runners: 3,
    faultInterval: 1000,
    clients: 1,
  },
};

/**
 * An owner proposes its release and is killed before its own voter has accepted that. The next run meets
 * only the node that missed the record before, and writes that one back, at a ballot just as high.
 */
export const PROPOSES_TWICE: DirectedWorld = {
  options: { clients: 1, think: 1000 },
  faults: [
    { at: 40_000, fault: "cut", routes: ["n2-*"], for: 15_100 },
    // The stop is so many effects before the vote: one more or less in some worlds.
    { at: 55_000, fault: "fuse", node: "n1", effects: 17, power: false, down: 100 },
    { at: 55_000, fault: "shutdown", node: "n1", down: null, reboot: false },
    { at: 55_100, fault: "cut", routes: ["w1-*"], for: 10_000 },
  ],
};

/**
 * The witness promises a ballot to one node while another's ACCEPT at a lower one is on its way, and is
 * started again before that comes. The ACCEPT that it promised to wait for comes last: one version, two values.
 */
export const PROMISES_THEN_RESTARTS: DirectedWorld = {
  options: { clients: 1, think: 1000 },
  faults: [
    steady("n1>w1/0", "n2>w1/0"),
    { at: 40_000, fault: "cut", routes: ["n1-n2/0"], for: 20_000 },
    // Each reads, prepares and proposes: three times the way to the witness.
    { at: 40_000, fault: "command", node: "n1", command: { type: "move", group: "web" } },
    { at: 40_300, fault: "command", node: "n2", command: { type: "cleanup", group: "web" } },
    { at: 42_250, fault: "kill", node: "w1", down: 50 },
  ],
};

/** The witness hears the owner again for a moment, between the taker's PREPARE and its ACCEPT. */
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
 * An owner's change is chosen by its own vote and the witness's, and it goes before anybody is told so. Who
 * takes the group next knows only the version before, and finds the change in the witness's promise.
 */
export const CHOSEN_UNTOLD: DirectedWorld = {
  options: { clients: 1, think: 1000 },
  faults: [
    steady("n1>w1/0"),
    { at: 40_000, fault: "cut", routes: ["n1>n2/0"], for: 60_000 },
    { at: 40_000, fault: "command", node: "n1", command: { type: "move", group: "web" } },
    // The ACCEPT is on its way.
    { at: 42_100, fault: "kill", node: "n1", down: 60_000 },
  ],
};

/**
 * A replica leaves the in-sync set by the votes of its owner and the witness. The witness's log rots where
 * that stands, and the owner goes before it has heard the witness again: who is left missed it, too.
 */
export const LOG_ROTS: DirectedWorld = {
  options: { clients: 3, think: 300 },
  faults: [
    { at: 40_000, fault: "cut", routes: ["n2-*"], for: 20_000 },
    { at: 55_000, fault: "voterLoss", node: "w1", rot: 0.8, down: 1000 },
    { at: 55_500, fault: "kill", node: "n1", down: 30_000 },
  ],
};

/**
 * What was held up on a connection comes in the midst of the next one, when the same blocks have been
 * written anew; then the replica that it came to takes over.
 */
export const LATE_FRAMES: DirectedWorld = {
  options: { lateFrames: 1, clients: 12, depth: 4, think: 1000, hotBlocks: 32, writes: 0.1 },
  faults: [
    { at: 40_000, fault: "cut", routes: ["n1-n2/r"], for: 25_000 },
    { at: 76_000, fault: "kill", node: "n1", down: 60_000 },
  ],
};

/** What an owner has asked of its slow disk ends after another node has taken over and copied to it. */
export const LATE_IO: DirectedWorld = {
  options: { clients: 3, depth: 4, think: 50, writes: 0.9 },
  faults: [
    { at: 40_000, fault: "cut", routes: ["n1-n2/0", "n1-w1/0"], for: 15_000 },
    { at: 41_000, fault: "slowDisk", node: "n1", volume: "data", latency: [3000, 8000], for: 3500 },
  ],
};

/** A group is moved while a write is under way that only its owner's disk has; the new owner goes soon. */
export const MOVES: DirectedWorld = {
  options: READERS,
  faults: [
    slow("n2>w1/0", "n2>n1/0"),
    { at: 40_000, fault: "cut", routes: ["n1-n2/r"], for: 80_000 },
    { at: 40_080, fault: "command", node: "n1", command: { type: "move", group: "web" } },
    { at: 41_800, fault: "kill", node: "n2", down: 65_000 },
  ],
};

/** A machine is replaced by a clone of the one that serves, which then writes on and goes. */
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

/** One node goes on, then both are down; the witness is put back to before, and the wrong node comes first. */
export const RESTORED_VOTER: DirectedWorld = {
  options: {},
  faults: [
    { at: 20_000, fault: "command", node: "n2", command: { type: "move", group: "web" } },
    { at: 40_000, fault: "kill", node: "n1", down: 60_000 },
    { at: 60_000, fault: "kill", node: "n2", down: 80_000 },
    { at: 61_000, fault: "voterRestore", node: "w1", share: 0.3, down: 1000 },
  ],
};

/** The owner's disk is put back to a snapshot, and it returns before anybody has taken over. */
export const RESTORED_DISK: DirectedWorld = {
  options: { duration: 160_000, keepalive: 200, deadtime: 1000 },
  faults: [
    { at: 20_000, fault: "diskBackup", node: "n1", volume: "data" },
    { at: 140_000, fault: "diskRestore", node: "n1", volume: "data", down: 600 },
  ],
};

/**
 * An owner that was cut off hears the witness again, whose answer to its read is slow. Neither of
 * them hears its successor: a word of that, or a grant to it, would end the lease by itself.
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
