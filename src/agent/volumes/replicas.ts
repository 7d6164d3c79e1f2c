/**
 * Opens, reconfigures and closes the local replicas, and supervises their Workers.
 *
 * If a Worker crashes or cannot open its disk, the volume is reported as Diskless and retried. The
 * agent therefore needs no restart after `bascule volume create` or when a disk returns.
 */
import { unhashedChanges, withUnhashed } from "../../config/changes/volume_changes.ts";
import type { Cause } from "../../base/causes.ts";
import { aboutVolume } from "../../base/phrases.ts";
import { groupWithVolume } from "../../config/constraints/group_transition.ts";
import type { ClusterKeys } from "../../config/secrets/key_file.ts";
import type { Config, VolumeConfig } from "../../config/types.ts";
import { VolumeWorker } from "../../dataplane/control/handle.ts";
import { type SharedThreads, threadsFor } from "../../dataplane/control/shared_threads.ts";
import { boottimeMs } from "../../os/clock.ts";
import { closeQuietly } from "../../os/libc.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import { EventRateLimiter } from "../../status/event_rate_limit.ts";
import type { ReplicaCommand, VolumeMessage, VolumeReport } from "../../volume/types.ts";
import { TlsRelay } from "../tls/tls_relay.ts";
import { diskless } from "./diskless_report.ts";
import { changesAccess, renewAccess } from "./export_access.ts";
import { ExportSockets } from "./export_sockets.ts";
import {
  createDevice,
  createManagedVolume,
  type ManagedVolume,
  REATTACH_FIRST,
} from "./managed.ts";
import { movedPeer } from "./moved_peer.ts";
import { ResyncShare } from "./resync_share.ts";
import { VolumeOperations } from "./volume_operations.ts";
import type { VolumeEvents, VolumesInit } from "./volume_ports.ts";

/** How often a volume that could not be opened is tried again, in milliseconds. */
const REOPEN_INTERVAL = 2000;
/** The maximum delay before a failed disk is reopened, in milliseconds. */
const REATTACH_LAST = 300_000;

/** The callbacks from the replicas. */
export interface ReplicaEvents extends Omit<VolumeEvents, "attachment"> {
  /** The Worker of a volume has opened its disk and its port. */
  ready(volume: string): void;
}

/** The replicas of one node. */
export class Replicas {
  readonly managed = new Map<string, ManagedVolume>();
  readonly operations = new VolumeOperations();
  readonly sockets: ExportSockets;
  #init: VolumesInit;
  readonly #events: ReplicaEvents;
  readonly #share = new ResyncShare(null, (volume, order) => this.order(volume, order));
  readonly #tls: TlsRelay;
  readonly #threads: SharedThreads | undefined;
  readonly #rateLimit = new EventRateLimiter();
  /** The removed replicas that are being closed. A new one may need the same disk or port. */
  readonly #removals = new Set<Promise<unknown>>();
  #closing = false;

  /** Starts a data plane for each volume that has a replica on this node. */
  constructor(init: VolumesInit, events: ReplicaEvents) {
    this.#init = init;
    this.#events = events;
    const note = (level: LogEvent["level"], rule: LogEvent["rule"], text: string): LogEvent => (
      { level, rule, node: init.node, text, known: {} }
    );
    this.sockets = new ExportSockets([], (...said) => this.#logRateLimited(note(...said)));
    // The relay rate-limits its events in its own Worker, because each one would wake the main
    // thread.
    this.#tls = new TlsRelay((...said) => events.note(note(...said)));
    this.#threads = threadsFor(this.#ownIn(init.config));
    this.follow(init.config);
  }

  /** Applies a configuration. The volumes that it removes must have been demoted. */
  follow(config: Config): void {
    const [{ config: before, node }, own] = [this.#init, this.#ownIn(config)];
    this.#init = { ...this.#init, config };
    this.sockets.follow(own);
    if (own.some((volume) => volume.export.tcp?.tls)) void this.#tls.start();
    this.followPeers(config, true);
    for (const volume of own) {
      const managed = this.managed.get(volume.name);
      if (managed !== undefined) this.#tune(managed, volume, groupWithVolume(before, volume.name));
    }
    this.openAhead(config);
    const most = config.nodes.find(({ name }) => name === node)?.resyncMax ?? null;
    this.#share.follow(most, this.managed.keys());
  }

  /** Applies `verify = "never"` and `encrypt = false` of a file that is otherwise the running one. */
  followUnhashed({ file, volumes }: Config): void {
    const { config, node } = this.#init;
    for (const volume of volumes) {
      const managed = this.managed.get(volume.name);
      if (managed === undefined) continue;
      const changes = unhashedChanges(managed.config, volume);
      if (changes.length === 0) continue;
      this.#tune(
        managed,
        withUnhashed(managed.config, volume),
        groupWithVolume(config, volume.name),
      );
      for (const change of changes) {
        this.#note(managed, "info", "config", `${change} on ${node}, because ${file} has changed`);
      }
    }
  }

  /** Closes the replicas that the running configuration lacks, and opens the new ones of `next`. */
  openAhead(next: Config | null): void {
    if (this.#closing) return;
    const running = this.#ownIn(this.#init.config);
    for (const [name, managed] of this.managed) {
      if (running.every((volume) => volume.name !== name)) this.#remove(managed);
    }
    for (const volume of next === null ? [] : this.#ownIn(next)) {
      if (this.managed.has(volume.name)) continue;
      const device = createDevice(this.#init, volume, (it) => this.#logRateLimited(it));
      const managed = createManagedVolume(volume, device);
      this.managed.set(volume.name, managed);
      if (this.#removals.size === 0) this.#open(managed);
      else void Promise.all(this.#removals).then(() => this.#open(managed));
    }
  }

  /**
   * Points each volume at the peer addresses of a pushed configuration. `runs` tells whether that
   * configuration is already in effect on this node.
   */
  followPeers(config: Config, runs: boolean): void {
    const { node } = this.#init;
    for (const managed of this.managed.values()) {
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
    for (const managed of this.managed.values()) managed.worker?.useKeys(this.#keysOf(managed));
  }

  /** See `Volumes.order`. */
  order(volume: string, order: ReplicaCommand): void {
    const managed = this.managed.get(volume);
    if (!managed) return;
    if (order.type === "record") managed.record = order;
    managed.worker?.sendCommand(order);
  }

  /** From now on, no Worker is started. */
  stopOpening(): void {
    this.#closing = true;
  }

  /** Marks the disks as cleanly closed, and ends every Worker. */
  async close(): Promise<void> {
    const reason = "the agent stopped before the command finished";
    await Promise.all([
      ...this.#removals,
      ...this.managed.values().map((it) => this.#end(it, reason)),
    ]);
    this.#threads?.close();
    this.sockets.close();
    await this.#tls.close();
  }

  #ownIn({ volumes }: Config): VolumeConfig[] {
    return volumes.filter(({ replicas }) => replicas.some(({ node }) => node === this.#init.node));
  }

  #tune(managed: ManagedVolume, next: VolumeConfig, formerGroup: string | undefined): void {
    const [{ config, node }, { name, size }] = [this.#init, next];
    const { config: before, device, worker, served } = managed;
    // The peer keeps the addresses that `followPeers` has given it.
    const replicas = next.replicas.map((each) =>
      each.node === node ? each : before.replicas.find((old) => old.node === each.node) ?? each
    );
    const volume = managed.config = { ...next, replicas };
    managed.device = createDevice(this.#init, volume, (it) => this.#logRateLimited(it), device);
    worker?.tune({ config, volume, node, shared: this.sockets.shared(name) });
    if (before.device === undefined && volume.device !== undefined && worker && served) {
      managed.device!.serving(worker, served);
      managed.device!.attach().catch(({ message }) =>
        this.#note(managed, "error", "device", message)
      );
    }
    if (served && changesAccess(before.export, volume.export)) this.#renewAccess(managed);
    if (size !== before.size) this.order(name, { type: "resize", size });
    if (formerGroup === undefined || formerGroup === groupWithVolume(config, name)) return;
    managed.record = null;
    this.order(name, { type: "leaveGroup" });
  }

  #renewAccess(managed: ManagedVolume): void {
    renewAccess(managed.config.export)
      .catch(({ message }) => this.#note(managed, "error", "export-listen", message));
  }

  #remove(managed: ManagedVolume): void {
    managed.isRemoved = true;
    this.managed.delete(managed.config.name);
    this.#share.reported(managed.config.name, null);
    const removal = this.#end(managed, "the volume was removed from the configuration")
      .finally(() => this.#removals.delete(removal));
    this.#removals.add(removal);
  }

  async #end(managed: ManagedVolume, reason: string): Promise<void> {
    if (managed.timer !== null) clearTimeout(managed.timer);
    await managed.device?.close();
    await managed.worker?.close();
    this.operations.lost(managed.config.name, reason);
  }

  #keysOf({ config: { replicas } }: ManagedVolume): ClusterKeys {
    const { node, keys } = this.#init;
    return keys(replicas.find((replica) => replica.node !== node)?.node ?? node);
  }

  #open(managed: ManagedVolume): void {
    managed.timer = null;
    if (this.#closing || managed.isRemoved) return;
    const { config, node, bootId } = this.#init;
    const { name } = managed.config;
    const shared = this.sockets.shared(name);
    const worker = VolumeWorker.start({
      config,
      volume: managed.config,
      node,
      keys: this.#keysOf(managed),
      bootId,
      shared,
      threads: this.#threads,
      localReads: managed.localReads,
    });
    managed.worker = worker;
    managed.served = null;
    worker.onServing = (entry) => {
      this.sockets.serving(name, worker, entry);
      managed.device?.serving(worker, entry);
      // The socket may have been created again while the volume was being served.
      if (managed.served && entry && managed.config.export.access) this.#renewAccess(managed);
      managed.served = entry;
    };
    worker.onReady = () => this.#events.ready(name);
    worker.onPass = (client) => this.sockets.pass(client);
    worker.onTls = (fd, plain) => {
      const tls = managed.config.export.tcp?.tls;
      if (tls) this.#tls.begin(fd, plain, tls);
      else [fd, plain].forEach(closeQuietly);
    };
    worker.onReport = (report) => {
      // Ignore the reports of a Worker that is being replaced, because they would delay the start
      // of its successor.
      if (managed.worker !== worker || managed.isRemoved) return;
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
    worker.onOrphaned = (clients) => this.#events.orphaned(clients);
    worker.onNote = (note) => this.#logRateLimited(note);
    worker.onFatal = (reason, cause) => this.#failed(managed, reason, cause);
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
      this.operations.lost(managed.config.name, "the disk is being reopened. Try again");
      await worker.close();
      // If the Worker did not close, its failure handler has already scheduled the reopening.
      if (!this.#closing && managed.timer === null) this.#open(managed);
    }, delay);
  }

  #asked(managed: ManagedVolume, ask: VolumeMessage): void {
    if (ask.type === "operated") return this.operations.answered(ask);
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

  #failed(managed: ManagedVolume, reason: string, cause: Cause): void {
    if (managed.worker !== null && managed.isDirect) {
      this.sockets.serving(managed.config.name, managed.worker, null);
      managed.device?.serving(managed.worker, null);
    }
    managed.worker = null;
    this.operations.lost(managed.config.name, reason);
    this.#share.reported(managed.config.name, null);
    if (this.#closing || managed.isRemoved) return;
    const error = new Error(aboutVolume(managed.config.name, reason));
    managed.promotion?.reject(error);
    managed.promotion = null;
    managed.demotion?.resolve({ clean: false });
    managed.demotion = null;
    if (managed.failure !== reason) {
      managed.failure = reason;
      this.#note(managed, "error", "volume-failed", reason);
      managed.report = { ...diskless(), failureCause: cause };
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
