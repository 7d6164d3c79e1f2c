/**
 * Replaces a replica's disk with a used disk that holds a new replica, a copy of the other
 * replica's disk, or an old copy of the same disk.
 */

import { newestSuperblock } from "../../volume/disk/superblock.ts";
import { SeededRandom } from "../ground/seeded_random.ts";
import { adoptCopy, copyOf, createReplica } from "../hardware/replica.ts";
import type { Machine } from "../machine/machine.ts";
import type { World } from "../world.ts";
import type { Fault } from "./faults.ts";
import { mayLoseVoterState, originalOf } from "./state_loss.ts";

type DiskCopy = Extract<Fault, { fault: "diskCopy" }>;

type DiskChange = Extract<
  Fault,
  { fault: "diskLoss" | "diskCopy" | "diskBackup" | "diskRestore" }
>;

export function changeDisk(world: World, machine: Machine, fault: DiskChange): void {
  switch (fault.fault) {
    case "diskLoss":
      return replaceDisk(machine, fault.volume, fault.seed, fault.down);
    case "diskCopy":
      return copyDisk(world, machine, fault);
    case "diskBackup":
      return backUp(machine, fault.volume);
    case "diskRestore":
      return restoreDisk(world, machine, fault.volume, fault.down);
  }
}

/**
 * Replaces a replica's disk with one that contains unrelated data, and creates a new replica on it.
 */
function replaceDisk(machine: Machine, volume: string, seed: number, down: number): void {
  const { world } = machine;
  const before = machine.disks.get(volume);
  const config = world.config.volumes.find(({ name }) => name === volume);
  if (before === undefined || config === undefined) return;
  world.say(machine.name, () => `--- the disk of ${volume} is replaced`);
  machine.kill(false);
  const disk = createReplica(
    { ...config, size: before.place.configuredSize },
    machine.name,
    ++machine.diskCount,
    true,
    before.volatileCache,
    new SeededRandom(seed),
  );
  disk.store = before.store;
  machine.disks.set(volume, disk);
  machine.startAfter(down);
}

/** Takes a backup of a replica's disk. */
function backUp(machine: Machine, volume: string): void {
  const disk = machine.disks.get(volume)!;
  const { world: { options: { seed } }, backups, name } = machine;
  const random = SeededRandom.named(seed, `backup ${backups.size} of ${volume} on ${name}`);
  backups.set(volume, copyOf(disk, disk.replicaId, random));
}

/** Whether a backup exists whose generation or `mark` counter reveals that it is outdated. */
export function isOutdated({ disks, backups }: Machine, volume: string): boolean {
  const backup = backups.get(volume);
  const disk = disks.get(volume);
  if (backup === undefined || backup.replicaId !== disk?.replicaId) return false;
  if (backup.place.configuredSize !== disk.place.configuredSize) return false;
  const [then, now] = [backup, disk].map(({ metadata }) => newestSuperblock(metadata).superblock!);
  return then!.generations.current !== now!.generations.current ||
    (now!.mark ?? 0) - (then!.mark ?? Infinity) > 1;
}

/** Replaces the disk with its backup. */
function restoreDisk(world: World, machine: Machine, volume: string, down: number): void {
  world.say(machine.name, () => `--- the disk of ${volume} is restored from a backup`);
  machine.kill(false);
  machine.disks.set(volume, machine.backups.get(volume)!);
  world.inSync.restored(machine.backups.get(volume)!);
  machine.backups.delete(volume);
  machine.startAfter(down);
}

/** Applies the `diskCopy` fault. The copy must never serve clients. */
function copyDisk(world: World, machine: Machine, fault: DiskCopy): void {
  const { down, steps: [dies, returns] } = fault;
  const original = originalOf(world, fault)!;
  machine.kill(false);
  // Take the copy after the delay, because the other node may have become the sole replica by then.
  world.schedule.after(down, () => startCopy(world, machine, original, fault));
  world.schedule.after(down + dies, () => {
    if (original.agent !== null) original.kill(false);
    original.startAfter(returns);
  });
}

function startCopy(
  world: World,
  machine: Machine,
  original: Machine,
  { volume, clone, steps }: DiskCopy,
): void {
  const { name } = machine;
  world.say(name, () => `--- the disk of ${volume} is replaced by a copy of ${original.name}'s`);
  if (machine.agent !== null) machine.kill(false);
  const random = SeededRandom.named(world.options.seed, `copy ${++machine.diskCount} on ${name}`);
  const copy = copyOf(original.disks.get(volume)!, `copy-${name}`, random);
  machine.disks.set(volume, copy);
  const isOneOfMany = world.options.mode === "majority" && mayLoseVoterState(world, name);
  if (clone && isOneOfMany) machine.cloneVoter(original);
  machine.startAfter(1);
  world.schedule.after(steps[0] + steps[1] + steps[2], () => {
    world.say(name, () => `--- the copy of ${volume} becomes an independent replica`);
    if (machine.agent !== null) machine.kill(false);
    const config = world.config.volumes.find((each) => each.name === volume)!;
    machine.disks.set(volume, adoptCopy(config, name, ++machine.diskCount, copy, random));
    machine.startAfter(1);
  });
}
