/**
 * Determines which groups must run while faults persist (P4). A group must run if some node could
 * serve it: that node has a working quorum or may fence, has good replicas, and is not excluded for
 * any documented reason. Each node is judged by the configuration that it runs.
 */
import { isDeepStrictEqual } from "node:util";
import { ownVolumes } from "../../config/constraints/volume_sets.ts";
import type { ClusterRecord } from "../../protocol/messages.ts";
import type { GroupConfig } from "../../config/types.ts";
import type { Machine } from "../machine/machine.ts";
import {
  areInContact,
  clusterOf,
  groupRecordOf,
  hasMajority,
  isGoodReplica,
  isPair,
} from "./contact.ts";
import { groupOn, isBarredByFiles } from "./differing_files.ts";
import type { PairWatch } from "./pair_watch.ts";
import type { CheckedWorld } from "./split_brain_watch.ts";
import type { SharingWatch } from "./sharing_watch.ts";
import { attachedVolumes, primaryGroupName } from "../../config/constraints/shared.ts";
import type { Harms } from "./harms.ts";
import { ownerOf } from "./health.ts";
import { membersOf, recordOf } from "./observed.ts";
import { constraintsOf } from "../../config/constraints/constraints.ts";
import { isInstance } from "../../config/constraints/instances.ts";
import { GOOD_READINGS } from "../machine/sensors.ts";

/** A world whose liveness is judged. */
export interface Watched extends CheckedWorld {
  readonly pair: PairWatch;
  readonly sharing: SharingWatch;
  /** The machine whose uplink has failed in a healthy cluster, if no other fault has followed. */
  readonly severedAlone: Machine | null;
  readonly harms: Harms;
}

/**
 * Returns a node that could serve the group now, or undefined if the group is not required to run.
 */
export function ableToRun(world: Watched, name: string): Machine | undefined {
  return world.machines.find((machine) => {
    const group = groupOn(machine, name);
    return group !== undefined && canDecide(world, machine) && canServe(world, machine, group) &&
        fitsConstraints(world, machine, group) && !isBarredByFiles(world, machine, group) ||
      group !== undefined && mustRetry(world, machine, group);
  });
}

/** Whether a banned machine could serve the group again, and nothing excuses it from a retry. */
function mustRetry(world: Watched, machine: Machine, group: GroupConfig): boolean {
  const { state } = machine.agent!;
  const ban = state.groups.get(group.name)?.failures.ban;
  if (!ban || ban.retryAt === Infinity || ban.retry === "late") return false;
  // A banned survivor cannot know whether an unreachable owner is still serving.
  const { owner } = groupRecordOf(world, group.name) ?? {};
  if (world.survivors && owner && !areInContact(world, machine, world.machine(owner.node))) {
    return false;
  }
  if (isBrokenOn(world, machine, group)) return false;
  const { partners, rivals, placed } = constraintsOf(state.config.groups, group.name);
  // A node that clients cannot reach serves nobody, so it gets no turn from one that they can reach.
  const holder = owner && world.machine(owner.node);
  if (holder && isUnplugged(machine) && !isUnplugged(holder) && isBrokenOn(world, holder, group)) {
    return false;
  }
  const isUnderRepair = ({ agent, sensors: { inUse } }: Machine) =>
    placed.some((name) => inUse.has(name) && agent?.state.groups.get(name)?.phase === "starting");
  if (world.machines.some((each) => each !== machine && isUnderRepair(each))) return false;
  if (isUnderRepair(machine) && rivals.some((name) => machine.sensors.inUse.has(name))) {
    return false;
  }
  // No group that runs is moved for a retry.
  const placeOf = (name: string) => ownerOf(world, name)?.name;
  const isInTheWay = rivals.some((name) => placeOf(name) === machine.name) ||
    partners.some((name) =>
      name !== group.name && (placeOf(name) ?? machine.name) !== machine.name
    );
  return !isInTheWay && canDecide(world, machine) && canServe(world, machine, group, true) &&
    !isBarredByFiles(world, machine, group);
}

/** Whether an attempt to run the group on a machine may fail because of an injected fault. */
export function isBrokenOn(world: Watched, machine: Machine, group: GroupConfig): boolean {
  return world.harms.affects(machine, group) || machine.breakageOf(group.name) !== undefined;
}

function fitsConstraints(world: Watched, machine: Machine, group: GroupConfig): boolean {
  const { groups } = machine.agent!.state.config;
  const { placed, partners, rivals } = constraintsOf(groups, group.name);
  // A group yields only to running groups of higher priority.
  const superiors = groups.filter(({ name }) =>
    placed.slice(0, placed.indexOf(group.name)).includes(name) && ownerOf(world, name) !== null
  );
  return superiors.every((each) =>
    ownerOf(world, each.name) === machine
      ? !rivals.includes(each.name)
      : !partners.includes(each.name) || canFollow(world, machine, each)
  );
}

/** Whether a running group could move to a machine for the sake of a colocated group. */
function canFollow(world: Watched, machine: Machine, group: GroupConfig): boolean {
  return group.name !== world.options.follower &&
    areInContact(world, machine, ownerOf(world, group.name)!) && canServe(world, machine, group);
}

/** The weights of the group's checks that fail on a machine. A required check weighs Infinity. */
export function costOfChecks({ sensors }: Machine, { checks = [] }: GroupConfig): number {
  return checks.filter(({ name }) => sensors.readings.failing.includes(name))
    .reduce((sum, { weight = Infinity }) => sum + weight, 0);
}

/** Returns the reason why a group must leave its current machine, or null if it may stay. */
export function mustLeave(world: Watched, group: GroupConfig, owner: Machine): string | null {
  if (world.options.theme === "cables") return whyUnreachable(world, group, owner);
  if (world.options.theme === "uplinks") return whySevered(world, owner);
  const cost = costOfChecks(owner, group);
  if (cost === 0 || clusterOf(world)?.maintenance || !hasMajority(world, owner)) return null;
  if (cost === Infinity) return "a required check fails";
  const better = world.network.isIntact &&
    world.machines.find((machine) =>
      costOfChecks(machine, group) < cost && !isUnplugged(machine) && canDecide(world, machine) &&
      world.file.groups.every((each) => canServe(world, machine, each))
    );
  return better ? `${better.name} has better check results` : null;
}

/** Judges by the simulated cables whether clients would reach the group on another machine only. */
function whyUnreachable(world: Watched, group: GroupConfig, owner: Machine): string | null {
  const { network, options: { clientLink } } = world;
  if (group.neverWith || clusterOf(world)?.maintenance || !hasMajority(world, owner)) return null;
  const running = world.machines.filter(({ agent }) => agent !== null);
  const isOnNetwork = (one: Machine) =>
    running.some((other) =>
      other !== one && network.isOpen(one, other, 0) && network.isOpen(other, one, 0)
    );
  const better = running.find((machine) =>
    machine !== owner && !isUnplugged(machine) &&
    (clientLink
      ? isOnNetwork(machine) ? !isOnNetwork(owner) : running.length === 2 && isUnplugged(owner)
      : isUnplugged(owner)) &&
    areInContact(world, owner, machine) && canDecide(world, machine) &&
    world.file.groups.every((each) => canServe(world, machine, each))
  );
  return better ? `clients can reach only ${better.name}` : null;
}

/**
 * The loss of an uplink must move every group, if anything reveals it. If it is the only fault, the
 * in-sync set is no excuse, because the other replica was in sync at the time.
 */
function whySevered(world: Watched, owner: Machine): string | null {
  const { machines, severedAlone } = world;
  if (!isEvidentlySevered(world, owner)) return null;
  if (owner === severedAlone && machines.every((each) => each === owner || isWell(each))) {
    return "its uplink is the only fault";
  }
  const better = machines.find((each) => isRefuge(world, owner, each));
  return better ? `clients can reach only ${better.name}` : null;
}

/** Whether a machine has lost its uplink, and its carrier, its pings or the heartbeats show that. */
export function isEvidentlySevered(world: Watched, machine: Machine): boolean {
  const { machines, network, options: { ping, clientLink } } = world;
  if (!machine.sensors.readings.severed) return false;
  if (isUnplugged(machine) || ping > 0) return true;
  const others = machines.filter((each) => each !== machine);
  return clientLink && others.length > 1 &&
    others.every((one) => one.agent && others.every((other) => network.isOpen(one, other, 0)));
}

/** Whether an owner could hand all groups over to a machine that has no fault of its own. */
export function isRefuge(world: Watched, owner: Machine, machine: Machine): boolean {
  return isWell(machine) && areInContact(world, owner, machine) && hasMajority(world, owner) &&
    !clusterOf(world)!.maintenance && canDecide(world, machine) &&
    world.file.groups.every((each) => canServe(world, machine, each));
}

/** Whether a machine has no fault of its own that its sensors would show. */
export function isWell({ sensors }: Machine): boolean {
  return isDeepStrictEqual(sensors.readings, GOOD_READINGS);
}

function isUnplugged({ sensors }: Machine): boolean {
  return sensors.readings.unplugged;
}

function canDecide(world: Watched, machine: Machine): boolean {
  const { agent, name, voterId } = machine;
  const voters = clusterOf(world)?.voters ?? [];
  if (agent === null || agent.state.shutdown) return false;
  if (!voters.some((voter) => voter.node === name && voter.voterId === voterId)) return false;
  if (hasMajority(world, machine, (voter) => isFilled(world, voter))) return true;
  return isPair(world) && world.pair.mayGoOnAlone(machine);
}

/** A voter that has just been admitted cannot stand in for another before it holds every record. */
function isFilled(world: Watched, { agent }: Machine): boolean {
  const { accepted } = agent!.state.acceptor;
  const cluster = accepted.get("cluster")?.proposal.value as ClusterRecord | undefined;
  const { votersVersion, era = 0 } = clusterOf(world)!;
  if (votersVersion === 1 && era === 0) return true;
  return cluster?.votersVersion === votersVersion && (cluster.era ?? 0) === era &&
    world.file.groups.map(({ name }) => `group:${name}` as const).every((register) =>
      accepted.has(register) || world.registers.newest(register) === undefined
    );
}

function canServe(world: Watched, machine: Machine, group: GroupConfig, isRetry = false): boolean {
  const { state } = machine.agent!;
  const cluster = clusterOf(world)!;
  const record = groupRecordOf(world, group.name);
  const own = state.groups.get(group.name);
  if (own === undefined || !group.candidates.includes(machine.name) || record?.stopped) {
    return false;
  }
  if (cluster.standby.includes(machine.name) || machine.sensors.readings.unfit) return false;
  if (costOfChecks(machine, group) === Infinity) return false;
  // A group that failed on a node without any injected fault is still required to run.
  if (!isRetry && world.harms.explainsBan(machine, group)) return false;
  // In maintenance mode, no group is started, but running groups must keep running.
  if (cluster.maintenance && (own.phase !== "running" || own.epoch !== record?.epoch)) return false;
  if (cluster.maintenance && (own.volumeSubset !== null || own.deferredFailure !== null)) {
    return false;
  }
  // Maintenance mode also holds a restart in place, after a push or a failure.
  const shell = machine.agent!.groups.get(group.name);
  const isHeld = shell?.isReplacing ||
    shell?.resources().some(({ state }) => state === "failed" || state === "stopped");
  if (cluster.maintenance && isHeld) return false;
  if (!attachedVolumes(group).every((volume) => canAttach(world, machine, group, volume))) {
    return false;
  }
  return ownVolumes(group).every((name) =>
    record === undefined || recordOf(world, name) !== record
      ? canIntroduce(world, machine, name)
      : isGoodReplica(machine, name, record.volumes[name]!.upToDate)
  ) && !mayRunAlone(world, machine, group);
}

/** A volume that the group's record does not list needs every replica, so that they can be compared. */
function canIntroduce(world: Watched, machine: Machine, volume: string): boolean {
  if (world.survivors?.hadSplitBrain(volume)) return false;
  const replicas = world.machines.filter(({ disks }) => disks.has(volume));
  const areComparable = replicas.every((each) =>
    areInContact(world, machine, each) && each.disks.get(volume)!.failing === 0 &&
    each.agent!.state.config.hash === machine.agent!.state.config.hash
  );
  return areComparable && isGoodReplica(machine, volume, membersOf(world, volume));
}

/** Whether an unreachable owner needs no lease, as the only member for volumes that the group has lost. */
function mayRunAlone(world: Watched, machine: Machine, group: GroupConfig): boolean {
  const { owner, volumes = {} } = groupRecordOf(world, group.name) ?? {};
  const sets = Object.entries(volumes);
  return !!owner && !areInContact(world, machine, world.machine(owner.node)) && sets.length > 0 &&
    sets.every(([name, { upToDate }]) =>
      upToDate.length === 1 && !ownVolumes(group).includes(name)
    );
}

/** Whether a machine reaches a Primary that can admit and evict (V7), or could become the Primary. */
function canAttach(world: Watched, machine: Machine, user: GroupConfig, volume: string): boolean {
  const { network, file } = world;
  const group = file.groups.find(({ name }) => name === primaryGroupName(volume))!;
  const primary = ownerOf(world, group.name);
  if (primary === null || !canDecide(world, primary)) return false;
  const path = network.replicationPath(volume);
  if (
    network.isOpen(machine, primary, path, true) && network.isOpen(primary, machine, path, true)
  ) {
    return reachesData(world, primary, volume);
  }
  // A move for one instance would cut off another.
  return !isInstance(user.name) && areInContact(world, machine, primary) &&
    canServe(world, machine, group);
}

/** Whether a Primary has a disk, or can use that of its peer. */
function reachesData(world: Watched, primary: Machine, volume: string): boolean {
  const { network, machines } = world;
  if (primary.agent!.volumes.get(volume)?.plane?.state.disk !== "Diskless") return true;
  const path = network.replicationPath(volume);
  // The group may have to fail over, which maintenance mode prevents.
  return !clusterOf(world)?.maintenance &&
    machines.some((peer) =>
      isGoodReplica(peer, volume, membersOf(world, volume)) &&
      network.isOpen(peer, primary, path, true) && network.isOpen(primary, peer, path, true)
    );
}
