/**
 * Simulates whole clusters in simulated time, all derived from one seed.
 *
 * The production cluster core and the production volume run together, on machines whose clocks
 * drift, with a network that loses, duplicates and delays packets and can be partitioned, and with
 * disks that lose data. Clients read and write throughout. `ground/options.ts` defines the world
 * that a seed produces, `faults/adversary.ts` chooses the faults, and `faults/injector.ts` applies
 * them. `machine/` connects the cores as the daemon does, on the disks and network of `hardware/`.
 *
 * The guarantees are checked by code that is independent of the code that provides them:
 * - `checks/history.ts`: the reads and writes that clients observed.
 * - `checks/register_watch.ts` and `checks/register_clients.ts`: the agreed records.
 * - `checks/replica_watch.ts`: replicas contain the acknowledged writes.
 * - `checks/durable.ts`: the state that a power loss at any moment would leave.
 * - `checks/snapshot_watch.ts`: snapshots are exact or gone, and their stores do not stop writes.
 * - `checks/integrity_watch.ts` and `scrub_ending.ts`: damage is repaired, and does not spread.
 * - `checks/health.ts`: the cluster becomes healthy again.
 * - `world.ts`: each group has one owner, and events are well formed.
 * - `ending.ts`: the remaining nodes recover from a permanent fault.
 *
 * In the first phase, faults occur. In the second, all faults are repaired, and the cluster must
 * become healthy within a time limit. Finally, one permanent fault occurs, and the remaining nodes
 * must recover in time. A themed world (`ground/themes.ts`) instead has its lasting faults before
 * the repair: `faults/last_faults.ts` chooses them, and `checks/lasting.ts` requires that groups
 * run despite them.
 *
 * Some faults weaken the guarantees or are restricted:
 * - A machine that was suspended together with its clock (`freeze`) may hold its address and answer
 *   reads for one more lease. Its writes are checked as usual.
 * - If scripts report a false status, a group may appear to run although its process does not, and
 *   a process may be left on another node. Addresses and volumes are managed by the agent itself
 *   and are checked as usual.
 * - A disk is replaced, a voter loses its state, or a machine loses power (where only one may) only
 *   while the other machines can compensate.
 * - A group with two volumes may need an administrator if each node has the newest data of a
 *   different volume, so disks are not replaced in such worlds.
 *
 * A simulation is replayed from its seed or from its list of faults (`world_file.ts`), which
 * `shrink.ts` minimizes. `what_if.ts` applies a user's own faults to the user's own configuration.
 *
 * @module
 */

import { STOPPED_GROUPS_SINCE } from "../protocol/versions.ts";
import type { Config } from "../config/types.ts";
import { checkDurable } from "./checks/durable.ts";
import { checkIdentical, healthProblem, planesOf } from "./checks/health.ts";
import { History } from "./checks/history.ts";
import { checkUnderLastingFaults, watchReadiness } from "./checks/lasting.ts";
import { RegisterWatch } from "./checks/register_watch.ts";
import { SplitBrainWatch } from "./checks/split_brain_watch.ts";
import { Client } from "./client.ts";
import { endWorld } from "./ending.ts";
import { Adversaries } from "./faults/adversary.ts";
import type { ScheduleFault } from "./faults/drawn_faults.ts";
import { planEdits } from "./faults/editor.ts";
import type { TimedFault } from "./faults/faults.ts";
import { Injector, REPAIR_TIME } from "./faults/injector.ts";
import { drawLastFaults, LAST_FAULTS_TIME } from "./faults/last_faults.ts";
import {
  Administrator,
  demoteBlockingPrimary,
  resolveBlockingSplitBrains,
  resolveSplitBrains,
} from "./faults/administrator.ts";
import { SeededRandom } from "./ground/seeded_random.ts";
import { simulatedConfig } from "./ground/configuration.ts";
import type { Options } from "./ground/options.ts";
import { QUIET_START } from "./ground/themes.ts";
import { Violation } from "./ground/violation.ts";
import type { Disk } from "./hardware/disk.ts";
import { Network } from "./hardware/network.ts";
import { createReplica } from "./hardware/replica.ts";
import { StoreDisk } from "./hardware/store_disk.ts";
import { Fences } from "./machine/fences.ts";
import { Machine } from "./machine/machine.ts";
import { endWithPassiveNode } from "./passive_ending.ts";
import { type Trace, World } from "./world.ts";
import { SharedClient } from "./shared_client.ts";
import { SnapshotUser } from "./snapshot_user.ts";
import { endDamage, endSlowErrors } from "./scrub_ending.ts";

/** The result and statistics of one simulation. */
export interface Outcome {
  readonly seed: number;
  /** The simulated time that has elapsed, in milliseconds. */
  readonly simulated: number;
  /** The number of scheduled tasks that ran. */
  readonly events: number;
  /** The number of client requests that were answered. */
  readonly answered: number;
  /** The number of group starts on all nodes. */
  readonly starts: number;
  readonly faultCount: number;
  /** The faults that were applied, in order. */
  readonly faults: readonly TimedFault[];
  /** The simulated milliseconds from the repair of all faults until the cluster was healthy. */
  readonly recovery: number;
  /** The rule names of all logged events. */
  readonly rules: readonly string[];
  /** The description of the violated guarantee, or null if all guarantees held. */
  readonly violation: string | null;
}

/**
 * The number of deadtimes within which the cluster must be healthy after all faults are repaired.
 */
const RECOVERY = 60;
/** The average number of durability checks in one simulation. */
const DURABILITY_CHECKS = 8;

/** The optional arguments of a simulation. */
export interface Run {
  /** Receives the timeline. */
  readonly trace?: Trace | null;
  /**
   * The faults to replay, or null to generate them. Replaying the faults of an outcome reproduces
   * that simulation.
   */
  readonly faults?: readonly TimedFault[] | null;
  /** Called with the world before anything happens in it. */
  readonly prepare?: (world: World) => void;
}

/** Runs one world. The same options give the same run. */
export function simulate(
  options: Options,
  { trace = null, faults = null, prepare }: Run = {},
): Outcome {
  const world = buildWorld(options, simulatedConfig(options), trace);
  prepare?.(world);
  const { schedule } = world;
  const injector = new Injector(world);
  let recovery = 0;
  let violation: string | null = null;
  try {
    recovery = runPhases(world, injector, faults);
    // The reads and writes of a volume that had a split brain need not form one history.
    for (const [volume, history] of world.histories) {
      if (!world.survivors?.hadSplitBrain(volume)) history.check();
    }
  } catch (error) {
    // A checker or a fault can throw too, and its world must be saved and shrunk like any other.
    const stack = error instanceof Error ? error.stack : error;
    violation = error instanceof Violation
      ? error.message
      : `exception: the simulator at ${schedule.now.toFixed(1)} ms: ${stack}`;
  }
  if (violation !== null) world.say("sim", () => `!!! ${violation}`);
  let answered = 0;
  for (const history of world.histories.values()) answered += history.answered;
  return {
    seed: options.seed,
    simulated: schedule.now,
    events: schedule.done,
    answered,
    starts: world.starts,
    faultCount: injector.done.length,
    faults: injector.done,
    recovery,
    rules: [...world.rules],
    violation,
  };
}

/** Creates a world with stopped machines, a healthy network and empty disks. */
export function buildWorld(options: Options, config: Config, trace: Trace | null): World {
  const { seed } = options;
  const world = new World(options, config, SeededRandom.named(seed, "world"), trace);
  world.network = new Network(world, SeededRandom.named(seed, "network"));
  for (const { name, protocol } of config.volumes) {
    const permittedLoss = protocol === "A"
      ? "failover"
      : options.power === "many"
      ? "power"
      : "nothing";
    world.histories.set(name, new History(permittedLoss));
  }
  const apart = options.mode === "survivor";
  world.registers = new RegisterWatch(config.nodes.length, apart);
  world.fences = new Fences(world);
  if (apart) world.survivors = new SplitBrainWatch(world);
  // The worst case for leases is one slow clock among fast ones, because the owner's lease then
  // ends late and the voters' protection of it ends early.
  const clocks = SeededRandom.named(seed, "clocks");
  const odd = clocks.is(0.3) ? clocks.below(Math.min(2, config.nodes.length)) : -1;
  world.nodes.forEach(({ name }, index) => {
    const random = SeededRandom.named(seed, `machine ${name}`);
    const drift = options.drift * (
      odd >= 0
        ? (index === odd ? -1 : 1)
        : random.is(0.5)
        ? random.pick([-1, 1])
        : random.between(-1, 1)
    );
    const disks = new Map<string, Disk>();
    for (const volume of config.volumes) {
      if (!volume.replicas.some(({ node }) => node === name)) continue;
      const nth = disks.size + 1;
      const { volatileCache, storeSlots } = options;
      const disk = createReplica(volume, name, nth, false, volatileCache, random.fork());
      if (storeSlots > 0) disk.store = new StoreDisk(volume.name, name, storeSlots);
      disks.set(volume.name, disk);
    }
    world.machines.push(new Machine(world, index, 1 + drift, disks));
  });
  if (options.weights.stopGroup > 0) {
    for (const machine of world.machines) machine.upgrade(STOPPED_GROUPS_SINCE);
  }
  return world;
}

/** Picks the random blocks that clients access. */
function hotBlocks(count: number, size: number, random: SeededRandom): number[] {
  const blocks = new Set<number>();
  while (blocks.size < Math.min(count, size / 4096)) blocks.add(random.below(size / 4096));
  return [...blocks];
}

interface VolumeClients {
  readonly name: string;
  /** The blocks that clients access. More are added when the volume grows. */
  readonly blocks: readonly number[];
  readonly clients: readonly (Client | SharedClient)[];
}

/** Clients of every volume that a group serves. */
export function buildClients(world: World): VolumeClients[] {
  const { config, options } = world;
  return config.volumes.map(({ name, size, shared }) => {
    const random = SeededRandom.named(options.seed, `clients of ${name}`);
    const blocks = hotBlocks(options.hotBlocks, size, random);
    if (shared) return { name, blocks, clients: [new SharedClient(world, random, name, blocks)] };
    const clients = Array.from(
      { length: options.clients },
      (_, i) => new Client(world, random.fork(), `c${i + 1}`, name, blocks),
    );
    return { name, blocks, clients };
  });
}

/** Runs all phases of a simulation, and returns the recovery time. */
function runPhases(world: World, injector: Injector, faults: readonly TimedFault[] | null): number {
  const { schedule, machines, options } = world;
  const random = SeededRandom.named(options.seed, "start");
  const adversaries = new Adversaries(world, injector);
  const administrator = new Administrator(
    world,
    SeededRandom.named(options.seed, "person"),
    injector,
  );
  const volumes = buildClients(world);
  const clients = volumes.flatMap((each) => each.clients);
  for (const machine of machines) {
    // If the fault phase is shorter than deadtime, the final repair may already have started the
    // agent.
    schedule.after(random.between(0, options.deadtime), () => machine.agent ?? machine.start());
  }
  for (const client of clients) client.start();
  const snapshots = options.storeSlots > 0 ? new SnapshotUser(world) : null;
  snapshots?.start();
  const trouble = options.lasting
    ? QUIET_START * options.deadtime
    : random.between(0, 10 * options.deadtime);
  const later: ScheduleFault = (delay, fault) =>
    schedule.after(delay, () => injector.inject(fault));
  injector.start();
  if (faults === null) {
    schedule.after(trouble, () => adversaries.start());
    administrator.start();
    if (options.edits > 0) planEdits(world, later);
  } else injector.play(faults);
  scheduleDurabilityChecks(world);
  if (options.seals) world.integrity.start();
  if (options.lasting) watchReadiness(world);
  schedule.run(options.duration);
  adversaries.stop();
  administrator.stop();
  endSlowErrors(world);
  if (options.lasting) {
    if (faults === null) drawLastFaults(world, later);
    const lead = LAST_FAULTS_TIME * options.deadtime;
    schedule.after(lead, () => world.fences.repaired = true);
    checkUnderLastingFaults(world, lead);
  }
  // The repair is followed by resyncs, whose snapshots should be read too.
  if (snapshots !== null) schedule.after(2 * options.deadtime, () => snapshots.stop());
  const recovery = recover(world, injector, volumes);
  snapshots?.finish();
  if (!options.lasting) endWorld(world);
  if (options.theme === "stalls") endWithPassiveNode(world);
  return recovery;
}

/** Repairs all faults and checks that the cluster becomes healthy. Returns how long that took. */
function recover(world: World, injector: Injector, volumes: readonly VolumeClients[]): number {
  const { schedule, options } = world;
  injector.stop();
  world.fences.repaired = true;
  const repaired = schedule.now;
  const limit = repaired + RECOVERY * options.deadtime;
  waitUntilHealthy(world, limit, () => {
    resolveBlockingSplitBrains(world);
    demoteBlockingPrimary(world);
    return healthProblem(world);
  });
  const recovery = schedule.now - repaired;
  // Keep the clients running until the last repair is over, and then stop them.
  schedule.run(
    Math.max(schedule.now, repaired + REPAIR_TIME * options.deadtime) + 2 * options.deadtime,
  );
  for (const client of volumes.flatMap(({ clients }) => clients)) client.stop();
  waitUntilHealthy(world, schedule.now + 10 * options.deadtime, () => {
    const waiting = planesOf(world).reduce((sum, plane) => sum + plane.waiting, 0);
    return waiting > 0 ? `${waiting} requests are not answered` : healthProblem(world);
  });
  for (const { name, clients: [client], blocks } of volumes) {
    if (options.seals) endDamage(world, name);
    if (world.file.volumes.some((each) => each.name === name)) readAll(world, client!, blocks);
  }
  world.survivors?.check();
  if (world.config.volumes.some(({ name }) => world.survivors?.hasSplitBrain(name))) {
    world.survivors!.decided = true;
    waitUntilHealthy(world, schedule.now + RECOVERY * options.deadtime, () => {
      resolveSplitBrains(world);
      return healthProblem(world);
    });
  }
  checkIdentical(world);
  return recovery;
}

/** Checks at random moments that the state on disk would survive a power failure. */
function scheduleDurabilityChecks(world: World): void {
  const { schedule, options } = world;
  const random = SeededRandom.named(options.seed, "looks");
  const later = () => {
    schedule.after(random.around(options.duration / DURABILITY_CHECKS), () => {
      checkDurable(world, world.inSync);
      if (schedule.now < options.duration) later();
    });
  };
  later();
}

function waitUntilHealthy(world: World, limit: number, what: () => string | null): void {
  const { schedule, options } = world;
  for (let why = what(); why !== null; why = what()) {
    if (schedule.now >= limit) {
      throw new Violation(
        "P4",
        `at ${schedule.now.toFixed(0)} ms, long after all faults were repaired: ${why}`,
      );
    }
    schedule.run(Math.min(limit, schedule.now + options.deadtime / 10));
  }
}

/** Reads every block once more, so that its final value becomes part of the history. */
function readAll(world: World, client: Client | SharedClient, blocks: readonly number[]): void {
  const { schedule, options } = world;
  for (const block of blocks) {
    let state: boolean | null = null;
    client.read(block, (answered) => state = answered);
    schedule.run(schedule.now + 3 * options.deadtime, () => state !== null);
    if (state !== true) {
      throw new Violation("P4", `block ${block} cannot be read at ${schedule.now.toFixed(0)} ms`);
    }
  }
}
