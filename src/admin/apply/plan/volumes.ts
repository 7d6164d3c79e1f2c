/**
 * Plans the work on disks. A volume is *new* only if every one of its disks has been inspected, no
 * replica has served, and no node has a trace of it. Only a new volume is formatted or adopted.
 */
import { listed } from "../../../base/format.ts";
import { mountOf } from "../../../config/groups/mounts.ts";
import type { VolumeConfig } from "../../../config/types.ts";
import { isStoppedByOperator } from "../../../status/health/survey.ts";
import type { Step } from "../steps.ts";
import { interruptedByReturn } from "./interruptions.ts";
import { create } from "./new_volumes.ts";
import { whyCopyIsUnsafe } from "./origin.ts";
import { diskStep, isKnown, type Side, sidesOf, stateOf } from "./sides.ts";
import { groupOfVolume, type Situation, step } from "./situation.ts";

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
    const unsafe = whyCopyIsUnsafe(situation, volume);
    if (unsafe !== null) return refuse(unsafe);
    const steps = isKnown(situation, volume)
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
    unfinished.includes(volume.name) || wasGrownByPush(situation, volume) ||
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

/** The consequences of the change for volumes that no step shows. */
export function volumeNotes(situation: Situation): string[] {
  const isBehind = (volume: string) =>
    situation.statuses.flatMap(({ volumes }) => volumes)
      .some(({ name, upToDate }) => name === volume && upToDate.length < 2);
  const gains = situation.activeGroups.flatMap((group) =>
    situation.gainsOf(group).filter(({ name, replicas }) =>
      replicas.length > 1 && (!situation.presentGroupOf(name) || isBehind(name))
    ).map(({ name }) =>
      `Group ${group.name} cannot fail over until the first resync of volume ${name} has ended`
    )
  );
  const losses = situation.config.volumes.flatMap(({ name, replicas }) =>
    replicas.filter(({ node, store }) => {
      const status = situation.host(node)?.status;
      const running = situation.known(status?.config?.running)?.config.volumes
        .find((each) => each.name === name)?.replicas.find((each) => each.node === node);
      if (running !== undefined) return (running.store ?? store) !== store;
      return !store && status?.volumes.some((each) => each.name === name && each.store);
    }).map(({ node }) =>
      `All snapshots of volume ${name} on ${node} will be LOST, because their store is replaced ` +
      "or removed"
    )
  );
  const doubts = situation.config.volumes.filter(({ replicas }) => replicas.length > 1)
    .flatMap((volume) => sidesOf(situation, volume)).flatMap(({ volume, node, disk }) =>
      "doubt" in disk
        ? `On ${node}, ${disk.doubt}. It will be resynchronized from the other replica, and any ` +
          `snapshots of volume ${volume} on ${node} will be LOST`
        : []
    );
  const left = (situation.status?.volumes ?? [])
    .filter(({ name }) => situation.config.volumes.every((each) => each.name !== name))
    .map(({ name }) =>
      `The data of the removed volume ${name} stays on its disks, and no other volume receives it`
    );
  return [...gains, ...losses, ...doubts, ...left];
}

/** A push grows a volume, but not its file system. */
function wasGrownByPush(situation: Situation, { name, size }: VolumeConfig): boolean {
  const { config, choices, skipped } = situation;
  const applied = situation.known(situation.host(choices.self)?.history[0])?.config;
  const before = applied?.volumes.find((each) => each.name === name)?.size ?? size;
  return before < size && skipped.length === 0 && mountOf(config.groups, name) !== undefined &&
    situation.ownerOf(name) !== undefined;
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
  const source = sides.find((side) => stateOf(side) === "served" || stateOf(side) === "adopted");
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
      `Run "bascule move ${
        groupOfVolume(situation.config, volume.name)?.name
      } ${source.node}" first`;
  }
  const interrupts = interruptedByReturn(situation, node);
  return [{ ...diskStep(missing, "create-replica"), interrupts }];
}
