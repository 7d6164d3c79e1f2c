/**
 * Plans the first content of new volumes. Only the node with that content can serve a volume until
 * its first resync, so all new volumes of a group get it on one node, and the group must run there.
 */
import { listed } from "../../../base/format.ts";
import { constraintsOf } from "../../../config/constraints/constraints.ts";
import { ownVolumes } from "../../../config/constraints/volume_sets.ts";
import { mountOf } from "../../../config/groups/mounts.ts";
import type { GroupConfig, VolumeConfig } from "../../../config/types.ts";
import type { Step } from "../steps.ts";
import { againstEmpty, copyNotes, restoreStep } from "./copies.ts";
import { interruptedByMove, interruptedOn } from "./interruptions.ts";
import { copyOf, copySteps } from "./origin.ts";
import { diskStep, isKnown, type Side, sidesOf, stateOf } from "./sides.ts";
import { groupOfVolume, type Situation, step } from "./situation.ts";

/** Whether the disk of a new volume has content that must be kept. */
export const holdsData = (side: Side): boolean =>
  stateOf(side) === "data" || stateOf(side) === "adopted";
const isFormatted = (side: Side) => stateOf(side) === "formatted";

/** Creates the replicas of a new volume, or returns why it cannot. */
export function create(situation: Situation, volume: VolumeConfig, sides: Side[]): Step[] | string {
  const absent = volume.replicas.find(({ node }) => !situation.host(node))?.node;
  if (absent !== undefined) {
    return `${absent} is skipped, and its disk may have data. Add the volume when it is back`;
  }
  const adopted = situation.choices.adopt.get(volume.name);
  const filled = sides.filter((side) => holdsData(side) || isFormatted(side));
  const [seed] = filled;
  if (filled.length > 1) {
    return `${listed(filled.map(({ path, node }) => `${path} on ${node}`))} both hold data. ` +
      `Correct the paths, or run "bascule volume create ${volume.name} --force" on the node ` +
      "whose data you want to DESTROY";
  }
  if (adopted !== undefined && seed?.node !== adopted) {
    return `the disk of ${adopted} has no data to adopt. Correct the path or the option --adopt`;
  }
  const group = groupOfVolume(situation.config, volume.name);
  const home = sides.find(({ node }) => group && node === homeOf(situation, group)) ?? seed ??
    sides[0]!;
  const { restore, empty = [] } = situation.choices;
  const restores = restore && volume.backup && !seed && !empty.includes(volume.name);
  const copy = copyOf(situation, volume);
  if (copy && seed && holdsData(seed) && seed.node !== copy.origin) {
    return `${seed.path} on ${seed.node} holds data. Correct the path, or erase the disk`;
  }
  if (copy && !mayRun(situation, copy.group.name, copy.origin)) {
    return `its origin ${copy.origin} cannot run the group now. Run "bascule status"`;
  }
  const first = copy
    ? copySteps(situation, volume, copy, sides)
    : restores
    ? restoreStep(situation, volume, home)
    : seed && (seed === home || holdsData(seed))
    ? adopt(situation, seed, home)
    : format(situation, home, sides);
  if (typeof first === "string") return first;
  // The data comes first, because agents begin to serve a volume once it has all its replicas.
  const rest = sides.filter(({ node, disk }) =>
    disk.holds === "nothing" && first.every((each) => each.node !== node)
  );
  const steps = [...first, ...rest.map((side) => diskStep(side, "create-replica"))];
  // A volume without a group stays new, and must not obstruct later changes.
  if (steps.length === 0 && group === undefined) return steps;
  situation.notes.push(...copyNotes(situation, volume));
  return restores || seed && holdsData(seed) ? steps : againstEmpty(situation, volume) ?? steps;
}

/** Moves each running group whose new volume has its data on another node. */
export function moveSteps(situation: Situation): { before: Step[]; after: Step[] } {
  const { config, status, obstacles } = situation;
  const [before, after]: [Step[], Step[]] = [[], []];
  for (const active of situation.activeGroups) {
    const group = config.groups.find(({ name }) => name === active.name);
    const [from, to] = [active.owner!, group && fixedHomeOf(situation, group)];
    if (to === undefined || to === from || !group!.candidates.includes(from)) continue;
    if (!mayRun(situation, active.name, to)) {
      obstacles.push(
        `group ${active.name}: the data of its new volume is on ${to}, which cannot run the ` +
          `group now. Run "bascule explain ${active.name}", and remove the cause`,
      );
    }
    const running = (node: string) => situation.host(node)?.status?.config?.running;
    const restarts = running(from) !== running(to) || status?.config?.pushed === config.hash;
    const work = { action: "move", group: active.name, to, restarts } as const;
    if (restarts) {
      situation.requireStartable(from);
      after.push(step(from, work, interruptedOn(situation, [from])));
    } else before.push(step(from, work, interruptedByMove(situation, active)));
  }
  return { before, after };
}

function mayRun({ status }: Situation, group: string, node: string): boolean {
  return !status?.nodes.some(({ name, state }) => name === node && state === "standby") &&
    status?.groups.find(({ name }) => name === group)?.failed?.[node] === undefined;
}

function newDisksOf(situation: Situation, group: GroupConfig): Side[][] {
  return situation.config.volumes
    .filter((volume) => ownVolumes(group).includes(volume.name) && !isKnown(situation, volume))
    .map((volume) => sidesOf(situation, volume));
}

/** The node with content for a new volume that cannot be created again on another node. */
function fixedHomeOf(situation: Situation, group: GroupConfig): string | undefined {
  return newDisksOf(situation, group).flatMap((sides) => {
    const volume = situation.config.volumes.find(({ name }) => name === sides[0]?.volume);
    const origin = volume && copyOf(situation, volume)?.origin;
    if (origin !== undefined) return sides.filter(({ node }) => node === origin);
    const isInUse = sides.some((side) => stateOf(side) === "empty");
    return sides.filter((side) => holdsData(side) || isInUse && isFormatted(side));
  })[0]?.node;
}

/** The node on which a group runs or can start without moving another group. */
function homeOf(situation: Situation, group: GroupConfig): string | undefined {
  const { groups } = situation.config;
  const { partners, rivals } = constraintsOf(groups, group.name);
  const ownersOf = (names: readonly string[]) =>
    situation.activeGroups.filter(({ name }) => names.includes(name)).map(({ owner }) => owner!);
  const all = groups.filter(({ name }) => partners.includes(name));
  const able = [
    ...all.flatMap((each) => fixedHomeOf(situation, each) ?? []),
    ...ownersOf(partners),
    ...all.flatMap((each) => newDisksOf(situation, each).flat()).filter(isFormatted)
      .map(({ node }) => node),
    ...all.flatMap(({ prefer }) => prefer),
    ...all[0]!.candidates,
  ].filter((node) => group.candidates.includes(node) && mayRun(situation, group.name, node));
  // Of two rivals that are both new, the first in the file chooses first.
  const taken = groups.slice(0, groups.indexOf(group)).filter(({ name }) => rivals.includes(name))
    .map((rival) => homeOf(situation, rival)).concat(ownersOf(rivals));
  return fixedHomeOf(situation, group) ??
    ownersOf([group.name]).find((node) => group.candidates.includes(node)) ??
    able.find((node) => !taken.includes(node)) ?? able[0];
}

function adopt({ choices }: Situation, seed: Side, home: Side): Step[] | string {
  const { volume, node, path, disk, unadoptable } = seed;
  if (disk.holds === "data" && !choices.adopt.has(volume)) {
    return `${path} on ${node} holds ${disk.content}. Correct the path, or add --adopt ` +
      `${volume}=${node} to keep that data as the content of the volume. If you do not ` +
      "need the data, erase the disk first";
  }
  if ("copy" in disk && disk.copy === "partial") {
    return `${path} on ${node} holds ${disk.content}. Set origin = "${node}" in the group to ` +
      "complete it, or erase the disk";
  }
  if (unadoptable !== null) return `on ${node}, ${unadoptable}`;
  if (seed !== home) {
    return `its data is on ${node}, but the data of another new volume of its group is on ` +
      `${home.node}. Add one of these volumes at a time`;
  }
  return disk.holds === "replica" ? [] : [diskStep(seed, "adopt")];
}

function format(situation: Situation, home: Side, sides: Side[]): Step[] | string {
  const { volume } = home;
  const undone = sides.filter(isFormatted).map((side) => diskStep(side, "unformat"));
  const mount = mountOf(situation.config.groups, volume);
  if (mount === undefined) return undone;
  const used = sides.find(({ node, disk }) =>
    disk.holds === "replica" && disk.use === "empty" && (node === home.node || !disk.isBlank)
  );
  if (used !== undefined) {
    return `the replica on ${used.node} is in use or not blank, so the volume is not formatted ` +
      `automatically. Complete it with "bascule volume create ${volume}" and "bascule volume ` +
      `format ${volume}"`;
  }
  if (home.unformattable !== null) return `on ${home.node}, ${home.unformattable}`;
  for (const { node, filledMountPoints } of situation.hosts) {
    if (!filledMountPoints.includes(mount.path)) continue;
    situation.notes.push(
      `The empty volume ${volume} will hide the files in ${mount.path} on ${node}`,
    );
  }
  return [...undone, diskStep(home, "format")];
}
