/**
 * A group cannot fail over while one of its volumes has only one up-to-date replica. A volume that a
 * running group gains is therefore synchronized in a temporary group first.
 */
import { listed } from "../../../base/format.ts";
import { resyncGroupName } from "../../../config/constraints/resync_group.ts";
import { ownVolumes } from "../../../config/constraints/volume_sets.ts";
import { valueAt } from "../../../config/syntax/toml_edit.ts";
import { formatSize } from "../../../config/syntax/units.ts";
import type { VolumeConfig } from "../../../config/types.ts";
import type { Target } from "../facts.ts";
import { create, holdsData, moveSteps } from "./new_volumes.ts";
import { copyOf } from "./origin.ts";
import { isKnown, type Side, sidesOf } from "./sides.ts";
import { groupOfVolume, Situation } from "./situation.ts";
import { type Edit, edited, type Stage } from "./stage.ts";
import { takenResources } from "./take_over.ts";

/** A smaller new volume is in sync within seconds, which does not justify restarting its whole group. */
const LARGE_BYTES = 2 ** 30;

/** A copy of the volume alone would match no copy of the group's other volumes. */
const SCHEDULES = ["snapshots.every", "backup.every", "backup.at", "backup.test", "offsite"];

/** Returns the stage that synchronizes all gained volumes, or none. */
export function resyncStages(situation: Situation, from: Target): Stage[] {
  // The way back from a failed change must not keep a service waiting.
  if (situation.choices.provenance?.undoes !== undefined) return [];
  const gains = situation.activeGroups
    .map(({ name, owner }) => ({ name, owner, volumes: gainedVolumes(situation, from, name) }))
    .filter(({ volumes }) => isWorthStaging(situation, volumes));
  const volumes = gains.flatMap((each) => each.volumes);
  if (volumes.length === 0) return [];
  const trial = new Situation(situation.target, situation.survey, situation.choices);
  const work = volumes.filter((volume) => !isKnown(trial, volume))
    .map((volume) => create(trial, volume, sidesOf(trial, volume)));
  // This finds data on a node that cannot serve it.
  moveSteps(trial);
  // The plan for the target reports the reason.
  if (trial.obstacles.length > 0 || !work.every((steps) => typeof steps !== "string")) return [];
  const target = edited(from, [
    ...volumes.flatMap((volume) => volumeEdits(situation, volume)),
    ...gains.map(({ name, owner, volumes }): Edit => [
      ["groups", resyncGroupName(name)],
      { prefer: [owner], resources: volumes.map((volume) => `volume:${volume.name}`) },
    ]),
  ]);
  return target === undefined ? [] : [{
    purpose: `synchronize ${listed(volumes.map(({ name }) => name))} in a temporary group`,
    target: target.config.hash === from.config.hash ? from : target,
    moves: [],
    fills: volumes.flatMap((volume) => sidesOf(situation, volume)),
    formats: work.flat().filter(({ action }) => action === "format" || action === "unformat"),
    notes: trial.notes,
  }];
}

/** A used volume keeps its size, because its file system can grow only where it has its mount. */
function volumeEdits(situation: Situation, volume: VolumeConfig): Edit[] {
  const table = ["volumes", volume.name];
  const sizes = sidesOf(situation, volume).flatMap(({ disk }) => "size" in disk ? disk.size : []);
  const size = Math.min(volume.size, sizes.length > 0 ? Math.max(...sizes) : Infinity);
  return [
    [table, valueAt(situation.target.text, table)],
    [[...table, "size"], formatSize(isKnown(situation, volume) ? size : volume.size)],
    ...SCHEDULES.map((key): Edit => [[...table, ...key.split(".")], undefined]),
  ];
}

/** The volumes of a group that have no group yet, or only the temporary one of an interrupted run. */
function gainedVolumes(situation: Situation, from: Target, name: string): VolumeConfig[] {
  const { config, beforeStages, running = from.config } = situation;
  const group = config.groups.find((each) => each.name === name);
  const temporary = resyncGroupName(name);
  const isTaken = [...config.groups, ...(beforeStages?.config ?? running).groups].some((it) =>
    it.name === temporary
  );
  if (group === undefined || isTaken) return [];
  return config.volumes.filter((volume) =>
    ownVolumes(group).includes(volume.name) &&
    (groupOfVolume(from.config, volume.name)?.name ?? temporary) === temporary
  );
}

/**
 * A used volume restarts its group in any case, and only the agents can tell which of its replicas is
 * newer.
 */
function isWorthStaging(situation: Situation, volumes: readonly VolumeConfig[]): boolean {
  const isPossible = (volume: VolumeConfig) =>
    volume.replicas.length > 1 && !volume.shared && !copyOf(situation, volume) &&
    sidesOf(situation, volume).every((side) =>
      side.disk.holds !== "unusable" && !mayBeInUse(situation, side)
    );
  return volumes.every(isPossible) &&
    volumes.some((volume) => volume.size >= LARGE_BYTES || isKnown(situation, volume));
}

/**
 * The users of a mounted disk would be down for the whole resync. A service that has the disk itself
 * open, such as a virtual machine, would keep writing to it, and those writes would not be replicated.
 */
function mayBeInUse(situation: Situation, side: Side): boolean {
  if (!holdsData(side)) return false;
  return takenResources(situation).some(({ node, wasRunning }) =>
    wasRunning && node === side.node
  ) ||
    JSON.stringify(situation.running?.groups ?? []).includes(side.path);
}
