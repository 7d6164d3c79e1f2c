/**
 * The final phase of a world: one permanent fault hits a healthy cluster, and the remaining nodes
 * must recover in time.
 */

import { stopTimeOf } from "../config/ties/resource_times.ts";
import type { Config } from "../config/types.ts";
import { RequestKind } from "../volume/types.ts";
import { ownerOf, planesOf } from "./checks/health.ts";
import { SeededRandom } from "./ground/seeded_random.ts";
import { Violation } from "./ground/violation.ts";
import { EIO } from "./hardware/disk.ts";
import type { DataPlane } from "./machine/data_plane.ts";
import type { Machine } from "./machine/machine.ts";
import type { World } from "./world.ts";

/** A takeover may take so many times keepalive longer than the death is noticed. */
const TAKEOVER = 1;
/** And so many more where voters have to be asked again. */
const ASKED_AGAIN = 4;

type Ending = (world: World, owner: Machine) => void;

const ENDINGS: readonly Ending[] = [dies, dies, isIsolated, isDeaf, losesAllOthers];
/** A pair without a witness has nobody who could tell an isolated node from a dead one. */
const ENDINGS_OF_PAIRS: readonly Ending[] = [dies, losesAllOthers];
/** Drawn from a stream of their own, so that the other worlds end as they did. */
const LATER_ENDINGS: readonly Ending[] = [losesLongFrames, diesAmongSlowVoters, restartsAlone];

/** Something ends for the owner of the first group. */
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

/** So many times deadtime a node may need that is heard again, is brought the newest data, and serves. */
const RETURN = 12;

/**
 * Who takes over cannot start the services, but has the newest data from then on. The owner comes back, and is
 * the only one that can run them.
 */
function returnsAlone(world: World, owner: Machine): void {
  const { schedule, options: { deadtime } } = world;
  const groups = groupsWithRoom(world, 1);
  for (const each of world.machines) if (each !== owner) each.ailment.fails = 1;
  owner.kill(false);
  schedule.run(schedule.now + slow(world, 4 * deadtime) + fencing(world));
  if (owner.agent === null) owner.start();
  const dark = () => groups.find(({ name }) => ownerOf(world, name) !== owner)?.name;
  schedule.run(schedule.now + slow(world, RETURN * deadtime), () => dark() === undefined);
  const left = dark();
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
  const limit = slow(world, deadtime) + fencing(world) + TAKEOVER * keepalive;
  others(world, null, "it crashed", limit);
}

/** So many votes, one after the other, a takeover may wait for: reads, rivals and other groups have theirs. */
const VOTES = 20;

/** The witnesses keep their state on SD cards, and a takeover needs their votes. */
function diesAmongSlowVoters(world: World, owner: Machine): void {
  const { seed, deadtime } = world.options;
  const vote = deadtime * SeededRandom.named(seed, "the last votes").between(0.3, 1.4);
  for (const each of world.machines) if (each.witness) each.voteDisk.latency = [vote, vote];
  owner.kill(false);
  const limit = slow(world, deadtime) + fencing(world) + VOTES * vote;
  others(world, null, `it crashed, and witnesses take ${vote.toFixed(0)} ms to vote`, limit);
}

/** So many timeouts of its volume a write may wait for a replica that connects and takes nothing. */
const NARROW = 5;

/** Replicas connect and greet, and no data pass: writes have to go on without the other one. */
function losesLongFrames(world: World, owner: Machine): void {
  const { schedule, network } = world;
  const [volume] = owner.agent!.volumes.values();
  const plane = volume?.plane;
  if (!plane?.serving) return dies(world, owner);
  network.narrowReplication = true;
  let isAnswered = false;
  const answered = (errno: number) => void (isAnswered = errno === 0);
  const write = { kind: RequestKind.Write, first: 0, blocks: 1, fua: true, answered };
  // The same value again: what the checkers know of the block stays true.
  plane.turn(() => plane.submit({ ...write, value: plane.disk.cache[0]! }));
  schedule.run(schedule.now + slow(world, NARROW * volume!.config.timeout), () => isAnswered);
  if (isAnswered) return;
  throw new Violation(
    "P4",
    `a write on ${owner.name} keeps waiting for a replica that receives no data`,
  );
}

/** So many times deadtime a group may need to leave a dead disk, beside the timeouts of its volume. */
const DEAD_DISK = 4;

/**
 * Its disk fails or hangs permanently, and later the replicas disconnect. The other replica holds
 * everything, so a client that tries again has to be answered, through it or by it.
 */
function losesItsDisk(world: World, owner: Machine): void {
  const { schedule, network, options: { seed, deadtime, diskTimeout } } = world;
  const [volume] = owner.agent!.volumes.values();
  if (!volume?.plane?.serving) return dies(world, owner);
  const { config, plane: { disk } } = volume;
  const chance = SeededRandom.named(seed, "how the disk dies");
  const value = disk.cache[0]!;
  if (diskTimeout > 0 && chance.is(0.5)) disk.hangs = true;
  else disk.failing = EIO;
  const timeouts = diskTimeout * deadtime + NARROW * config.timeout + waitForEarlier(world);
  const limit = slow(world, DEAD_DISK * deadtime + timeouts);
  const demand = (what: string) => {
    if (isWritten(world, config.name, value, limit)) return;
    throw new Violation("P4", `no node accepts a write to ${config.name}: ${what}`);
  };
  demand(`the disk of ${owner.name} ${disk.hangs ? "hangs" : "has failed"}`);
  schedule.run(schedule.now + deadtime * chance.between(0, 3));
  network.cut(network.routes(["*-*/r"]));
  demand(`${owner.name} has no disk and cannot reach the other replica`);
}

/** So many times deadtime a group waits for those that it stands `after`, beside their timeouts on each node. */
const EARLIER = 10;

/** What the first group stands after may be up for a resync that cannot end: it is waited for to the limit. */
function waitForEarlier({ config: { groups, volumes }, options: { deadtime } }: World): number {
  const times = groups.filter(({ name }) => groups[0]!.after?.includes(name))
    .flatMap(({ candidates, resources }) =>
      resources.map((each) => candidates.length * (each.startTimeout + stopTimeOf(each, volumes)))
    );
  return times.length === 0 ? 0 : times.reduce((sum, time) => sum + time, EARLIER * deadtime);
}

/** Writes the value that the first block has already, wherever the volume is served, until that succeeds. */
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

/** The other replica's machine is away, and the owner's agent is restarted: it has nobody to wait for. */
function restartsAlone(world: World, owner: Machine): void {
  const { schedule, options: { deadtime, mode }, config } = world;
  if (mode !== "majority") return dies(world, owner);
  stopInOrder(world, peersOf(world, owner));
  stopInOrder(world, [owner]);
  if (owner.agent !== null) throw new Violation("P4", `the agent on ${owner.name} does not exit`);
  owner.start();
  const dark = () => groupsWithVolume(config).find((name) => ownerOf(world, name) !== owner);
  schedule.run(schedule.now + slow(world, 3 * deadtime), () => dark() === undefined);
  const left = dark();
  if (left === undefined) return;
  throw new Violation("P4", `only ${owner.name} is up to date, but it delays starting ${left}`);
}

function isIsolated(world: World, owner: Machine): void {
  const { deadtime, keepalive } = world.options;
  world.network.cut(world.network.routes([`${owner.name}-*`]));
  others(world, owner, "it was isolated", slow(world, deadtime) + TAKEOVER * keepalive);
}

/** It hears nobody, and only the witnesses hear it: who cannot hear must not hold others off. */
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
  const limit = slow(world, warntime) + slow(world, deadtime) + ASKED_AGAIN * keepalive;
  others(world, owner, "it stopped receiving heartbeats", limit);
}

/**
 * The other replica's machine is stopped for repair, then all the others fail: nobody wrote meanwhile, and yet it has to go on,
 * as the only one that is up to date.
 */
function losesAllOthers(world: World, owner: Machine): void {
  const { schedule, options: { deadtime } } = world;
  stopInOrder(world, peersOf(world, owner));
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

function stopInOrder({ schedule, options: { deadtime } }: World, machines: Machine[]): void {
  for (const each of machines) each.onMain(() => each.agent?.dispatch({ type: "shutdown" }));
  schedule.run(schedule.now + 6 * deadtime, () => machines.every(({ agent }) => agent === null));
  schedule.run(schedule.now + 2 * deadtime);
}

/** Those that can all run on so many machines. */
function groupsWithRoom({ config }: World, machines: number): Config["groups"] {
  return config.groups.filter(({ neverWith }) => neverWith === undefined || machines > 1);
}

function groupsWithVolume(config: Config): string[] {
  return config.groups.filter(({ resources }) => resources.some(({ kind }) => kind === "volume"))
    .map(({ name }) => name);
}

/** Until its peer is off, a node of a fencing pair takes nothing: its turn, and the device's time. */
function fencing(world: World): number {
  const { options: { mode, deadtime }, config } = world;
  return mode === "fencing" ? slow(world, config.cluster.fenceDelay) + 0.5 * deadtime : 0;
}

/** By the slowest clock. */
function slow({ options: { drift } }: World, milliseconds: number): number {
  return milliseconds / (1 - drift);
}

/** Every group has to run on another node in time. */
function others(world: World, but: Machine | null, what: string, limit: number): void {
  const { schedule } = world;
  const began = schedule.now;
  const names = groupsWithRoom(world, world.options.runners - 1).map(({ name }) => name);
  // Tied groups come one after the other.
  const turns = world.options.ties === "" ? 1 : world.config.groups.length;
  const dark = () =>
    names.find((name) => {
      const owner = ownerOf(world, name);
      return owner === null || owner === but;
    });
  schedule.run(began + turns * limit, () => dark() === undefined);
  const left = dark();
  if (left === undefined) return;
  const time = (schedule.now - began).toFixed(0);
  throw new Violation(
    "P4",
    `no other node runs ${left} ${time} ms after its active node failed (${what})`,
  );
}
