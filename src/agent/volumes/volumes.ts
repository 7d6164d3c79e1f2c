/**
 * The volumes of this node, as the groups, the commands and the status use them. `replicas.ts`
 * supervises their data planes.
 *
 * @module
 */
import { aboutVolume } from "../../base/phrases.ts";
import type { WorkerReady } from "../../dataplane/control/messages.ts";
import type { IoSnapshot } from "../../dataplane/memory/io_stats.ts";
import { Snapshots } from "../snapshots/snapshots.ts";
import type { GroupRecord, VolumeRecord } from "../../protocol/messages.ts";
import type { Config } from "../../config/types.ts";
import { formatIp, ipBytes } from "../../base/ip.ts";
import type { Health } from "../../resource/kind.ts";
import type { ReplicaCommand, VolumeReport } from "../../volume/types.ts";
import { grantAccess } from "./export_access.ts";
import { servesAt } from "./export_sockets.ts";
import type { KernelDevice } from "./kernel_device.ts";
import type { ManagedVolume } from "./managed.ts";
import type { Operation } from "./volume_operations.ts";
import type { VolumeEvents, VolumesInit } from "./volume_ports.ts";
import { Attachments } from "./attachments.ts";
import { Replicas } from "./replicas.ts";

/** All volumes with a replica on this node. */
export class Volumes {
  readonly snapshots: Snapshots;
  readonly attachments: Attachments;
  readonly replicas: Replicas;
  readonly #node: string;
  readonly #managed: ReadonlyMap<string, ManagedVolume>;

  /** Starts a data plane for each volume that has a replica on this node. */
  constructor(init: VolumesInit, events: VolumeEvents) {
    this.#node = init.node;
    this.snapshots = new Snapshots(init, this, (note) => events.note(note));
    this.replicas = new Replicas(init, {
      report: (volume, report) => events.report(volume, report),
      note: (note) => events.note(note),
      orphaned: (clients) => events.orphaned(clients),
      ready: (volume) => this.attachments.of(volume)?.follow(),
      ask: (volume, ask) => {
        if (ask.type === "snapshotWanted") void this.snapshots.wanted(volume, ask);
        else events.ask(volume, ask);
      },
    });
    this.#managed = this.replicas.managed;
    this.attachments = new Attachments(init, events, this.#managed);
  }

  /** Applies a new configuration. */
  follow(config: Config): void {
    this.replicas.follow(config);
    this.attachments.follow(config);
    this.snapshots.follow(config);
  }

  /** Applies a file that has the hash of the running configuration. */
  followUnhashed(config: Config): void {
    this.replicas.followUnhashed(config);
    this.attachments.followUnhashed(config);
  }

  /** Passes the cluster's changed keys to all Workers. */
  rekey(): void {
    this.attachments.rekey();
    this.replicas.rekey();
  }

  /** Returns the latest report of a volume, or null if it has not reported yet. */
  report(volume: string): VolumeReport | null {
    return this.#managed.get(volume)?.report ?? null;
  }

  /** Returns the reason why a volume's Worker is not running, or null if no failure is recorded. */
  failure(volume: string): string | null {
    return this.#managed.get(volume)?.failure ?? null;
  }

  /**
   * The I/O counters and latencies of a volume since its Worker started, or null if it has no
   * Worker.
   */
  stats(volume: string): IoSnapshot | null {
    return this.attachments.of(volume)?.stats ?? this.#managed.get(volume)?.worker?.stats() ?? null;
  }

  /**
   * The I/O engine that a volume uses and why it was chosen, or null if the volume has no Worker.
   */
  engine(volume: string): WorkerReady | null {
    return this.#managed.get(volume)?.worker?.ready ?? null;
  }

  /**
   * Sends an order to a volume's Worker. Without a Worker, the order is dropped, except that a
   * record is kept for later.
   */
  order(volume: string, order: ReplicaCommand): void {
    this.replicas.order(volume, order);
  }

  /**
   * Carries out an administrator's operation. Resolves to null when it has finished or begun, or to
   * an error.
   */
  operate(volume: string, what: Operation): Promise<string | null> {
    const managed = this.#managed.get(volume);
    if (!managed?.worker) {
      return Promise.resolve(aboutVolume(volume, this.#whyClosed(managed)));
    }
    return this.replicas.operations.ask(volume, what, (order) => this.order(volume, order));
  }

  /** Sets when the lease of the volume's group expires, in monotonic milliseconds. */
  lease(volume: string, epoch: number, until: number): void {
    this.#managed.get(volume)?.worker?.lease(epoch, until);
  }

  /**
   * Disconnects the kernel devices that a previous agent process left, which unblocks their users.
   */
  async sweepDevices(spared: readonly string[] = []): Promise<void> {
    for (const [name, { device }] of this.#managed) {
      if (!spared.includes(name)) await device?.sweep();
    }
    await this.attachments.sweepDevices(spared);
  }

  /** The kernel's device of a volume; null if the configuration gives it none. */
  device(volume: string): KernelDevice | null {
    return (this.#managed.get(volume) ?? this.attachments.of(volume))?.device ?? null;
  }

  /**
   * Makes the local replica Primary. Resolves once its superblock records the epoch and its kernel
   * device, if any, is attached.
   */
  async promote(
    volume: string,
    group: GroupRecord,
    lineage: string | null,
    record: VolumeRecord,
  ): Promise<void> {
    await this.#promote(volume, group, lineage, record);
    const { config, device, isDirect } = this.#managed.get(volume)!;
    if (!isDirect) return;
    if (config.device !== undefined) await device?.attach();
    await grantAccess(config.export);
  }

  #promote(
    volume: string,
    { epoch, version, bare }: GroupRecord,
    lineage: string | null,
    record: VolumeRecord,
  ): Promise<void> {
    const managed = this.#managed.get(volume);
    const worker = managed?.worker;
    if (!managed || !worker) {
      return Promise.reject(new Error(aboutVolume(volume, this.#whyClosed(managed))));
    }
    if (bare && this.attachments.of(volume)?.isInUse) {
      return Promise.reject(new Error(`volume ${volume} is still attached on ${this.#node}`));
    }
    managed.isDirect = !managed.config.shared || bare === true;
    return new Promise((resolve, reject) => {
      managed.promotion = { resolve, reject };
      worker.sendCommand({
        type: "promote",
        epoch,
        version,
        lineage,
        record,
        shared: !managed.isDirect,
      });
    });
  }

  /** See `VolumeControl.prepareLink`. */
  prepareLink(volume: string): void {
    this.#managed.get(volume)?.worker?.prepareLink();
  }

  /** Flushes all in-sync replicas of a volume that is being served. */
  async flush(volume: string): Promise<void> {
    if (this.health(volume).state === "running") await this.#managed.get(volume)?.worker?.flush();
  }

  /**
   * Makes the local replica Secondary. `clean` means that its requests were drained and every
   * in-sync replica was flushed. Rejects if the kernel device is open, unless `forced` is set.
   */
  async demote(volume: string, forced: boolean): Promise<{ clean: boolean }> {
    const managed = this.#managed.get(volume);
    if (managed?.device && managed.isDirect) await managed.device.detach(forced);
    if (managed?.config.shared) managed.isDirect = false;
    const worker = managed?.worker;
    if (!managed || !worker) return { clean: false };
    return await new Promise((resolve, reject) => {
      managed.demotion = { resolve, reject };
      worker.sendCommand({ type: "demote", forced });
    });
  }

  /**
   * Disconnects the export clients that use an address, before that address is removed from this
   * node. Resolves to a function that must be called after the removal.
   */
  async vacate(address: string): Promise<() => void> {
    const host = formatIp(ipBytes(address));
    const workers = [...this.#managed.values()].flatMap(({ config, worker }) =>
      worker !== null && servesAt(config.export, host) ? [worker] : []
    );
    this.replicas.sockets.vacate(host);
    await Promise.all(workers.map((worker) => worker.vacate(host)));
    return () => {
      for (const worker of workers) worker.occupy();
      this.replicas.sockets.occupy(host);
    };
  }

  /**
   * The health of the local replica as a resource. It is running while it is Primary and can access
   * the data.
   */
  health(volume: string): Health {
    const managed = this.#managed.get(volume);
    if (!managed?.worker) return { state: "failed", reason: this.#whyClosed(managed) };
    const { report } = managed;
    if (report?.role !== "Primary") return { state: "stopped", reason: "the replica is Secondary" };
    if (report.disk === "Diskless" && !report.throughPeer) {
      return { state: "failed", reason: `the disk of ${this.#node} has failed` };
    }
    return { state: "running" };
  }

  /**
   * Prepares for a restart in place. Devices queue their requests for the next agent process.
   * Requests in progress are completed and flushed on all replicas.
   */
  async park(): Promise<void> {
    this.replicas.stopOpening();
    this.snapshots.close();
    await this.attachments.end("park");
    await Promise.all([...this.#managed].map(async ([name, managed]) => {
      await managed.device?.park();
      // Leave a sole replica as a crash would. Demoting it would clear the `sole` mark, which it
      // needs to continue without a majority.
      if (managed.report?.sole) return;
      await this.demote(name, false);
      const { worker } = managed;
      managed.worker = null;
      await worker?.close();
    }));
  }

  /**
   * Marks the disks as cleanly closed, and ends every Worker. All groups must have been stopped.
   */
  async close(): Promise<void> {
    this.replicas.stopOpening();
    this.snapshots.close();
    await this.attachments.end("close");
    await this.replicas.close();
  }

  #whyClosed(managed: ManagedVolume | undefined): string {
    return managed?.failure ?? `${this.#node} has no open replica`;
  }
}
