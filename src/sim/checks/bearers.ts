/**
 * Checks the members of an in-sync set against their disks at the moment when the record is chosen.
 * Every member must be Consistent, and a new member must have the set's generation, either as its
 * current or as its pending one. An existing member may be one generation behind, but it cannot
 * take over until it has caught up.
 */
import type { GroupRecord } from "../../protocol/messages.ts";
import { newestSuperblock } from "../../volume/disk/superblock.ts";
import { Violation } from "../ground/violation.ts";
import type { Disk } from "../hardware/disk.ts";
import type { OpenReplica } from "../machine/plane_host.ts";
import type { Observed } from "./observed.ts";

/** Checks the disks of all replicas that an in-sync set names. */
export class Bearers {
  readonly #world: Observed;
  /** By group: the record that was looked at. */
  readonly #seen = new Map<string, GroupRecord>();
  /** By volume: the set as it was before the newest epoch. */
  readonly #former = new Map<
    string,
    { readonly epoch: number; readonly upToDate: readonly string[] }
  >();

  /** Backups that have taken the place of a disk, and when, until they join a set. */
  readonly #restored = new Map<Disk, number>();

  constructor(world: Observed) {
    this.#world = world;
  }

  /** A backup has taken the place of a replica's disk. */
  restored(disk: Disk): void {
    this.#restored.set(disk, this.#world.now);
  }

  /** Whether a disk is a backup that has joined no set, and came at that time or later. */
  isRestored(disk: Disk, since = 0): boolean {
    return (this.#restored.get(disk) ?? -1) >= since;
  }

  /** A voter made something durable: what was chosen by that is looked at. */
  look(): void {
    const { groupNames, registers } = this.#world;
    for (const name of groupNames) {
      const record = registers.newest(`group:${name}`) as GroupRecord | undefined;
      const before = this.#seen.get(name);
      if (record === undefined || before?.version === record.version) continue;
      this.#seen.set(name, record);
      for (const volume of Object.keys(record.volumes)) {
        this.#check(record, before, volume);
        if (before === undefined || before.epoch === record.epoch) continue;
        const upToDate = before.volumes[volume]?.upToDate ?? [];
        this.#former.set(volume, { epoch: record.epoch, upToDate });
      }
    }
  }

  /**
   * A replica became Primary. What it lost with its power is lost only where every other member may
   * have lost it, too: one that certainly kept it was to be waited for.
   */
  promoted({ volume, disk, machine }: OpenReplica, epoch: number): void {
    const { options, machines } = this.#world;
    const former = this.#former.get(volume);
    if (options.afterPowerLoss === "go" || options.protocol === "A") return;
    if (former?.epoch !== epoch) return;
    // Once: a later run goes on in the same epoch under its mark, as the only member.
    this.#former.delete(volume);
    const history = this.#world.history(volume);
    const others = machines.flatMap(({ disks }) => disks.get(volume) ?? []).filter((each) =>
      each !== disk && former.upToDate.includes(each.replicaId)
    );
    if (others.length === 0) return;
    for (const block of history.written) {
      const value = disk.cache[block]!;
      const missed = history.missed(block, value);
      if (missed === null) continue;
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

  #check({ version, volumes }: GroupRecord, before: GroupRecord | undefined, volume: string): void {
    const { generation, upToDate } = volumes[volume]!;
    const earlier = before?.volumes[volume]?.upToDate ?? [];
    for (const { name, disks } of this.#world.machines) {
      const disk = disks.get(volume);
      if (disk === undefined || !upToDate.includes(disk.replicaId)) continue;
      const { superblock } = newestSuperblock(disk.metadata);
      const isNew = !earlier.includes(disk.replicaId);
      // No writer of a record can know what was put in the place of a member's disk; its readers have to.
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
