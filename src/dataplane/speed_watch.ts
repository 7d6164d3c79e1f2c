/** Compares a volume's disk with the peer's, and reports slow disks and network paths. */
import { ioCounters } from "../disk/block_device.ts";
import { degradedPathText, slowDiskText, type SlowParts } from "../protocol/slow_parts.ts";
import type { VolumeReport } from "../volume/types.ts";
import type { WorkerInit } from "./control/messages.ts";
import type { IoStats } from "./memory/io_stats.ts";
import type { ReplicationEvents } from "./peers/link_events.ts";
import type { Replication } from "./peers/replication.ts";
import { DiskJudge } from "./speed/disk_judge.ts";

/** The interval at which the replicas exchange the times of their disks. */
const INTERVAL_MS = 5000;

type Plane = Pick<ReplicationEvents, "note"> & { readonly stats: IoStats };

export class SpeedWatch {
  readonly disk = new DiskJudge();
  readonly #plane: Plane;
  readonly #links: Replication;
  readonly #init: WorkerInit;
  readonly #countDeviceRequests: () => number;
  #deviceRequests: number;
  #reviewedAt = 0;
  #hasDisk = true;
  #isPrimary = false;
  #parts: SlowParts = {};

  constructor(plane: Plane, links: Replication, init: WorkerInit) {
    this.#plane = plane;
    this.#links = links;
    this.#init = init;
    this.#countDeviceRequests = ioCounters(init.disk);
    this.#deviceRequests = this.#countDeviceRequests();
  }

  /** Follows a report of the volume, and returns it with the problems of the disk and the paths. */
  annotate(report: VolumeReport): VolumeReport {
    // A Secondary could not notice the recovery of a path.
    if (this.#isPrimary && report.role !== "Primary") this.#links.forgetQuality();
    this.#isPrimary = report.role === "Primary";
    this.#hasDisk = report.disk !== "Diskless";
    return { ...this.#links.withLinkStates(report), slow: this.#parts };
  }

  /** Returns true if the volume must be reported again. Called periodically. */
  tick(): boolean {
    const [peer] = this.#links.names.peers;
    if (peer === undefined) return false;
    this.#reviewDisk(this.#plane.stats.running);
    const [before, { finding }, { degradedPaths }] = [this.#parts, this.disk, this.#links];
    this.#parts = {
      ...(finding && this.#hasDisk && { slowDisk: { disk: this.#init.disk, peer, ...finding } }),
      ...(degradedPaths.length > 0 && { degradedPaths }),
    };
    if (JSON.stringify(before) === JSON.stringify(this.#parts)) return false;
    if (this.#hasDisk) this.#logDisk(before, peer);
    if (this.#isPrimary) this.#logPaths(before, peer);
    return true;
  }

  #reviewDisk(now: number): void {
    if (now - this.#reviewedAt < INTERVAL_MS) return;
    this.#reviewedAt = now;
    const work = this.#plane.stats.diskMeter.take();
    const { write, flush } = work;
    const before = this.#deviceRequests;
    if (write.requests + flush.requests > 0) {
      this.#links.sendControl(0, { type: "DISK_TIMES", write, flush });
      this.#deviceRequests = this.#countDeviceRequests();
    }
    this.disk.review(now, work, this.#deviceRequests - before);
  }

  #logDisk({ slowDisk: before }: SlowParts, peer: string): void {
    const [{ slowDisk }, { node, disk }] = [this.#parts, this.#init];
    if (slowDisk && !before) {
      const text = `the disk on ${node} is slow: ${slowDiskText(node, slowDisk)}`;
      this.#plane.note("warning", "disk-slow", text, peer);
    } else if (before && !slowDisk) {
      const text = `${disk} on ${node} no longer counts as slow`;
      this.#plane.note("info", "disk-slow-cleared", text, peer);
    }
  }

  #logPaths({ degradedPaths: before = [] }: SlowParts, peer: string): void {
    const { degradedPaths = [] } = this.#parts;
    for (const path of degradedPaths) {
      if (before.some(({ address }) => address === path.address)) continue;
      this.#plane.note("warning", "path-degraded", degradedPathText(path), peer);
    }
    for (const { address, fault } of before) {
      if (degradedPaths.some((path) => path.address === address)) continue;
      const text = `the path to ${peer} at ${address} no longer counts as ${fault}`;
      this.#plane.note("info", "path-cleared", text, peer);
    }
  }
}
