/**
 * Checks the members of an in-sync set against their disks at the moment when the record is chosen.
 * Every member must be Consistent, and a new member must have the set's generation, either as its
 * current or as its pending one. An existing member may be one generation behind, but it cannot
 * take over until it has caught up.
 */
import { isDeepStrictEqual } from "node:util";
import type { GroupRecord } from "../../protocol/messages.ts";
import { newestSuperblock } from "../../volume/disk/superblock.ts";
import { Violation } from "../ground/violation.ts";
import type { Disk } from "../hardware/disk.ts";
import type { OpenReplica } from "../machine/plane_host.ts";
import type { Observed } from "./observed.ts";
import { isExcused } from "./stored_damage.ts";

/** Checks the disks of all replicas that are members of an in-sync set. */
export class InSyncWatch {
  readonly #world: Observed;
  /** The last checked record of each group. */
  readonly #seen = new Map<string, GroupRecord>();
  /** The in-sync set of each volume as it was before the newest epoch. */
  readonly #former = new Map<
    string,
    { readonly epoch: number; readonly upToDate: readonly string[] }
  >();

  /**
   * The disks that were restored from a backup and have not joined an in-sync set since, with the
   * time of the restore.
   */
  readonly #restored = new Map<Disk, number>();

  constructor(world: Observed) {
    this.#world = world;
  }

  /** Records that a replica's disk has been replaced with an older backup. */
  restored(disk: Disk): void {
    this.#restored.set(disk, this.#world.now);
  }

  /**
   * Whether the disk was restored at or after `since`, and has not joined an in-sync set since
   * then.
   */
  isRestored(disk: Disk, since = 0): boolean {
    return (this.#restored.get(disk) ?? -1) >= since;
  }

  /**
   * Checks any newly chosen group records. It is called whenever a voter has persisted a record.
   */
  checkChosen(): void {
    const { groupNames, registers } = this.#world;
    for (const name of groupNames) {
      const record = registers.newest(`group:${name}`) as GroupRecord | undefined;
      const before = this.#seen.get(name);
      if (record === undefined || before?.version === record.version) continue;
      this.#seen.set(name, record);
      for (const volume of Object.keys(record.volumes)) {
        if (!this.#isObsolete(record, before, volume)) this.#check(record, before, volume);
        if (before === undefined || before.epoch === record.epoch) continue;
        const upToDate = before.volumes[volume]?.upToDate ?? [];
        this.#former.set(volume, { epoch: record.epoch, upToDate });
      }
    }
  }

  /**
   * Checks a new Primary. It may lack writes after a power loss only if every other member may have
   * lost them too. If a member certainly kept them, the cluster should have waited for that member.
   */
  promoted({ volume, disk, machine }: OpenReplica, epoch: number): void {
    const { options, machines } = this.#world;
    const former = this.#former.get(volume);
    if (options.afterPowerLoss === "go" || options.protocol === "A") return;
    if (former?.epoch !== epoch) return;
    // Check only the first promotion. A restarted agent can continue the same epoch as the sole
    // replica.
    this.#former.delete(volume);
    const history = this.#world.history(volume);
    const others = machines.flatMap(({ disks }) => disks.get(volume) ?? []).filter((each) =>
      each !== disk && former.upToDate.includes(each.replicaId)
    );
    if (others.length === 0) return;
    for (const block of history.written) {
      const value = disk.cache[block]!;
      const missed = history.missed(block, value);
      if (missed === null || isExcused(this.#world, volume, disk, block)) continue;
      const keeper = others.find(({ cache, metadata }) =>
        cache[block] === missed.value && newestSuperblock(metadata).superblock?.unclean === false
      );
      if (keeper === undefined) continue;
      throw history.lost(
        missed,
        value,
        `the new Primary on ${machine.name}, which did not wait for ${keeper.replicaId},`,
      );
    }
  }

  /**
   * A command such as `cleanup` repeats the set of a record, even if the volume has since served another
   * group. No take may use that set (see `ownership/record_volumes.ts`).
   */
  #isObsolete(record: GroupRecord, before: GroupRecord | undefined, volume: string): boolean {
    if (before?.epoch !== record.epoch) return false;
    if (!isDeepStrictEqual(before.volumes[volume], record.volumes[volume])) return false;
    return this.#seen.values().some(({ epoch, volumes }) =>
      epoch > record.epoch && Object.hasOwn(volumes, volume)
    );
  }

  #check({ version, volumes }: GroupRecord, before: GroupRecord | undefined, volume: string): void {
    const { generation, upToDate } = volumes[volume]!;
    const earlier = before?.volumes[volume]?.upToDate ?? [];
    for (const { name, disks } of this.#world.machines) {
      const disk = disks.get(volume);
      if (disk === undefined || !upToDate.includes(disk.replicaId)) continue;
      const { superblock } = newestSuperblock(disk.metadata);
      const isNew = !earlier.includes(disk.replicaId);
      // A proposer cannot know that a member's disk was replaced with a backup. The nodes that use
      // the record must detect it.
      if (!isNew && this.#restored.has(disk)) continue;
      this.#restored.delete(disk);
      const why = superblock === undefined
        ? "cannot be read"
        : superblock.inconsistent
        ? "is Inconsistent"
        : isNew && superblock.generations.current !== generation &&
            superblock.pending !== generation
        ? `has generation ${superblock.generations.current} instead of ${generation}`
        : null;
      if (why === null) continue;
      throw new Violation(
        "P1",
        `version ${version} of the cluster state lists the replica of ${volume} on ${name} as ` +
          `up to date, but its superblock ${why}`,
      );
    }
  }
}
