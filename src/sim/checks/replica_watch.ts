/** Checks that replicas contain the acknowledged writes whenever they are required to. */
import { newestSuperblock } from "../../volume/disk/superblock.ts";
import type { VolumeReport } from "../../volume/types.ts";
import { Violation } from "../ground/violation.ts";
import type { DataPlane } from "../machine/data_plane.ts";
import type { OpenReplica, ReplicaObserver } from "../machine/plane_host.ts";
import type { InSyncWatch } from "./in_sync_watch.ts";
import { DivergenceWatch } from "./divergence_watch.ts";
import { LineageWatch } from "./lineage_watch.ts";
import { membersOf, recordOf } from "./observed.ts";
import type { CheckedWorld } from "./split_brain_watch.ts";
import type { SharingWatch } from "./sharing_watch.ts";
import { isExcused } from "./stored_damage.ts";
import type { IntegrityWatch } from "./integrity_watch.ts";

export class ReplicaWatch implements ReplicaObserver {
  readonly #world: CheckedWorld;
  readonly #inSync: InSyncWatch;
  readonly #sharing: SharingWatch;
  readonly #integrity: IntegrityWatch;
  readonly #lineages = new LineageWatch();
  /**
   * Null where it would be wrong: protocol A may lose writes, copied disks bypass replication, and a
   * lost block is never replicated.
   */
  readonly #divergence: DivergenceWatch | null;
  /** For each volume, the last in-sync set whose members were checked in all written blocks. */
  readonly #checkedMembers = new Map<string, readonly string[]>();
  /**
   * True once any disk operation has failed. A verify may then find differences, because it counts
   * unreadable blocks.
   */
  #diskFailed = false;

  constructor(
    world: CheckedWorld,
    inSync: InSyncWatch,
    sharing: SharingWatch,
    integrity: IntegrityWatch,
  ) {
    this.#integrity = integrity;
    this.#sharing = sharing;
    this.#world = world;
    this.#inSync = inSync;
    const { lasting, protocol, seals } = world.options;
    this.#divergence = lasting && protocol !== "A" && !seals ? new DivergenceWatch(world) : null;
  }

  /**
   * Writes lost in a power failure become visible when the replica is promoted. The loss is
   * recorded when the promotion begins, because the agent may be killed before it completes.
   */
  promoting(replica: OpenReplica): void {
    const { volume, disk } = replica;
    this.#lineages.promoting(replica);
    if (!newestSuperblock(disk.metadata).superblock?.unclean) return;
    this.#world.history(volume).storageLost(this.#world.now);
  }

  promoted(replica: OpenReplica, epoch: number): void {
    const { survivors, now } = this.#world;
    const { shared } = this.#world.config.volumes.find(({ name }) => name === replica.volume)!;
    // A promotion does not settle the unanswered writes of attachments, because they are resent.
    if (shared) this.#sharing.promoted(replica, epoch);
    else this.#world.history(replica.volume).promoted(now, replica);
    this.#lineages.promoted(replica);
    this.#integrity.promoted(replica.volume);
    if (survivors !== null) return survivors.promoted(replica, epoch);
    this.#checkPromoted(replica, epoch);
    this.#inSync.promoted(replica, epoch);
  }

  /** Checks the replicas after a write that started at `began` has been acknowledged. */
  acknowledged(plane: DataPlane, block: number, value: number, began: number): void {
    const { survivors } = this.#world;
    this.#integrity.acknowledged(plane.volume, block, began);
    this.#divergence?.acknowledged(plane.volume, value);
    if (survivors === null) this.#checkMembers(plane.volume, block, began);
    else survivors.acknowledged(plane, plane.state.epoch, block, value);
  }

  writes(plane: DataPlane, first: number, values: Int32Array): void {
    if (this.#divergence === null) return;
    if (plane.state.role === "Primary") this.#divergence.writes(plane, first, values);
    else this.#divergence.replicates(plane, first, values);
  }

  diskFailed(replica: OpenReplica, flushes: boolean): void {
    this.#diskFailed = true;
    if (flushes) this.#forgetUnflushed(replica);
  }

  /**
   * Checks that a verify finds no differences, unless a disk has failed, blocks may rot or a split
   * brain is permitted.
   */
  reported(node: string, { verified }: VolumeReport): void {
    const differing = verified?.differing ?? 0;
    if (differing === 0 || this.#diskFailed || this.#world.survivors !== null) return;
    if (this.#world.options.seals) return;
    throw new Violation(
      "replicas",
      `a verification on ${node} found ${differing} differing blocks`,
    );
  }

  /**
   * After a failed flush, lets the disk lose unflushed blocks that another in-sync replica holds.
   * This is limited to worlds in which caches can be lost at any time, because if the other disk
   * fails too, the cluster cannot know which one has the data.
   */
  #forgetUnflushed({ volume, disk }: OpenReplica): void {
    const world = this.#world;
    if (world.options.power !== "many") return;
    const members = membersOf(world, volume);
    const others = world.machines.flatMap(({ disks }) => disks.get(volume) ?? []).filter((each) =>
      each !== disk && members.includes(each.replicaId)
    );
    disk.forget((block) => others.some(({ cache }) => cache[block] === disk.cache[block]));
  }

  /**
   * Checks that every in-sync replica has the acknowledged writes to this block, or to all blocks
   * if the set has changed. Worlds with power failures are skipped, because a replica's losses
   * become known only when it returns.
   */
  #checkMembers(volume: string, block: number, began: number): void {
    const world = this.#world;
    if (world.options.power !== "none" || world.registers.isDropped(volume)) return;
    const members = membersOf(world, volume);
    const history = world.history(volume);
    const blocks = this.#checkedMembers.get(volume) === members ? [block] : [...history.written];
    this.#checkedMembers.set(volume, members);
    for (const id of members) {
      for (const { name, disks } of world.machines) {
        const disk = disks.get(volume);
        if (disk?.replicaId !== id) continue;
        // The disk was restored from a backup while the acknowledgement was in flight.
        if (this.#inSync.isRestored(disk, began)) continue;
        for (const each of blocks) this.#checkHeld(volume, disk, each, `member ${name}`);
      }
    }
  }

  /**
   * Checks that a new Primary has all acknowledged writes. It is exempt if a newer epoch is already
   * chosen, because it then stays frozen.
   */
  #checkPromoted({ machine: { name }, disk, volume }: OpenReplica, epoch: number): void {
    if ((recordOf(this.#world, volume)?.epoch ?? 0) > epoch) return;
    const history = this.#world.history(volume);
    for (const block of history.written) {
      this.#checkHeld(volume, disk, block, `the new Primary on ${name}`);
    }
  }

  #checkHeld(volume: string, disk: OpenReplica["disk"], block: number, where: string): void {
    if (isExcused(this.#world, volume, disk, block)) return;
    this.#world.history(volume).checkHeld(block, disk.cache[block]!, where);
  }
}
