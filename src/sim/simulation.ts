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

import { WITH_STOPS } from "../protocol/versions.ts";
import type { Config } from "../config/types.ts";
import { checkDurable } from "./checks/durable.ts";
import { checkIdentical, complaint, planesOf } from "./checks/health.ts";
import { History } from "./checks/history.ts";
import { checkUnderLastingFaults } from "./checks/lasting.ts";
import { RegisterWatch } from "./checks/register_watch.ts";
import { Survivors } from "./checks/survivors.ts";
import { Client } from "./client.ts";
import { endWorld } from "./ending.ts";
import { Adversaries } from "./faults/adversary.ts";
import type { Later } from "./faults/drawn_faults.ts";
import { planEdits } from "./faults/editor.ts";
import type { TimedFault } from "./faults/faults.ts";
import { Injector, REPAIR_TIME } from "./faults/injector.ts";
import { drawLastFaults, LAST_FAULTS_TIME } from "./faults/last_faults.ts";
import { giveUpOneSide, giveUpWhatHoldsUp, Person } from "./faults/person.ts";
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
import { type Trace, World } from "./world.ts";
import { SharedClient } from "./shared_client.ts";
import { SnapshotUser } from "./snapshot_user.ts";

/** How a run ended. */
export interface Outcome {
  readonly seed: number;
  /** Simulated milliseconds. */
  readonly simulated: number;
  /** Events that happened. */
  readonly events: number;
  /** Requests of clients that were answered. */
  readonly answered: number;
  /** Times that a group was started somewhere. */
  readonly starts: number;
  readonly faultCount: number;
  /** What was done to the world, in order. */
  readonly faults: readonly TimedFault[];
  /** Simulated milliseconds until all was well after everything was repaired. */
  readonly recovery: number;
  /** The journal rules under which something was noted. */
  readonly rules: readonly string[];
  /** The broken promise; null: all were kept. */
  readonly violation: string | null;
}

/** After everything is repaired all must be well within so many times deadtime. */
const RECOVERY = 60;
/** So often in a world it is asked what would be found if everything stopped. */
const LOOKS = 8;

/** What a run is given besides its options. */
export interface Run {
  /** Receives the timeline. */
  readonly trace?: Trace | null;
  /** What goes wrong; null: it is drawn. What was drawn in a run gives that run again. */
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
    recovery = live(world, injector, faults);
    // What was written and read while two served is no one history.
    for (const [volume, history] of world.histories) {
      if (!world.survivors?.wasApart(volume)) history.check();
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

/** Machines that are off, a whole network, empty disks. */
export function buildWorld(options: Options, config: Config, trace: Trace | null): World {
  const { seed } = options;
  const world = new World(options, config, SeededRandom.named(seed, "world"), trace);
  world.network = new Network(world, SeededRandom.named(seed, "network"));
  for (const { name, protocol } of config.volumes) {
    const forgives = protocol === "A" ? "takeover" : options.power === "many" ? "power" : "nothing";
    world.histories.set(name, new History(forgives));
  }
  const apart = options.mode === "survivor";
  world.registers = new RegisterWatch(config.nodes.length, apart);
  world.fences = new Fences(world);
  if (apart) world.survivors = new Survivors(world);
  // One slow clock among fast ones stretches a lease most against the refusal of the others.
  const clocks = SeededRandom.named(seed, "clocks");
  const odd = clocks.is(0.3) ? clocks.below(Math.min(2, config.nodes.length)) : -1;
  world.nodes.forEach(({ name }, index) => {
    const chance = SeededRandom.named(seed, `machine ${name}`);
    const drift = options.drift * (
      odd >= 0
        ? (index === odd ? -1 : 1)
        : chance.is(0.5)
        ? chance.pick([-1, 1])
        : chance.between(-1, 1)
    );
    const disks = new Map<string, Disk>();
    for (const volume of config.volumes) {
      if (!volume.replicas.some(({ node }) => node === name)) continue;
      const nth = disks.size + 1;
      const { volatileCache, storeSlots } = options;
      const disk = createReplica(volume, name, nth, false, volatileCache, chance.fork());
      if (storeSlots > 0) disk.store = new StoreDisk(volume.name, name, storeSlots);
      disks.set(volume.name, disk);
    }
    world.machines.push(new Machine(world, index, 1 + drift, disks));
  });
  if (options.weights.stopGroup > 0) {
    for (const machine of world.machines) machine.upgrade(WITH_STOPS);
  }
  return world;
}

/** Blocks that clients touch: neighbours, and some far away. */
function hotBlocks(count: number, size: number, chance: SeededRandom): number[] {
  const blocks = new Set<number>();
  while (blocks.size < Math.min(count, size / 4096)) blocks.add(chance.below(size / 4096));
  return [...blocks];
}

interface VolumeClients {
  readonly name: string;
  /** More when the volume has grown. */
  readonly blocks: readonly number[];
  readonly clients: readonly (Client | SharedClient)[];
}

/** Clients of every volume that a group serves. */
export function buildClients(world: World): VolumeClients[] {
  const { config, options } = world;
  return config.volumes.map(({ name, size, shared }) => {
    const chance = SeededRandom.named(options.seed, `clients of ${name}`);
    const blocks = hotBlocks(options.hotBlocks, size, chance);
    if (shared) return { name, blocks, clients: [new SharedClient(world, chance, name, blocks)] };
    const clients = Array.from(
      { length: options.clients },
      (_, i) => new Client(world, chance.fork(), `c${i + 1}`, name, blocks),
    );
    return { name, blocks, clients };
  });
}

/** Both phases. Gives how long it took until all was well. */
function live(world: World, injector: Injector, faults: readonly TimedFault[] | null): number {
  const { schedule, machines, options } = world;
  const chance = SeededRandom.named(options.seed, "start");
  const adversaries = new Adversaries(world, injector);
  const person = new Person(world, SeededRandom.named(options.seed, "person"), injector);
  const volumes = buildClients(world);
  const clients = volumes.flatMap((each) => each.clients);
  for (const machine of machines) {
    // Where the trouble is shorter than deadtime, its repair may have started the machine.
    schedule.after(chance.between(0, options.deadtime), () => machine.agent ?? machine.start());
  }
  for (const client of clients) client.start();
  const snapshots = options.storeSlots > 0 ? new SnapshotUser(world) : null;
  snapshots?.start();
  const trouble = options.lasting
    ? QUIET_START * options.deadtime
    : chance.between(0, 10 * options.deadtime);
  const later: Later = (delay, fault) => schedule.after(delay, () => injector.inject(fault));
  injector.start();
  if (faults === null) {
    schedule.after(trouble, () => adversaries.start());
    person.start();
    if (options.edits > 0) planEdits(world, later);
  } else injector.play(faults);
  lookNowAndThen(world);
  schedule.run(options.duration);
  adversaries.stop();
  person.stop();
  if (options.lasting) {
    if (faults === null) drawLastFaults(world, later);
    schedule.run(schedule.now + LAST_FAULTS_TIME * options.deadtime);
    world.fences.repaired = true;
    checkUnderLastingFaults(world);
  }
  // The repair is followed by resyncs, whose snapshots should be read too.
  if (snapshots !== null) schedule.after(2 * options.deadtime, () => snapshots.stop());
  const recovery = recover(world, injector, volumes);
  snapshots?.finish();
  if (!options.lasting) endWorld(world);
  return recovery;
}

/** Everything is repaired, and the cluster must become well. Returns how long that took. */
function recover(world: World, injector: Injector, volumes: readonly VolumeClients[]): number {
  const { schedule, options } = world;
  injector.stop();
  world.fences.repaired = true;
  const repaired = schedule.now;
  const limit = repaired + RECOVERY * options.deadtime;
  waitUntilWell(world, limit, () => {
    giveUpWhatHoldsUp(world);
    return complaint(world);
  });
  const recovery = schedule.now - repaired;
  // It stays so, while clients go on; then they end.
  schedule.run(
    Math.max(schedule.now, repaired + REPAIR_TIME * options.deadtime) + 2 * options.deadtime,
  );
  for (const client of volumes.flatMap(({ clients }) => clients)) client.stop();
  waitUntilWell(world, schedule.now + 10 * options.deadtime, () => {
    const waiting = planesOf(world).reduce((sum, plane) => sum + plane.waiting, 0);
    return waiting > 0 ? `${waiting} requests are not answered` : complaint(world);
  });
  for (const { name, clients: [client], blocks } of volumes) {
    if (world.file.volumes.some((each) => each.name === name)) readAll(world, client!, blocks);
  }
  world.survivors?.check();
  if (world.config.volumes.some(({ name }) => world.survivors?.isApart(name))) {
    world.survivors!.decided = true;
    waitUntilWell(world, schedule.now + RECOVERY * options.deadtime, () => {
      giveUpOneSide(world);
      return complaint(world);
    });
  }
  checkIdentical(world);
  return recovery;
}

/** At random moments: what if everything stopped now? */
function lookNowAndThen(world: World): void {
  const { schedule, options } = world;
  const chance = SeededRandom.named(options.seed, "looks");
  const later = () => {
    schedule.after(chance.around(options.duration / LOOKS), () => {
      checkDurable(world, world.bearers);
      if (schedule.now < options.duration) later();
    });
  };
  later();
}

function waitUntilWell(world: World, limit: number, what: () => string | null): void {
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

/** The last word of every block. */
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
