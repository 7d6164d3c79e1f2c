/** The disk I/O of a replica. With a `meta_disk`, every change passes through a sample gate. */
import type { ReplicaDisk } from "../disk/replica_disk.ts";
import { type DiskFiles, DiskIo, type Done } from "./disk_io.ts";
import type { IoStats } from "./memory/io_stats.ts";
import { type DiskWriter, SampleGate } from "./sample_gate.ts";
import type { PlaneParts } from "./snapshots/store_io.ts";
import type { VolumeReport } from "../volume/types.ts";

/** Whether the holes of the local disk are those of the volume. */
export function holdsAllData(report: VolumeReport | null): boolean {
  const { disk, integrity } = report ?? {};
  return (disk === "UpToDate" || disk === "Consistent") && !integrity?.lost.length;
}

/** A {@linkcode DiskIo} that maintains the replica's binding, if it has one. */
export class ReplicaIo extends DiskIo {
  readonly #gate: SampleGate | undefined;
  readonly #writer: DiskWriter;
  #isAbandoned = false;

  constructor(
    plane: PlaneParts & { stats: IoStats },
    replica: ReplicaDisk,
    files: DiskFiles,
    done: Done,
  ) {
    const { binding, disk: { volatileCache } } = replica;
    const { engine, operations, pool, stats } = plane;
    const gated = (tag: number, errno: number) => this.#gate!.done(tag, errno);
    super(engine, operations, pool, files, stats, binding ? gated : done);
    const disk = {
      write: super.write.bind(this),
      discard: super.discard.bind(this),
      zero: super.zero.bind(this),
      flush: super.flush.bind(this),
      writeMeta: super.writeMeta.bind(this),
    };
    const host = { disk, pool, volatileCache, volume: { done } };
    this.#gate = binding && new SampleGate(binding, host);
    this.#writer = this.#gate ?? disk;
  }

  override write(
    tag: number,
    offset: number,
    length: number,
    buffer: number,
    at: number,
    durable: boolean,
  ): void {
    if (this.#gate === undefined) super.write(tag, offset, length, buffer, at, durable);
    else this.#gate.write(tag, offset, length, buffer, at, durable);
  }

  override discard(tag: number, offset: number, length: number): void {
    this.#writer.discard(tag, offset, length);
  }

  override zero(tag: number, offset: number, length: number, keepAllocated: boolean): void {
    this.#writer.zero(tag, offset, length, keepAllocated);
  }

  override flush(tag: number): void {
    this.#writer.flush(tag);
  }

  override writeMeta(tag: number, offset: number, bytes: Uint8Array): void {
    this.#writer.writeMeta(tag, offset, bytes);
  }

  override abandon(): void {
    super.abandon();
    this.#gate?.abandon();
    this.#isAbandoned = true;
  }

  /** See {@linkcode SampleGate.tick}. */
  tick(): void {
    if (!this.#isAbandoned) this.#gate?.tick();
  }
}
