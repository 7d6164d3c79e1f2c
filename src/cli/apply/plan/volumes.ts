/**
 * Plans the work on disks. A volume is *new* only if every one of its disks has been inspected, no
 * replica has served, and no node has a trace of it. Only a new volume is formatted or adopted.
 */
import { listed } from "../../../base/format.ts";
import { mountOf } from "../../../config/groups/mounts.ts";
import type { VolumeConfig } from "../../../config/types.ts";
import { isStoppedByOperator } from "../../../status/health/survey.ts";
import type { DiskFacts, ReplicaFacts } from "../facts.ts";
import type { Step } from "../steps.ts";
import { groupOfVolume, type Situation, step } from "./situation.ts";

type Side = ReplicaFacts & { readonly node: string; readonly path: string };

const useOf = (disk: DiskFacts) => disk.holds === "replica" ? disk.use : undefined;

/** The steps that create stores, file systems and replicas. */
export function diskSteps(situation: Situation): Step[] {
  return situation.config.volumes.flatMap((volume) => {
    const sides = sidesOf(situation, volume);
    const refuse = (why: string) => {
      situation.obstacles.push(`volume ${volume.name}: ${why}`);
      return [];
    };
    const flaws = sides.flatMap(({ node, disk }) =>
      disk.holds === "unusable" ? [`on ${node}, ${disk.why}`] : []
    );
    if (flaws.length > 0) return flaws.flatMap(refuse);
    const steps = isKnown(situation, volume.name, sides)
      ? whyUnmountable(situation, volume, sides) ?? rebuild(situation, volume, sides)
      : create(situation, volume, sides);
    if (typeof steps === "string") return refuse(steps);
    // A running agent opens the store as soon as the replica exists.
    const stores = sides.filter(({ needsStore }) => needsStore)
      .map(({ node }) => step(node, { action: "create-store", volume: volume.name }));
    return [...stores, ...steps];
  });
}

/** The volumes that are smaller than configured, or whose growth an earlier run did not finish. */
export function growingVolumes(situation: Situation): string[] {
  const unfinished = situation.hosts.flatMap(({ pending }) => pending?.grows ?? []);
  const { config, skipped, status, obstacles } = situation;
  // A volume grows only while a group serves it.
  return config.volumes.filter(({ name }) => groupOfVolume(config, name)).filter((volume) =>
    unfinished.includes(volume.name) ||
    sidesOf(situation, volume).some(({ disk }) => "size" in disk && disk.size < volume.size)
  ).map(({ name, replicas }) => {
    const group = status?.groups.find((each) => each.name === groupOfVolume(config, name)!.name);
    if (group && isStoppedByOperator(group) && mountOf(config.groups, name)) {
      obstacles.push(
        `volume ${name}: its file system can grow only while it is mounted. ` +
          `Run "bascule start ${group.name}"`,
      );
    }
    for (const { node } of replicas.filter(({ node }) => skipped.includes(node))) {
      obstacles.push(`volume ${name}: it cannot grow while ${node} is skipped`);
    }
    return name;
  });
}

function sidesOf(situation: Situation, { name, replicas }: VolumeConfig): Side[] {
  return replicas.flatMap(({ node, disk: path }) => {
    const facts = situation.host(node)?.replicas.find(({ volume }) => volume === name);
    return facts === undefined ? [] : [{ ...facts, node, path }];
  });
}

function isKnown({ hosts, statuses }: Situation, name: string, sides: readonly Side[]): boolean {
  return sides.some(({ disk }) => useOf(disk) === "served") ||
    hosts.some(({ remembers }) => remembers.includes(name)) ||
    statuses.flatMap(({ volumes }) => volumes)
      .some((each) => each.name === name && each.upToDate.length > 0);
}

function on({ node, volume, path }: Side, action: "create-replica" | "format" | "adopt"): Step {
  return step(node, { action, volume, disk: path });
}

/** A known volume is never formatted, so a new mount of a blank one would stop its group. */
function whyUnmountable(
  situation: Situation,
  { name }: VolumeConfig,
  sides: Side[],
): string | null {
  const mount = mountOf(situation.config.groups, name);
  const active = sides.find(({ node }) => node === situation.ownerOf(name));
  if (!mount || active?.disk.holds !== "replica" || !active.disk.isBlank) return null;
  const { groups = [] } = situation.differences(active.node);
  if (!groups.some(({ starts }) => starts.includes(mount.id))) return null;
  return `it has no file system for ${mount.id}, and is not new. Apply it with device = "auto" ` +
    `and without the mount, and run "bascule volume format ${name}" on ${active.node} first`;
}

/** Replaces a missing replica of a known volume with an empty one, or returns why it cannot. */
function rebuild(situation: Situation, volume: VolumeConfig, sides: Side[]): Step[] | string {
  const missing = sides.find(({ disk }) => disk.holds !== "replica");
  if (missing === undefined) return [];
  const { node, path, disk } = missing;
  const source = sides.find(({ disk }) => useOf(disk) === "served" || useOf(disk) === "adopted");
  if (source === undefined) {
    return `the cluster has used this volume before, but no replica with its data was found on ` +
      `${listed(sides.map((side) => `${side.path} of ${side.node}`))}. Attach the disks, correct ` +
      "their paths, or restore a backup. To start with an empty volume, give it a new name";
  }
  if ("content" in disk) {
    return `${path} on ${node} holds ${disk.content}, but no replica. Correct the path. To ` +
      `DESTROY that data, run "bascule volume create ${volume.name} --force" on ${node}`;
  }
  const { upToDate = [] } = situation.status?.volumes.find(({ name }) => name === volume.name) ??
    {};
  if (upToDate.length > 0 && !upToDate.includes(source.node)) {
    return `${path} on ${node} is blank, and the replica on ${source.node} is not up to date. ` +
      `Keep or reattach the previous disk of ${node} until both replicas are UpToDate`;
  }
  if (situation.ownerOf(volume.name) === node && situation.host(node)?.status) {
    return `the disk of the active node cannot be replaced. ` +
      moveAdvice(situation, volume, source.node);
  }
  return [on(missing, "create-replica")];
}

function moveAdvice({ config }: Situation, { name }: VolumeConfig, node: string): string {
  return `Run "bascule move ${groupOfVolume(config, name)?.name} ${node}" first`;
}

/** Creates the replicas of a new volume, or returns why it cannot. */
function create(situation: Situation, volume: VolumeConfig, sides: Side[]): Step[] | string {
  const absent = volume.replicas.find(({ node }) => !situation.host(node))?.node;
  if (absent !== undefined) {
    return `${absent} is skipped, and its disk may have data. Add the volume when it is back`;
  }
  const adopted = situation.choices.adopt.get(volume.name);
  const filled = sides.filter(({ disk }) => "content" in disk || useOf(disk) === "adopted");
  const [seed] = filled;
  if (filled.length > 1) {
    return `${listed(filled.map(({ path, node }) => `${path} on ${node}`))} both hold data. ` +
      `Correct the paths, or run "bascule volume create ${volume.name} --force" on the node ` +
      "whose data you want to DESTROY";
  }
  if (adopted !== undefined && seed?.node !== adopted) {
    return `the disk of ${adopted} has no data to adopt. Correct the path or the option --adopt`;
  }
  const first = seed ? adopt(situation, volume, seed) : format(situation, volume, sides);
  if (typeof first === "string") return first;
  // The data comes first, because agents begin to serve a volume once it has all its replicas.
  const rest = sides.filter(({ node, disk }) =>
    disk.holds === "nothing" && node !== first[0]?.node
  );
  return [...first, ...rest.map((side) => on(side, "create-replica"))];
}

function adopt(situation: Situation, volume: VolumeConfig, seed: Side): Step[] | string {
  const { node, path, disk, unadoptable } = seed;
  if (disk.holds === "data" && !situation.choices.adopt.has(volume.name)) {
    return `${path} on ${node} holds ${disk.content}. Correct the path, or add --adopt ` +
      `${volume.name}=${node} to keep that data as the content of the volume. If you do not ` +
      "need the data, erase the disk first";
  }
  if (unadoptable !== null) return `on ${node}, ${unadoptable}`;
  const owner = situation.ownerOf(volume.name) ?? node;
  if (owner !== node) {
    return `its data is on ${node}, but its group runs on ${owner}. ` +
      moveAdvice(situation, volume, node);
  }
  return disk.holds === "replica" ? [] : [on(seed, "adopt")];
}

/** The file system is created where the group runs or will start, so that it need not move. */
function format(situation: Situation, { name }: VolumeConfig, sides: Side[]): Step[] | string {
  const mount = mountOf(situation.config.groups, name);
  if (mount === undefined) return [];
  const { prefer, candidates } = groupOfVolume(situation.config, name)!;
  const isStandby = (node: string) =>
    situation.status?.nodes.some((each) => each.name === node && each.state === "standby");
  const node = [situation.ownerOf(name) ?? [], prefer, candidates].flat()
    .find((each) => candidates.includes(each) && !isStandby(each));
  const seed = sides.find((side) => side.node === node) ?? sides[0]!;
  if (useOf(seed.disk) === "empty") {
    return `the replica on ${seed.node} was created by hand and has no file system. Complete ` +
      `the volume with "bascule volume create ${name}" and "bascule volume format ${name}"`;
  }
  if (seed.unformattable !== null) return `on ${seed.node}, ${seed.unformattable}`;
  for (const { node, filledMountPoints } of situation.hosts) {
    if (!filledMountPoints.includes(mount.path)) continue;
    situation.notes.push(
      `The empty volume ${name} will hide the files in ${mount.path} on ${node}`,
    );
  }
  return [on(seed, "format")];
}
