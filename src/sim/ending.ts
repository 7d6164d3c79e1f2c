/**
 * The final phase of a world: one permanent fault hits a healthy cluster, and the remaining nodes
 * must recover in time.
 */

import { stopTimeOf } from "../config/constraints/resource_times.ts";
import type { Config } from "../config/types.ts";
import { RequestKind } from "../volume/types.ts";
import { ownerOf, planesOf } from "./checks/health.ts";
import { SeededRandom } from "./ground/seeded_random.ts";
import { Violation } from "./ground/violation.ts";
import { EIO } from "./hardware/disk.ts";
import type { DataPlane } from "./machine/data_plane.ts";
import type { Machine } from "./machine/machine.ts";
import type { World } from "./world.ts";

/** The number of keepalive intervals that a failover may take after the failure is detected. */
const FAILOVER_KEEPALIVES = 1;
/** The corresponding allowance if the request to the voters has to be repeated. */
const RETRY_KEEPALIVES = 4;

type Ending = (world: World, owner: Machine) => void;

const ENDINGS: readonly Ending[] = [dies, dies, isIsolated, isDeaf, losesAllOthers];
/**
 * A two-node cluster cannot distinguish an isolated node from a dead one, so its last fault is
 * never an isolation or a loss of incoming packets.
 */
const ENDINGS_OF_PAIRS: readonly Ending[] = [dies, losesAllOthers];
/** These endings use a separate random stream, so that most existing seeds keep their ending. */
const LATER_ENDINGS: readonly Ending[] = [losesLongFrames, diesAmongSlowVoters, restartsAlone];

/**
 * Applies a random final failure to the active node of the first group, and checks the recovery.
 */
export function endWorld(world: World): void {
  const { seed, mode } = world.options;
  const endings = mode === "majority" ? ENDINGS : ENDINGS_OF_PAIRS;
  const returns = SeededRandom.named(seed, "the owner returns").is(0.2);
  const later = SeededRandom.named(seed, "a later ending");
  const ending = returns
    ? returnsAlone
    : later.is(0.25)
    ? later.pick(LATER_ENDINGS)
    : SeededRandom.named(seed, "ending").pick(endings);
  const isDisk = ending === dies && SeededRandom.named(seed, "a disk dies").is(0.35);
  (isDisk ? losesItsDisk : ending)(world, ownerOf(world, world.config.groups[0]!.name)!);
}

/** The number of deadtimes that a restarted node may take to rejoin, resync and serve. */
const REJOIN_DEADTIMES = 12;

/**
 * The active node crashes. The node that takes over gets the newest data but cannot start the
 * services. The original node then returns and must run them.
 */
function returnsAlone(world: World, owner: Machine): void {
  const { schedule, options: { deadtime } } = world;
  const groups = groupsWithRoom(world, 1);
  for (const each of world.machines) if (each !== owner) each.ailment.fails = 1;
  owner.kill(false);
  schedule.run(schedule.now + slow(world, 4 * deadtime) + fencing(world));
  if (owner.agent === null) owner.start();
  const findStopped = () => groups.find(({ name }) => ownerOf(world, name) !== owner)?.name;
  schedule.run(
    schedule.now + slow(world, REJOIN_DEADTIMES * deadtime),
    () => findStopped() === undefined,
  );
  const left = findStopped();
  if (left === undefined) return;
  throw new Violation(
    "P4",
    `${owner.name} is back and is the only node that can run ${left}, but does not run it`,
  );
}

function dies(world: World, owner: Machine): void {
  const { deadtime, keepalive } = world.options;
  world.order.isCalm = true;
  owner.kill(false);
  const limit = slow(world, deadtime) + fencing(world) + FAILOVER_KEEPALIVES * keepalive;
  expectFailover(world, null, "it crashed", limit);
}

/**
 * The number of consecutive votes that a failover may wait for, including those for reads,
 * competing proposers and other groups.
 */
const VOTES = 20;

/** The active node crashes while the witnesses persist their votes slowly, as on SD cards. */
function diesAmongSlowVoters(world: World, owner: Machine): void {
  const { seed, deadtime } = world.options;
  const vote = deadtime * SeededRandom.named(seed, "the last votes").between(0.3, 1.4);
  for (const each of world.machines) if (each.witness) each.voteDisk.latency = [vote, vote];
  owner.kill(false);
  const limit = slow(world, deadtime) + fencing(world) + VOTES * vote;
  expectFailover(
    world,
    null,
    `it crashed, and witnesses take ${vote.toFixed(0)} ms to vote`,
    limit,
  );
}

/**
 * The number of volume timeouts that a write may wait for a replica that connects but receives no
 * data.
 */
const MAX_WRITE_TIMEOUTS = 5;

/**
 * The replication path drops long frames, so the handshake succeeds but no data arrives. Writes
 * must continue without the Secondary.
 */
function losesLongFrames(world: World, owner: Machine): void {
  const { schedule, network } = world;
  const [volume] = owner.agent!.volumes.values();
  const plane = volume?.plane;
  if (!plane?.serving) return dies(world, owner);
  network.narrowReplication = true;
  let isAnswered = false;
  const answered = (errno: number) => void (isAnswered = errno === 0);
  const write = { kind: RequestKind.Write, first: 0, blocks: 1, fua: true, answered };
  // Rewrite the current value, so that the checkers' history of the block stays valid.
  plane.turn(() => plane.submit({ ...write, value: plane.disk.cache[0]! }));
  schedule.run(
    schedule.now + slow(world, MAX_WRITE_TIMEOUTS * volume!.config.timeout),
    () => isAnswered,
  );
  if (isAnswered) return;
  throw new Violation(
    "P4",
    `a write on ${owner.name} keeps waiting for a replica that receives no data`,
  );
}

/**
 * The number of deadtimes, in addition to the volume's timeouts, that a group may take to move away
 * from a failed disk.
 */
const DEAD_DISK = 4;

/**
 * The active node's disk fails or hangs permanently, and later the replicas disconnect. The other
 * replica has all data, so a retried write must succeed, either through that replica or after a
 * failover.
 */
function losesItsDisk(world: World, owner: Machine): void {
  const { schedule, network, options: { seed, deadtime, diskTimeout } } = world;
  const [volume] = owner.agent!.volumes.values();
  if (!volume?.plane?.serving) return dies(world, owner);
  const { config, plane: { disk } } = volume;
  const random = SeededRandom.named(seed, "how the disk dies");
  const value = disk.cache[0]!;
  if (diskTimeout > 0 && random.is(0.5)) disk.hangs = true;
  else disk.failing = EIO;
  const timeouts = diskTimeout * deadtime + MAX_WRITE_TIMEOUTS * config.timeout +
    waitForEarlier(world);
  const limit = slow(world, DEAD_DISK * deadtime + timeouts);
  const demand = (what: string) => {
    if (isWritten(world, config.name, value, limit)) return;
    throw new Violation("P4", `no node accepts a write to ${config.name}: ${what}`);
  };
  demand(`the disk of ${owner.name} ${disk.hangs ? "hangs" : "has failed"}`);
  schedule.run(schedule.now + deadtime * random.between(0, 3));
  network.cut(network.routes(["*-*/r"]));
  demand(`${owner.name} has no disk and cannot reach the other replica`);
}

/**
 * The number of deadtimes that a group waits for the groups in its `after` list, in addition to
 * their timeouts on each node.
 */
const DEPENDENCY_DEADTIMES = 10;

/**
 * How long the first group may wait for its dependencies. It can use the full time, because one of
 * them may be stuck in a resync that cannot finish.
 */
function waitForEarlier({ config: { groups, volumes }, options: { deadtime } }: World): number {
  const times = groups.filter(({ name }) => groups[0]!.after?.includes(name))
    .flatMap(({ candidates, resources }) =>
      resources.map((each) => candidates.length * (each.startTimeout + stopTimeOf(each, volumes)))
    );
  return times.length === 0
    ? 0
    : times.reduce((sum, time) => sum + time, DEPENDENCY_DEADTIMES * deadtime);
}

/**
 * Retries a write to block 0 on whichever node serves the volume. Returns whether it succeeded
 * within the limit.
 */
function isWritten(world: World, volume: string, value: number, limit: number): boolean {
  const { schedule, options: { keepalive } } = world;
  let isAnswered = false;
  const answered = (errno: number) => void (isAnswered ||= errno === 0);
  const write = { kind: RequestKind.Write, first: 0, blocks: 1, fua: true, value, answered };
  const end = schedule.now + limit;
  let asked: DataPlane | undefined;
  while (!isAnswered && schedule.now < end) {
    const plane = planesOf(world).find((each) => each.volume === volume && each.serving);
    if (plane !== asked || plane?.waiting === 0) plane?.turn(() => plane.submit(write));
    asked = plane;
    schedule.run(Math.min(end, schedule.now + keepalive), () => isAnswered);
  }
  return isAnswered;
}

/**
 * The Secondary's node is shut down, and the active node's agent restarts. As the sole replica, it
 * must start its groups without waiting.
 */
function restartsAlone(world: World, owner: Machine): void {
  const { schedule, options: { deadtime, mode }, config } = world;
  if (mode !== "majority") return dies(world, owner);
  stopCleanly(world, peersOf(world, owner));
  stopCleanly(world, [owner]);
  if (owner.agent !== null) throw new Violation("P4", `the agent on ${owner.name} does not exit`);
  owner.start();
  const findStopped = () => groupsWithVolume(config).find((name) => ownerOf(world, name) !== owner);
  schedule.run(schedule.now + slow(world, 3 * deadtime), () => findStopped() === undefined);
  const left = findStopped();
  if (left === undefined) return;
  throw new Violation("P4", `only ${owner.name} is up to date, but it delays starting ${left}`);
}

function isIsolated(world: World, owner: Machine): void {
  const { deadtime, keepalive } = world.options;
  world.network.cut(world.network.routes([`${owner.name}-*`]));
  expectFailover(
    world,
    owner,
    "it was isolated",
    slow(world, deadtime) + FAILOVER_KEEPALIVES * keepalive,
  );
}

/**
 * The active node receives nothing, and only the witnesses hear it. Its heartbeats must not prevent
 * a failover.
 */
function isDeaf(world: World, owner: Machine): void {
  const { deadtime, keepalive } = world.options;
  const data = world.machines.filter((each) => each !== owner && !each.witness);
  world.network.cut(
    world.network.routes([
      ...world.machines.filter((each) => each !== owner).map(({ name }) => `${name}>${owner.name}`),
      ...data.map(({ name }) => `${owner.name}>${name}`),
    ]),
  );
  const { warntime } = world.config.cluster;
  const limit = slow(world, warntime) + slow(world, deadtime) + RETRY_KEEPALIVES * keepalive;
  expectFailover(world, owner, "it stopped receiving heartbeats", limit);
}

/**
 * The Secondary's node is shut down, and then all other nodes crash. The active node must continue
 * as the sole replica, even though no client wrote in between.
 */
function losesAllOthers(world: World, owner: Machine): void {
  const { schedule, options: { deadtime } } = world;
  stopCleanly(world, peersOf(world, owner));
  for (const each of world.machines) {
    if (each !== owner && each.agent !== null) each.kill(false);
  }
  schedule.run(schedule.now + 3 * deadtime);
  for (const name of groupsWithVolume(world.config)) {
    if (ownerOf(world, name) === owner) continue;
    throw new Violation("P4", `only ${owner.name} is up to date, but it does not serve ${name}`);
  }
}

/** The other machines with replicas. */
function peersOf({ machines }: World, owner: Machine): Machine[] {
  return machines.filter((each) => each !== owner && each.disks.size > 0);
}

function stopCleanly({ schedule, options: { deadtime } }: World, machines: Machine[]): void {
  for (const each of machines) each.onMain(() => each.agent?.dispatch({ type: "shutdown" }));
  schedule.run(schedule.now + 6 * deadtime, () => machines.every(({ agent }) => agent === null));
  schedule.run(schedule.now + 2 * deadtime);
}

/** The groups that can run at the same time on this number of machines. */
function groupsWithRoom({ config }: World, machines: number): Config["groups"] {
  return config.groups.filter(({ neverWith }) => neverWith === undefined || machines > 1);
}

function groupsWithVolume(config: Config): string[] {
  return config.groups.filter(({ resources }) => resources.some(({ kind }) => kind === "volume"))
    .map(({ name }) => name);
}

/**
 * The time that fencing adds to a failover, which is the fence delay plus the response time of the
 * device.
 */
function fencing(world: World): number {
  const { options: { mode, deadtime }, config } = world;
  return mode === "fencing" ? slow(world, config.cluster.fenceDelay) + 0.5 * deadtime : 0;
}

/** Converts a duration on the slowest possible clock to simulated time. */
function slow({ options: { drift } }: World, milliseconds: number): number {
  return milliseconds / (1 - drift);
}

/** Checks that every group runs on a node other than `but` within the time limit. */
function expectFailover(world: World, but: Machine | null, what: string, limit: number): void {
  const { schedule } = world;
  const began = schedule.now;
  const names = groupsWithRoom(world, world.options.runners - 1).map(({ name }) => name);
  // Groups with constraints start one after another.
  const turns = world.options.ties === "" ? 1 : world.config.groups.length;
  const findStopped = () =>
    names.find((name) => {
      const owner = ownerOf(world, name);
      return owner === null || owner === but;
    });
  schedule.run(began + turns * limit, () => findStopped() === undefined);
  const left = findStopped();
  if (left === undefined) return;
  const time = (schedule.now - began).toFixed(0);
  throw new Violation(
    "P4",
    `no other node runs ${left} ${time} ms after its active node failed (${what})`,
  );
}
