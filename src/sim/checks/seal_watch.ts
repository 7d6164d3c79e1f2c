/**
 * Checks that data which contradicts a valid seal is never passed on without a report, and that no
 * such report is unfounded. It does not read the stamps, but follows the seals of each disk itself.
 */
import { BLOCK_BYTES, EXTENT_BLOCKS } from "../../volume/disk/layout.ts";
import {
  areConfusable,
  CHUNK_BLOCKS,
  combinedSum,
  EXTENT_CHUNKS,
  piecesOf,
} from "../../volume/disk/seals.ts";
import { newestSuperblock } from "../../volume/disk/superblock.ts";
import { RequestKind, type VolumeIo } from "../../volume/types.ts";
import type { Volume } from "../../volume/volume.ts";
import { Violation } from "../ground/violation.ts";
import { EXACT_SUMS, intended, valueSums } from "../hardware/block_values.ts";
import type { Disk } from "../hardware/disk.ts";
import type { OpenReplica } from "../machine/plane_host.ts";
import type { Observed } from "./observed.ts";
import { disksOf } from "./stored_damage.ts";
import { tap, tapped } from "./taps.ts";

const extentOf = (block: number) => Math.floor(block / EXTENT_BLOCKS);
const chunkOf = (block: number) => Math.floor(block / CHUNK_BLOCKS);

/** Within this many milliseconds, the mark of a damaged snapshot is durable. */
const MARKING_TIME = 1000;

/** Rot that contradicted its seal when a write was about to move it into the store. */
interface PreservedRot {
  readonly block: number;
  readonly value: number;
  readonly at: number;
  /** The snapshots that were listed at that time. */
  readonly snapshots: ReadonlySet<string>;
}

/** The seals on which one disk can rely. */
class Held {
  /** The checksums of the extents that were not written or reported since they were sealed. */
  readonly seals = new Map<number, Uint32Array>();
  /** The extents of the clients' writes that are in progress, by request. */
  readonly writing = new Map<number, number[]>();
  /** The checksums of the chunks that were not written, although their extent may have been. */
  readonly unwritten = new Map<number, number>();
  readonly snapshots = new Set<string>();
  preservedWrong: PreservedRot[] = [];
  /** When the volume last ran. */
  ranAt = 0;
  isPrimary = false;
  size = 0;

  forget(): void {
    this.seals.clear();
    this.interrupt();
  }

  /** The checks that are in progress end, and so does the memory of broken seals. */
  interrupt(): void {
    this.preservedWrong = this.preservedWrong.filter(({ at }) => at < this.ranAt - MARKING_TIME);
    this.forgetBroken();
  }

  forgetBroken(isAffected = (_extent: number) => true): void {
    for (const chunk of this.unwritten.keys()) {
      const extent = Math.floor(chunk / EXTENT_CHUNKS);
      if (isAffected(extent) && !this.seals.has(extent)) this.unwritten.delete(chunk);
    }
  }

  sealOf(extent: number): Uint32Array | undefined {
    return [...this.writing.values()].flat().includes(extent) ? undefined : this.seals.get(extent);
  }
}

export class SealWatch {
  readonly #world: Observed;
  readonly #held = new Map<Disk, Held>();

  constructor(world: Observed) {
    this.#world = world;
  }

  /** Opens a volume, and follows it. `buffer` returns the values in a buffer. */
  open(
    replica: OpenReplica,
    io: VolumeIo,
    buffer: (handle: number) => Int32Array,
    open: (io: VolumeIo) => Volume,
  ): Volume {
    const [{ disk }, held] = [replica, this.#of(replica.disk)];
    if (!newestSuperblock(disk.metadata).superblock?.clean || io.seals!.isNew) held.forget();
    held.isPrimary = false;
    for (const id of held.writing.keys()) this.#answered(held, id);
    held.interrupt();
    tap(io.seals!, "save", (extent, sums) => this.#sealing(replica, extent, sums));
    const volume = open(this.#watched(replica, io, buffer));
    tap(volume, "tick", () => held.ranAt = this.#world.now);
    tap(volume, "request", (id, kind, offset, length) => {
      if (kind === RequestKind.Read || kind === RequestKind.Flush) return;
      const pieces = piecesOf([offset / BLOCK_BYTES, length / BLOCK_BYTES], EXTENT_BLOCKS);
      held.writing.set(id, pieces.map(({ unit }) => unit));
    });
    return volume;
  }

  /** Whether the chunk of a block contradicts a seal on which its disk can rely. */
  contradicts(disk: Disk, block: number): boolean {
    const sums = this.#of(disk).sealOf(extentOf(block));
    return this.#differs(disk, chunkOf(block), sums?.[chunkOf(block) % EXTENT_CHUNKS]);
  }

  listed(disk: Disk, snapshot: string): void {
    this.#of(disk).snapshots.add(snapshot);
  }

  /** Whether a snapshot that returns this value must be marked as damaged. */
  wasPreservedWrong(disk: Disk, snapshot: string, block: number, value: number): boolean {
    return this.#of(disk).preservedWrong.some((each) =>
      each.block === block && each.value === value && each.snapshots.has(snapshot)
    );
  }

  #differs(disk: Disk, chunk: number, sum: number | undefined): boolean {
    const first = chunk * CHUNK_BLOCKS;
    const length = Math.min(CHUNK_BLOCKS, this.#of(disk).size / BLOCK_BYTES - first);
    if (sum === undefined || length <= 0) return false;
    const { crcs } = valueSums(
      Array.from({ length }, (_, i) => disk.at(first + i)),
      length,
      EXACT_SUMS,
    );
    return sum !== combinedSum(crcs);
  }

  #of(disk: Disk): Held {
    if (!this.#held.has(disk)) this.#held.set(disk, new Held());
    return this.#held.get(disk)!;
  }

  #watched(replica: OpenReplica, io: VolumeIo, buffer: (handle: number) => Int32Array): VolumeIo {
    const held = this.#of(replica.disk);
    if (io.layer !== undefined) {
      tap(io.layer, "bind", (port) =>
        tap(port, "cut", () => {
          // The seals that are broken by now no longer count for snapshots.
          for (const extent of [...held.writing.values()].flat()) held.seals.delete(extent);
          held.forgetBroken();
        }));
    }
    return tapped(io, {
      zero: (_, offset, length) => this.#changing(replica, offset, length),
      discard: (_, offset, length) => this.#changing(replica, offset, length),
      write: (_, offset, length, handle, at, _durable, restores) => {
        if (restores) return;
        buffer(handle).subarray(at / BLOCK_BYTES, (at + length) / BLOCK_BYTES)
          .forEach((value, i) => this.#checkCopy(replica, offset / BLOCK_BYTES + i, value));
        this.#changing(replica, offset, length);
      },
      answer: (id) => this.#answered(held, id),
      // A Secondary gives up a seal that the Primary lacks.
      sendControl: (_, message) => message.type === "STAMPED" && !message.agrees && held.forget(),
      note: ({ rule, known }) => {
        if (rule === "checksum-mismatch") this.#checkReport(replica, Number(known.block));
      },
      report: ({ role, size, integrity, failure }) => {
        const { lost, disputed, mismatched = [] } = integrity!;
        if (failure !== undefined || size !== held.size) held.forget();
        [held.isPrimary, held.size] = [role === "Primary", size];
        const listed = [...lost.flatMap((block) => [block, 1]), ...disputed, ...mismatched];
        for (const { unit } of piecesOf(listed, EXTENT_BLOCKS)) {
          held.seals.delete(unit);
          held.forgetBroken((extent) => extent === unit);
        }
      },
    });
  }

  #answered(held: Held, id: number): void {
    for (const extent of held.writing.get(id) ?? []) held.seals.delete(extent);
    held.writing.delete(id);
  }

  #changing({ disk }: OpenReplica, offset: number, length: number): void {
    const held = this.#of(disk);
    const pieces = piecesOf([offset / BLOCK_BYTES, length / BLOCK_BYTES], CHUNK_BLOCKS);
    for (const { unit, first } of pieces) {
      const isWrong = this.#differs(disk, unit, held.unwritten.get(unit));
      for (const [block, value] of isWrong ? disk.surface.rot : []) {
        if (chunkOf(block) !== unit) continue;
        const snapshots = new Set(held.snapshots);
        held.preservedWrong.push({ block, value, at: this.#world.now, snapshots });
      }
      held.unwritten.delete(unit);
      held.seals.delete(extentOf(first));
    }
  }

  #sealing({ disk, volume, machine }: OpenReplica, extent: number, sums: Uint32Array): void {
    const held = this.#of(disk);
    const before = held.sealOf(extent);
    if (held.isPrimary && before !== undefined && before.join() !== sums.join()) {
      const what = `replaces the seal of extent ${extent} of ${volume} without a write or a report`;
      throw new Violation("seal", `${machine.name} ${what}`);
    }
    if (areConfusable(disk.sealRecords.get(extent) ?? sums, sums)) return held.forget();
    held.seals.set(extent, sums);
    sums.forEach((sum, i) => held.unwritten.set(extent * EXTENT_CHUNKS + i, sum));
  }

  /** A resync delivers a value to this replica. */
  #checkCopy({ disk, volume, machine }: OpenReplica, block: number, value: number): void {
    const source = disksOf(this.#world, volume).find((each) => each !== disk)!;
    if (intended(value) === value || source.at(block) !== value) return;
    if (!this.#of(source).isPrimary || !this.contradicts(source, block)) return;
    const others = [...source.surface.rot.keys()].filter((each) =>
      chunkOf(each) === chunkOf(block)
    );
    // The seal may describe this rot, and be contradicted only by later damage.
    if (others.length > 1 || source.surface.bad.size > 0) return;
    const what =
      `receives block ${block} of ${volume}, which contradicts its seal, without a report`;
    throw new Violation("damage", `${machine.name} ${what}`);
  }

  #checkReport({ volume, machine }: OpenReplica, block: number): void {
    const harmed = [...this.#held.keys()].flatMap(({ surface }) => [...surface.harmedAt.keys()]);
    if (harmed.map(chunkOf).includes(chunkOf(block))) return;
    const what = `reports a mismatch at block ${block} of ${volume}, which no fault has damaged`;
    throw new Violation("seal", `${machine.name} ${what}`);
  }
}
