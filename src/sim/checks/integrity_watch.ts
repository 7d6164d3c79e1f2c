/**
 * Checks the handling of damaged blocks while the faults occur. `scrub_ending.ts` checks the result.
 *
 * A client may read a rotten block, and a resync may copy one that has no valid seal. The other
 * checkers therefore see the intended value of such a block, and only this one sees the rot.
 */
import { BLOCK_BYTES, EXTENT_BLOCKS } from "../../volume/disk/layout.ts";
import { CHUNK_BLOCKS, combinedSum, piecesOf, stampOf } from "../../volume/disk/seals.ts";
import type { VolumeIo, VolumeReport } from "../../volume/types.ts";
import type { Volume } from "../../volume/volume.ts";
import { Violation } from "../ground/violation.ts";
import { intended } from "../hardware/block_values.ts";
import type { Disk } from "../hardware/disk.ts";
import type { IntegrityObserver, OpenReplica } from "../machine/plane_host.ts";
import { membersOf, type Observed } from "./observed.ts";
import { SealWatch } from "./seal_watch.ts";
import { commonStamps, damageOn, disksOf } from "./stored_damage.ts";
import { tapped } from "./taps.ts";

/** The milliseconds between two checks of the seals. */
const INTERVAL = 1500;

const chunkOf = (block: number) => Math.floor(block / CHUNK_BLOCKS);

/** What has ever happened to the blocks of one volume. */
class Past {
  /** The blocks that were lost, disputed or mismatched. */
  readonly listed = new Set<number>();
  readonly lost = new Set<number>();
  /** The blocks about which an administrator has decided. */
  readonly ordered = new Set<number>();
  /** The chunks with a block that was rotten on both disks, whose seal may describe the rot. */
  readonly spoiled = new Set<number>();
  /** The chunks that were written, other than to restore them. */
  readonly changed = new Set<number>();
}

export class IntegrityWatch implements IntegrityObserver {
  readonly #world: Observed;
  readonly #seals: SealWatch;
  readonly #volumes = new Map<string, Past>();
  /** The disks that have failed as a whole, so that any of their blocks may have been unreadable. */
  readonly #failed = new Set<Disk>();

  constructor(world: Observed) {
    this.#world = world;
    this.#seals = new SealWatch(world);
  }

  /** Checks the seals periodically. */
  start(): void {
    for (const { name } of this.#world.config.volumes) this.#checkSeals(name);
    this.#world.schedule.after(INTERVAL, () => this.start());
  }

  open(...[replica, io, buffer, open]: Parameters<IntegrityObserver["open"]>): Volume {
    return this.#seals.open(replica, this.#watched(replica, io, buffer), buffer, open);
  }

  #watched(replica: OpenReplica, io: VolumeIo, buffer: (handle: number) => Int32Array): VolumeIo {
    const past = this.#past(replica.volume);
    const changes = (offset: number, length: number) => {
      for (let at = offset; at < offset + length; at += BLOCK_BYTES) {
        past.changed.add(chunkOf(at / BLOCK_BYTES));
      }
    };
    return tapped(io, {
      zero: (_, offset, length) => changes(offset, length),
      write: (_, offset, length, handle, at, _durable, restores = false) => {
        if (!restores) changes(offset, length);
        buffer(handle).subarray(at / BLOCK_BYTES, (at + length) / BLOCK_BYTES)
          .forEach((value, i) =>
            this.#checkWrite(replica, offset / BLOCK_BYTES + i, value, restores)
          );
      },
      report: (report) => this.#reported(replica, report),
    });
  }

  diskFails(disk: Disk): void {
    this.#failed.add(disk);
  }

  /** An administrator decides about a block, and may choose outdated data or zeroes if it is lost. */
  ordered(volume: string, block: number): void {
    const { ordered, lost } = this.#past(volume);
    ordered.add(block);
    if (lost.has(block)) this.#world.history(volume).waive(block, this.#world.now);
  }

  /** Whether a block has ever been in the damage list. */
  wasListed(volume: string, block: number): boolean {
    return this.#past(volume).listed.has(block);
  }

  /** Whether a block of this chunk has ever been damaged on either disk. */
  wasHarmed(volume: string, chunk: number): boolean {
    const harmed = disksOf(this.#world, volume).flatMap((
      { surface },
    ) => [...surface.harmedAt.keys()]);
    return [...harmed, ...this.#past(volume).listed].map(chunkOf).includes(chunk);
  }

  /** Whether the seal of a block's chunk, if there is one, describes the acknowledged data. */
  isSealable(volume: string, block: number): boolean {
    const { spoiled, ordered } = this.#past(volume);
    const [one, other] = disksOf(this.#world, volume).map(({ surface }) => surface.rot);
    for (const [each, value] of one!) if (other?.get(each) === value) spoiled.add(chunkOf(each));
    return !spoiled.has(chunkOf(block)) && ![...ordered].map(chunkOf).includes(chunkOf(block));
  }

  /** An entry that outlasts an acknowledged write would hide that write after a failover. */
  acknowledged(volume: string, block: number, began: number): void {
    if (!this.wasListed(volume, block)) return;
    const [disks, members] = [disksOf(this.#world, volume), membersOf(this.#world, volume)];
    if (disks.some(({ surface }) => (surface.harmedAt.get(block) ?? -1) >= began)) return;
    for (const disk of disks.filter(({ replicaId }) => members.includes(replicaId))) {
      const damage = damageOn(disk);
      if (!damage.isVoid(block) && !damage.isDisputed(block)) continue;
      const what = `is still listed on ${disk.replicaId} after an acknowledged write`;
      throw new Violation("damage", `block ${block} of ${volume} ${what}`);
    }
  }

  /** A replica lists a snapshot. */
  listed({ disk }: OpenReplica, snapshot: string): void {
    this.#seals.listed(disk, snapshot);
  }

  /** Rot has been written to both disks, so that a later seal may describe it. */
  spoil(volume: string, block: number): void {
    this.#past(volume).spoiled.add(chunkOf(block));
  }

  /**
   * A read of a snapshot begins. The result gives the objection to a value that the read returns, or
   * null. A snapshot that `isSuspect` may return the rot that a write has moved into the store.
   */
  rotCheck(
    { volume, disk, disk: { surface } }: OpenReplica,
    snapshot: string,
    chunk: number,
    isSuspect: () => boolean,
  ): (block: number, value: number) => string | null {
    const isWrong = () => this.#seals.contradicts(disk, chunk * CHUNK_BLOCKS);
    const [{ now }, rot, wasWrong] = [this.#world, new Map(surface.rot), isWrong()];
    const { changed } = this.#past(volume);
    return (block, value) => {
      if (intended(value) === value || !this.isSealable(volume, block)) return null;
      const isRepaired = !rot.has(block) && surface.harmedAt.get(block)! < now;
      const why = this.#seals.wasPreservedWrong(disk, snapshot, block, value)
        ? !isSuspect() && "preserved"
        : isRepaired && !changed.has(chunk)
        ? "repaired"
        : wasWrong && isWrong() && rot.get(block) === value && "sealed";
      return why ? `has rot in the ${why} block ${block}` : null;
    };
  }

  #past(volume: string): Past {
    if (!this.#volumes.has(volume)) this.#volumes.set(volume, new Past());
    return this.#volumes.get(volume)!;
  }

  #reported({ volume }: OpenReplica, { integrity }: VolumeReport): void {
    const [past, { lost, disputed, mismatched = [] }] = [this.#past(volume), integrity!];
    for (const block of lost) {
      past.listed.add(block);
      past.lost.add(block);
      if (past.ordered.has(block)) this.ordered(volume, block);
    }
    for (const { first } of piecesOf([...disputed, ...mismatched], 1)) past.listed.add(first);
  }

  /** A dispute keeps an interrupted write on one side, so that either value may be read from now on. */
  promoted(volume: string): void {
    const [one, other] = disksOf(this.#world, volume);
    for (const block of this.#past(volume).listed) {
      if (one!.cache[block] === other?.cache[block]) continue;
      if (!disksOf(this.#world, volume).some((disk) => damageOn(disk).isDisputed(block))) continue;
      this.#world.history(volume).waive(block, this.#world.now);
    }
  }

  #checkWrite(replica: OpenReplica, block: number, value: number, restores: boolean): void {
    if (intended(value) === value) return;
    const { volume, disk, disk: { surface }, machine } = replica;
    const isCorrect = disk.cache[block] === intended(value) && !surface.rot.has(block);
    const why = isCorrect && this.#protection(replica, block, restores);
    this.spoil(volume, block);
    if (!why) return;
    throw new Violation(
      "damage",
      `${machine.name} overwrites the last correct copy of the ${why} block ${block} of ${volume}`,
    );
  }

  /** Why no automatic step may overwrite the correct copy of a block, or null. */
  #protection({ volume, disk }: OpenReplica, block: number, restores: boolean): string | null {
    const [world, { ordered, lost }] = [this.#world, this.#past(volume)];
    if (ordered.has(block)) return null;
    if (disksOf(world, volume).every((each) => damageOn(each).isDisputed(block))) return "disputed";
    if (!this.isSealable(volume, block)) return null;
    if (restores && !disk.surface.harmedAt.has(block) && !this.#failed.has(disk)) return "readable";
    // A checksum proves nothing about a chunk of which a part is missing.
    if ([...lost].map(chunkOf).includes(chunkOf(block))) return null;
    return this.isSealed(volume, block) ? "sealed" : null;
  }

  /** Whether both replicas have the stamp and the checksums of a block's extent. */
  isSealed(volume: string, block: number): boolean {
    const extent = Math.floor(block / EXTENT_BLOCKS);
    const { stamps, blocks } = commonStamps(this.#world, volume);
    return disksOf(this.#world, volume).map(({ sealRecords }) => sealRecords.get(extent))
      .every((sums) => sums !== undefined && stampOf(sums, extent, blocks) === stamps.get(extent));
  }

  #checkSeals(volume: string): void {
    const { stamps, blocks } = commonStamps(this.#world, volume);
    for (const { cache, sealRecords, replicaId } of disksOf(this.#world, volume)) {
      for (const [extent, sums] of sealRecords) {
        if (stampOf(sums, extent, blocks) !== stamps.get(extent)) continue;
        sums.forEach((sum, chunk) => {
          const first = extent * EXTENT_BLOCKS + chunk * CHUNK_BLOCKS;
          if (first >= blocks) return;
          const values = cache.subarray(first, Math.min(blocks, first + CHUNK_BLOCKS));
          if (combinedSum(new Uint32Array(values)) === sum) return;
          if (!this.isSealable(volume, first)) return;
          const what = `does not match the data that was written to ${replicaId}`;
          throw new Violation("seal", `the seal of ${volume} at block ${first} ${what}`);
        });
      }
    }
  }
}
