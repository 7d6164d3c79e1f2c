/**
 * Checks what a power loss at this moment would leave on disk. The metadata of every replica must
 * be readable, must contain everything that the node relies on, and must mark every block in which
 * two replicas differ.
 */

import type { VolumeConfig } from "../../config/types.ts";
import { type Metadata, readMetadata } from "../../volume/disk/format.ts";
import { EXTENT_BLOCKS } from "../../volume/disk/layout.ts";
import type { VolumeReport } from "../../volume/types.ts";
import { Violation } from "../ground/violation.ts";
import type { Disk } from "../hardware/disk.ts";
import type { Machine } from "../machine/machine.ts";
import type { InSyncWatch } from "./in_sync_watch.ts";
import type { CheckedWorld } from "./split_brain_watch.ts";
import { damageOn } from "./stored_damage.ts";

/**
 * Throws a `Violation` of P5 if the state on disk would not allow recovery from a power loss now.
 */
export function checkDurable(world: CheckedWorld, inSync: InSyncWatch): void {
  for (const volume of world.config.volumes) {
    const found: Replica[] = [];
    for (const machine of world.machines) {
      const disk = machine.disks.get(volume.name);
      if (disk === undefined) continue;
      const metadata = reload(machine, volume, disk);
      const report = machine.agent?.volumes.get(volume.name)?.plane?.state;
      if (report !== undefined) compare(machine.name, volume.name, metadata, report);
      found.push({ machine, disk, metadata, isRestored: inSync.isRestored(disk) });
    }
    const [one, other] = found;
    if (world.survivors?.hasSplitBrain(volume.name)) continue;
    if (one !== undefined && other !== undefined && world.options.power === "none") {
      checkDifferencesMarked(volume.name, one, other, world.history(volume.name).written);
    }
  }
}

function reload({ name }: Machine, volume: VolumeConfig, disk: Disk): Metadata {
  try {
    return readMetadata(disk.afterPowerLoss(), {
      volume: volume.name,
      size: disk.place.configuredSize,
    });
  } catch (error) {
    throw new Violation(
      "P5",
      `the replica of ${volume.name} on ${name} could not be opened after a power loss: ${error}`,
    );
  }
}

/**
 * Checks that the superblock on disk is at least as recent as what the volume has reported as
 * durable.
 */
function compare(
  node: string,
  volume: string,
  { superblock }: Metadata,
  report: VolumeReport,
): void {
  const forgotten = (what: string, was: unknown, is: unknown) =>
    new Violation(
      "P5",
      `${node} relies on ${what} ${was} of ${volume}, but the value on disk is ${is}`,
    );
  if (superblock.replicaId !== report.replicaId) {
    throw forgotten("replica id", report.replicaId, superblock.replicaId);
  }
  if (superblock.epoch < report.epoch) throw forgotten("epoch", report.epoch, superblock.epoch);
  if (report.sole !== null && superblock.sole !== null && superblock.sole.epoch < report.sole) {
    throw forgotten("the sole mark of epoch", report.sole, superblock.sole.epoch);
  }
}

interface Replica {
  readonly machine: Machine;
  readonly disk: Disk;
  readonly metadata: Metadata;
  /** True if the disk was restored from a backup and has not joined an in-sync set since. */
  readonly isRestored: boolean;
}

/**
 * Checks that every block that differs is marked in the activity log or a bitmap of either replica,
 * or is listed as void or disputed.
 */
function checkDifferencesMarked(
  volume: string,
  one: Replica,
  other: Replica,
  blocks: Iterable<number>,
): void {
  // A blank replica gets a full resync, so it needs no dirty blocks.
  if (one.metadata.superblock.blank !== "no" || other.metadata.superblock.blank !== "no") return;
  // An old copy of a disk, which the superblocks' `mark` counters reveal, also gets a full resync.
  const ahead = (one.metadata.superblock.mark ?? 0) - (other.metadata.superblock.mark ?? 0);
  if (Math.abs(ahead) > 1) return;
  if (backupPredatesBitmap(one, other) || backupPredatesBitmap(other, one)) return;
  for (const block of blocks) {
    const [here, there] = [one.disk.cache[block], other.disk.cache[block]];
    if (
      here === there || isMarkedDirty(one.metadata, block) || isMarkedDirty(other.metadata, block)
    ) continue;
    if (
      [one, other].some(({ disk }) =>
        damageOn(disk).isVoid(block) || damageOn(disk).isDisputed(block)
      )
    ) continue;
    throw new Violation(
      "P5",
      `block ${block} of ${volume} is ${here} on ${one.machine.name} and ${there} on ` +
        `${other.machine.name}, but after a crash neither the activity log nor the bitmap would ` +
        "mark it",
    );
  }
}

/**
 * Whether a restored backup predates the other replica's bitmap. Its generation then causes a full
 * resync, even if the `mark` counters are too close to reveal it.
 */
function backupPredatesBitmap({ isRestored, metadata }: Replica, other: Replica): boolean {
  const { current, bitmap } = other.metadata.superblock.generations;
  return isRestored &&
    ![current, bitmap].includes(metadata.superblock.generations.current);
}

function isMarkedDirty({ logExtents, bitmaps }: Metadata, block: number): boolean {
  return logExtents.includes(Math.floor(block / EXTENT_BLOCKS)) ||
    bitmaps.some((bitmap) => bitmap.has(block));
}
