/**
 * The volumes of this node. Each has a data plane in a Worker, which this module supervises.
 *
 * If a Worker crashes or cannot open its disk, the volume is reported as Diskless and retried. The
 * agent therefore needs no restart after `bascule volume create` or when a disk returns.
 *
 * @module
 */
import { aboutVolume } from "../../base/phrases.ts";
import { VolumeWorker } from "../../dataplane/control/handle.ts";
import type { WorkerReady } from "../../dataplane/control/messages.ts";
import { type SharedThreads, threadsFor } from "../../dataplane/control/shared_threads.ts";
import type { IoSnapshot } from "../../dataplane/memory/io_stats.ts";
import { Snapshots } from "../snapshots/snapshots.ts";
import { TlsRelay } from "../tls/tls_relay.ts";
import type { GroupRecord, LogEvent, VolumeRecord } from "../../protocol/messages.ts";
import type { ClusterKeys } from "../../config/secrets/key_file.ts";
import type { Config } from "../../config/types.ts";
import { formatIp, ipBytes } from "../../base/ip.ts";
import { boottimeMs } from "../../os/clock.ts";
import type { Health } from "../../resource/kind.ts";
import { EventRateLimiter } from "../../status/event_rate_limit.ts";
import type { ReplicaCommand, VolumeMessage, VolumeReport } from "../../volume/types.ts";
import { diskless } from "./diskless_report.ts";
import { grantAccess } from "./export_access.ts";
import { ExportSockets, servesAt } from "./export_sockets.ts";
import type { KernelDevice } from "./kernel_device.ts";
import {
  createDevice,
  createManagedVolume,
  type ManagedVolume,
  REATTACH_FIRST,
} from "./managed.ts";
import { movedPeer } from "./moved_peer.ts";
import { ResyncShare } from "./resync_share.ts";
import { type Operation, VolumeOperations } from "./volume_operations.ts";
import type { VolumeEvents, VolumesInit } from "./volume_ports.ts";
import { Attachments } from "./attachments.ts";

/** How often a volume that could not be opened is tried again, in milliseconds. */
const REOPEN_INTERVAL = 2000;
/** The maximum delay before a failed disk is reopened, in milliseconds. */
const REATTACH_LAST = 300_000;

/** All volumes with a replica on this node. */
export class Volumes {
  readonly snapshots: Snapshots;
  readonly attachments: Attachments;
  readonly #init: VolumesInit;
  readonly #events: VolumeEvents;
  readonly #managed = new Map<string, ManagedVolume>();
  readonly #operations = new VolumeOperations();
  readonly #share: ResyncShare;
  readonly #sockets: ExportSockets;
  readonly #tls: TlsRelay;
  readonly #threads: SharedThreads | undefined;
  readonly #rateLimit = new EventRateLimiter();
  #closing = false;

  /** Starts a data plane for each volume that has a replica on this node. */
  constructor(init: VolumesInit, events: VolumeEvents) {
    this.#init = init;
    this.#events = events;
    this.snapshots = new Snapshots(init, this, (note) => events.note(note));
    const own = init.config.volumes.filter(({ replicas }) =>
      replicas.some((replica) => replica.node === init.node)
    );
    const note = (level: LogEvent["level"], rule: LogEvent["rule"], text: string): LogEvent => (
      { level, rule, node: init.node, text, known: {} }
    );
    this.#sockets = new ExportSockets(own, (...said) => this.#logRateLimited(note(...said)));
    // The relay rate-limits its events in its own Worker, because each one would wake the main
    // thread.
    this.#tls = new TlsRelay((...said) => events.note(note(...said)));
    if (own.some((volume) => volume.export.tcp?.tls)) void this.#tls.start();
    const node = init.config.nodes.find(({ name }) => name === init.node);
    this.#share = new ResyncShare(node?.resyncMax ?? null, (volume, order) => {
      this.order(volume, order);
    });
    this.#threads = threadsFor(own);
    for (const config of own) {
      const managed = createManagedVolume(
        config,
        createDevice(init, config, (it) => this.#logRateLimited(it)),
      );
      this.#managed.set(config.name, managed);
      this.#open(managed);
    }
    this.attachments = new Attachments(init, events, this.#managed);
  }

  /**
   * Applies a new configuration: volumes grow to their new sizes and connect to their new peers.
   */
  follow(config: Config): void {
    this.followPeers(config, true);
    this.attachments.follow(config);
    for (const { name, size } of config.volumes) {
      const managed = this.#managed.get(name);
      if (managed === undefined || managed.config.size === size) continue;
      managed.config = { ...managed.config, size };
      this.order(name, { type: "resize", size });
    }
  }

  /**
   * Points each volume at the peer addresses of a pushed configuration. `runs` tells whether that
   * configuration is already in effect on this node.
   */
  followPeers(config: Config, runs: boolean): void {
    const { node } = this.#init;
    for (const managed of this.#managed.values()) {
      const peer = movedPeer(managed.config, config, node, runs);
      if (peer === null) continue;
      const replicas = managed.config.replicas.map((each) => each.node === node ? each : peer);
      managed.config = { ...managed.config, replicas };
      managed.worker?.usePeer(peer);
      managed.worker?.useKeys(this.#keysOf(managed));
    }
  }

  /** Passes the cluster's changed keys to all Workers. */
  rekey(): void {
    this.attachments.rekey();
    for (const managed of this.#managed.values()) managed.worker?.useKeys(this.#keysOf(managed));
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
    const managed = this.#managed.get(volume);
    if (!managed) return;
    if (order.type === "record") managed.record = order;
    managed.worker?.sendCommand(order);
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
    return this.#operations.ask(volume, what, (order) => this.order(volume, order));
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
    await device?.attach();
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
      return Promise.reject(new Error(`volume ${volume} is still attached on ${this.#init.node}`));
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
    this.#sockets.vacate(host);
    await Promise.all(workers.map((worker) => worker.vacate(host)));
    return () => {
      for (const worker of workers) worker.occupy();
      this.#sockets.occupy(host);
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
      return { state: "failed", reason: `the disk of ${this.#init.node} has failed` };
    }
    return { state: "running" };
  }

  /**
   * Prepares for a restart in place. Devices queue their requests for the next agent process.
   * Requests in progress are completed and flushed on all replicas.
   */
  async park(): Promise<void> {
    this.#closing = true;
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
    this.#closing = true;
    this.snapshots.close();
    await this.attachments.end("close");
    await Promise.all([...this.#managed.values()].map(async (managed) => {
      if (managed.timer !== null) clearTimeout(managed.timer);
      await managed.device?.close();
      await managed.worker?.close();
      this.#operations.lost(managed.config.name, "the agent stopped before the command finished");
    }));
    this.#threads?.close();
    this.#sockets.close();
    await this.#tls.close();
  }

  #whyClosed(managed: ManagedVolume | undefined): string {
    return managed?.failure ?? `${this.#init.node} has no open replica`;
  }

  #keysOf({ config: { replicas } }: ManagedVolume): ClusterKeys {
    const { node, keys } = this.#init;
    return keys(replicas.find((replica) => replica.node !== node)?.node ?? node);
  }

  #open(managed: ManagedVolume): void {
    managed.timer = null;
    const { config, node, bootId } = this.#init;
    const { name, export: { tcp } } = managed.config;
    const shared = this.#sockets.shared(name);
    const worker = VolumeWorker.start({
      config,
      volume: managed.config,
      node,
      keys: this.#keysOf(managed),
      bootId,
      shared,
      threads: this.#threads,
    });
    managed.worker = worker;
    worker.onServing = (entry) => {
      this.#sockets.serving(name, worker, entry);
      managed.device?.serving(worker, entry);
    };
    worker.onReady = () => this.attachments.of(name)?.follow();
    worker.onPass = (client) => this.#sockets.pass(client);
    if (tcp?.tls) {
      const { tls } = tcp;
      worker.onTls = (fd, plain) => this.#tls.begin(fd, plain, tls);
    }
    worker.onReport = (report) => {
      // Ignore the reports of a Worker that is being replaced, because they would delay the start
      // of its successor.
      if (managed.worker !== worker) return;
      this.#share.reported(managed.config.name, report);
      managed.report = report;
      if (managed.failure !== null) {
        managed.failure = null;
        this.#note(managed, "info", "volume-open", `the disk of ${node} is available again`);
      }
      this.#events.report(managed.config.name, report);
      this.#reattach(managed, worker, report);
    };
    worker.onAsk = (ask) => this.#asked(managed, ask);
    worker.onNote = (note) => this.#logRateLimited(note);
    worker.onFatal = (reason) => this.#failed(managed, reason);
    if (managed.record) worker.sendCommand(managed.record);
  }

  /**
   * Reopens and resyncs the failed disk of a Secondary, since the cause may be temporary, such as a
   * lack of space or a loose cable. The delay doubles with each failure.
   */
  #reattach(managed: ManagedVolume, worker: VolumeWorker, report: VolumeReport): void {
    if (report.disk === "UpToDate") managed.reattachAfter = REATTACH_FIRST;
    const failed = report.disk === "Diskless" && report.role === "Secondary";
    if (!failed || managed.timer !== null || this.#closing) return;
    const delay = managed.reattachAfter;
    managed.reattachAfter = Math.min(2 * delay, REATTACH_LAST);
    this.#note(managed, "info", "reattach", `retrying the failed disk in ${delay / 1000} s`);
    managed.timer = setTimeout(async () => {
      managed.timer = null;
      const again = managed.report?.disk === "Diskless" && managed.report.role === "Secondary";
      if (this.#closing || managed.worker !== worker || !again) return;
      managed.worker = null;
      this.#operations.lost(managed.config.name, "the disk is being reopened. Try again");
      await worker.close();
      // If the Worker did not close, its failure handler has already scheduled the reopening.
      if (!this.#closing && managed.timer === null) this.#open(managed);
    }, delay);
  }

  #asked(managed: ManagedVolume, ask: VolumeMessage): void {
    if (ask.type === "operated") return this.#operations.answered(ask);
    if (ask.type === "snapshotWanted") return void this.snapshots.wanted(managed.config.name, ask);
    if (ask.type === "promoted") {
      managed.promotion?.resolve();
      managed.promotion = null;
    } else if (ask.type === "promoteFailed") {
      managed.promotion?.reject(new Error(aboutVolume(managed.config.name, ask.reason)));
      managed.promotion = null;
    } else if (ask.type === "demoted") {
      managed.demotion?.resolve({ clean: ask.clean });
      managed.demotion = null;
    }
    this.#events.ask(managed.config.name, ask);
  }

  #failed(managed: ManagedVolume, reason: string): void {
    if (managed.worker !== null && managed.isDirect) {
      this.#sockets.serving(managed.config.name, managed.worker, null);
      managed.device?.serving(managed.worker, null);
    }
    managed.worker = null;
    this.#operations.lost(managed.config.name, reason);
    this.#share.reported(managed.config.name, null);
    if (this.#closing) return;
    const error = new Error(aboutVolume(managed.config.name, reason));
    managed.promotion?.reject(error);
    managed.promotion = null;
    managed.demotion?.resolve({ clean: false });
    managed.demotion = null;
    if (managed.failure !== reason) {
      managed.failure = reason;
      this.#note(managed, "error", "volume-failed", reason);
      managed.report = diskless();
      this.#events.report(managed.config.name, managed.report);
    }
    managed.timer = setTimeout(() => this.#open(managed), REOPEN_INTERVAL);
  }

  #logRateLimited(note: LogEvent): void {
    this.#events.note(this.#rateLimit.limit(note, boottimeMs()));
  }

  #note(
    managed: ManagedVolume,
    level: LogEvent["level"],
    rule: LogEvent["rule"],
    text: string,
  ): void {
    const [{ node }, volume] = [this.#init, managed.config.name];
    this.#events.note({ level, rule, node, text: aboutVolume(volume, text), known: { volume } });
  }
}
