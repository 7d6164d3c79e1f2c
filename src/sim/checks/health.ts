/** Checks whether a simulated cluster is healthy, using the state of all machines at once. */
import type { ClusterRecord } from "../../protocol/messages.ts";
import type { GroupConfig, NodeConfig } from "../../config/types.ts";
import { names } from "../ground/configuration.ts";
import { Violation } from "../ground/violation.ts";
import type { Disk } from "../hardware/disk.ts";
import type { DataPlane } from "../machine/data_plane.ts";
import type { Machine } from "../machine/machine.ts";
import { membersOf, type Observed } from "./observed.ts";
import type { Judged } from "./survivors.ts";

/** The machine that runs a group, in its core's opinion and with all of it up; null: none. */
export function ownerOf(world: Observed, group: string): Machine | null {
  for (const machine of world.machines) {
    const state = machine.agent?.state.groups.get(group);
    const serves = state?.phase === "running" && state.frozenSince === null && state.part === null;
    if (serves && machine.runs(group)) {
      return machine;
    }
  }
  return null;
}

/**
 * Index of the plainest variant with the nodes of the one that operators have pushed, or mean to.
 */
export function settledVariant(world: Observed): number {
  const { registers, machines, config, variants, options } = world;
  if (options.layout !== "") return variants.indexOf(world.file);
  const pushed = (registers.newest("cluster") as ClusterRecord | undefined)?.config;
  const meant = machines.filter(({ name }) => names(config, name))
    .map(({ variant }) => variants[variant]!);
  const all = [...meant, ...variants.filter(({ hash }) => hash === pushed)];
  const swapped = all.find(({ nodes }) => !sameNodes(nodes, config.nodes));
  return swapped === undefined
    ? 0
    : variants.findIndex(({ nodes }) => sameNodes(nodes, swapped.nodes));
}

function sameNodes(one: readonly NodeConfig[], other: readonly NodeConfig[]): boolean {
  return one.length === other.length &&
    one.every(({ name }) => other.some((node) => node.name === name));
}

/** Whether an edit has replaced this machine. Nobody starts it again. */
export function isRetired({ options, config, file }: Observed, { name }: Machine): boolean {
  return options.layout !== "" && names(config, name) && !names(file, name);
}

/** What keeps the cluster from being well, in words; null: nothing. */
export function complaint(world: Judged): string | null {
  for (const machine of world.machines) {
    if (machine.agent === null && !isRetired(world, machine)) return `${machine.name} is down`;
  }
  const cluster = world.registers.newest("cluster") as ClusterRecord | undefined;
  const settled = world.variants[settledVariant(world)]!;
  const resting = cluster?.standby.find((node) => names(settled, node));
  if (resting !== undefined) return `${resting} is in standby mode`;
  const changing = complaintAboutVoters(world, cluster);
  if (changing !== null) return changing;
  const apart = complaintAboutPair(world, cluster);
  if (apart !== null) return apart;
  if (cluster?.maintenance) return "the cluster is in maintenance mode";
  for (const group of world.file.groups) {
    const why = complaintAboutGroup(world, group);
    if (why !== null) return why;
  }
  for (const plane of planesOf(world)) {
    // What has parted stays so without a person's word.
    if (world.survivors?.isApart(plane.volume)) continue;
    const { name } = plane.machine;
    const { role, disk, unclean, peers, size } = plane.state;
    if (disk !== "UpToDate") return `the replica of ${plane.volume} on ${name} is ${disk}`;
    if (unclean) return `the replica of ${plane.volume} on ${name} may be missing writes`;
    const { wanted } = plane.disk.place;
    if (size !== wanted) {
      return `the replica of ${plane.volume} on ${name} has not grown to ${wanted} bytes`;
    }
    if (role !== "Primary" || peers.length === 0) continue;
    const { connection, outOfSyncBytes } = peers[0]!;
    if (connection !== "Connected") return `${plane.volume} on ${name} is ${connection}`;
    if (outOfSyncBytes > 0) return `${outOfSyncBytes} bytes of ${plane.volume} are out of sync`;
  }
  return null;
}

/** The voters are those of the configuration that was pushed. */
function complaintAboutVoters(world: Judged, cluster: ClusterRecord | undefined): string | null {
  const pushed = world.variants.find(({ hash }) => hash === cluster?.config);
  const missing = pushed?.nodes.find(({ name }) =>
    !cluster!.voters.some(({ node }) => node === name)
  );
  return missing === undefined ? null : `${missing.name} is not a voter`;
}

/** Each node of a pair can go on without the other, and neither does. */
function complaintAboutPair(world: Judged, cluster: ClusterRecord | undefined): string | null {
  if (world.options.mode === "majority") return null;
  if (cluster?.solo !== undefined) return `${cluster.solo} is running the cluster alone`;
  const behind = world.machines.find(({ agent }) => !agent!.state.pair.joint);
  return behind === undefined ? null : `${behind.name} has not synchronized with its peer`;
}

function complaintAboutGroup(world: Judged, group: GroupConfig): string | null {
  const { name, resources, togetherWith, neverWith } = group;
  for (const { agent, name: node } of world.machines) {
    if (agent?.state.groups.get(name)?.failed) return `${name} failed on ${node}`;
  }
  const owner = ownerOf(world, name);
  if (owner === null) return `no node runs ${name}`;
  if (!group.candidates.includes(owner.name)) return `${name} may not run on ${owner.name}`;
  const misplaced = togetherWith?.find((other) => ownerOf(world, other) !== owner) ??
    neverWith?.find((other) => ownerOf(world, other) === owner);
  if (misplaced !== undefined) {
    return `${name} runs on ${owner.name}, which violates its colocation constraint with ` +
      `${misplaced}`;
  }
  for (const { agent, name: voter } of world.machines) {
    const cluster = world.registers.newest("cluster") as ClusterRecord | undefined;
    if (!cluster?.voters.some(({ node }) => node === voter)) continue;
    if (agent?.state.acceptor.accepted.has(`group:${name}`)) continue;
    return `the voter on ${voter} has no state for ${name}`;
  }
  for (const resource of resources) {
    if (resource.kind !== "volume") continue;
    const { volume } = resource;
    const role = owner.agent!.volumes.get(volume)?.plane?.state.role;
    if (role !== "Primary") return `${owner.name} runs ${name} but is not Primary for ${volume}`;
    if (world.survivors?.isApart(volume)) continue;
    const members = membersOf(world, volume).length;
    const all = world.config.volumes.find((each) => each.name === volume)!.replicas.length;
    if (members !== all) return `${members} of ${all} replicas of ${volume} are in the in-sync set`;
  }
  return null;
}

/** All volumes that are open. */
export function planesOf(world: Observed): DataPlane[] {
  const planes: DataPlane[] = [];
  for (const { agent } of world.machines) {
    for (const { plane } of agent?.volumes.values() ?? []) if (plane !== null) planes.push(plane);
  }
  return planes;
}

/** Both replicas of each volume are the same. Only when all is well and nothing is under way. */
export function checkIdentical(world: Observed): void {
  for (const { name } of world.file.volumes) {
    const [one, other] = world.machines.flatMap(({ disks }) => disks.get(name) ?? []);
    if (one !== undefined && other !== undefined) checkSame(name, one, other);
  }
}

function checkSame(volume: string, one: Disk, other: Disk): void {
  for (let block = 0; block < one.cache.length; block++) {
    if (one.cache[block] === other.cache[block]) continue;
    throw new Violation(
      "replicas",
      `block ${block} of ${volume} is ${one.cache[block]} on one replica and ` +
        `${other.cache[block]} on the other, although both are up to date and in sync`,
    );
  }
}

/** Whether all is well, and no fault lasts. */
export function isUntroubled(world: Judged): boolean {
  const { machines, network, now } = world;
  const { survivors, config: { volumes } } = world;
  if (volumes.some(({ name }) => survivors?.isApart(name))) return false;
  // A Primary may not know yet that its connection is gone, and has not met what is there now.
  const isApart = ({ state: { peers } }: DataPlane) =>
    peers.some(({ connection }) => connection !== "Connected");
  // One that is not open yet has not said whether it lost writes with its power.
  const isOpen = ({ agent }: Machine) =>
    [...agent?.volumes.values() ?? []].every(({ plane }) => plane !== null);
  return complaint(world) === null && machines.every(isOpen) && !planesOf(world).some(isApart) &&
    network.whole &&
    machines.every(({ disks, main, worker, fuse, voteDisk }) =>
      fuse < 0 && voteDisk.latency === null && main.heldUntil <= now && worker.heldUntil <= now &&
      [...disks.values()].every(({ failing, hangs, latency }) =>
        failing === 0 && !hangs && latency[1] < 1
      )
    );
}
