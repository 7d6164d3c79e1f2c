/**
 * The data plane, which serves the requests to volumes independently of the agent's main thread.
 *
 * Each volume has a data plane in a Worker, which it may share with other volumes. Its NBD
 * connections, its disk and its replication links all use one {@linkcode Engine}. The parts are:
 *
 * - `worker.ts`, the entry point; `shared_loop.ts`, the event loop of several volumes;
 * - `data_plane.ts`, which dispatches the events of one volume; and `disk_io.ts`, its disk I/O;
 * - `clients/`: the export's socket and its clients;
 * - `peers/`: replication over TCP;
 * - `attachments/`: both ends of the attachments to a shared volume;
 * - `control/`: the messages between the main thread and the Worker;
 * - `memory/`: buffers, completions and counters, without allocation per request.
 *
 * This file is the main thread's side: {@linkcode VolumeWorker}.
 *
 * @module
 */
import type { Cause } from "../../base/causes.ts";
import { pause } from "../../os/process/timers.ts";
import { type IoSnapshot, IoStats } from "../memory/io_stats.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import type { ClusterKeys } from "../../config/secrets/key_file.ts";
import {
  type Config,
  DEFAULT_CONNECTIONS,
  DEFAULT_DISK_TIMEOUT,
  type ReplicaConfig,
  type ReplicationAddress,
  type VolumeConfig,
} from "../../config/types.ts";
import type { NbdExport } from "../../nbd/mod.ts";
import { boottimeMs } from "../../os/clock.ts";
import type { EngineName } from "../../os/io/engine.ts";
import { closeQuietly } from "../../os/libc.ts";
import { every } from "../../os/process/periodic.ts";
import { StallTimer } from "../../volume/stall_timer.ts";
import type { ReplicaCommand, VolumeMessage, VolumeReport } from "../../volume/types.ts";
import { LeaseCell } from "./lease_cell.ts";
import { LocalReadCell, type LocalReadMemory } from "./local_read_cell.ts";
import type {
  ExportInit,
  PassedClient,
  WorkerCommand,
  WorkerInit,
  WorkerMessage,
  WorkerReady,
  WorkerTuning,
} from "./messages.ts";
import { CommandPipe } from "./command_pipe.ts";
import type { SharedThreads } from "./shared_threads.ts";
import { startOwnThread } from "./thread.ts";
import { attachmentSettings, type AttachmentStatus } from "../../attachment/types.ts";
import { StallWatch } from "../../attachment/stall_watch.ts";
import { BlockedThread } from "./blocked_thread.ts";
import type { Roster } from "../../protocol/shared.ts";
import { afterRunning } from "../../os/process/running_time.ts";
import { StoreOpener } from "./store_opener.ts";
import type { ConnectionEnds } from "../../os/net/sockets.ts";

/** The options of {@linkcode VolumeWorker.start}. */
export interface VolumeWorkerOptions {
  readonly config: Config;
  /** A volume in `config` that has a replica on `node`. */
  readonly volume: VolumeConfig;
  readonly node: string;
  readonly keys: ClusterKeys;
  /** Linux boot id. */
  readonly bootId: string;
  /** Whether other volumes on this node use the same export socket. The default is false. */
  readonly shared?: boolean;
  /** The module that calls `serveDataPlane` in a Worker. Default: the program's main module. */
  readonly moduleUrl?: string;
  /** The threads that the volume may share. Default: it gets a thread of its own. */
  readonly threads?: SharedThreads | undefined;
  /** The I/O engine. The default is the best one that the kernel supports. */
  readonly engine?: EngineName;
  /** The memory that a shared volume has in common with the relay of this node. */
  readonly localReads?: LocalReadMemory | undefined;
}

/**
 * A relay reaches a Primary on its own node at this address and `WorkerReady.port`. The replication
 * address may disappear with the carrier of a direct cable, just when the other node has failed.
 */
export const LOOPBACK = "127.0.0.1";

/** The interval for checking that the Worker's thread is running, in milliseconds. */
const CHECK_INTERVAL_MS = 1000;
/** How long `vacate` waits for the Worker, in milliseconds. The address is then removed anyway. */
const VACATE_TIMEOUT_MS = 2000;
/** How long `close` waits for the Worker before abandoning it, in milliseconds. */
const CLOSE_TIMEOUT_MS = 10_000;

/**
 * The main thread's handle for the Worker of one volume. The callbacks must be set before control
 * returns to the event loop. None is called after `onFatal` or after `close` has finished.
 */
export class VolumeWorker {
  /** Called when the state of the volume changes. */
  onReport: (report: VolumeReport) => void = () => {};
  /** Called with the volume's requests to the cluster and its replies to commands. */
  onAsk: (ask: VolumeMessage) => void = () => {};
  /** Called with the clients that need tickle ACKs. */
  onOrphaned: (clients: readonly ConnectionEnds[]) => void = () => {};
  /** Called with each event to log. */
  onNote: (note: LogEvent) => void = () => {};
  /** Called when the Worker has failed to start or cannot continue. It has then been ended. */
  onFatal: (reason: string, cause: Cause) => void = () => {};
  /** Called when the export starts or changes its size, and with null when it stops. */
  onServing: (entry: NbdExport | null) => void = () => {};
  /**
   * Called with a client for another volume's Worker. The callee takes ownership of its descriptor.
   */
  onPass: (client: PassedClient) => void = ({ fd }) => closeQuietly(fd);
  /**
   * Called to start TLS on `fd` and relay the plaintext through `plain`. The callee takes ownership
   * of both descriptors.
   */
  onTls: (fd: number, plain: number) => void = (...both) => both.forEach(closeQuietly);
  /** Called once the disk is open and the replication port is bound. */
  onReady: (ready: WorkerReady) => void = () => {};
  /** The argument of `onReady`, or null before that call. */
  ready: WorkerReady | null = null;
  /** The attachments, while the replica is the Primary of a shared volume. */
  attachments: readonly AttachmentStatus[] = [];

  readonly #abandon: () => void;
  readonly #pipe: CommandPipe;
  readonly #lease = new LeaseCell();
  /** The copy of the lease that the relay of this node checks. */
  readonly #relayLease: LeaseCell | undefined;
  readonly #stats = new IoStats();
  readonly #ended = Promise.withResolvers<void>();
  readonly #stallTimer = new StallTimer(2 * CHECK_INTERVAL_MS);
  readonly #blocked = new BlockedThread(CHECK_INTERVAL_MS, (report) => this.onReport(report));
  readonly #stall: StallWatch | undefined;
  /**
   * How long the Worker's thread may be blocked in the kernel before it is abandoned, in
   * milliseconds.
   */
  #blockedTimeout: number;
  readonly #stopChecking = every(CHECK_INTERVAL_MS, () => this.#checkThread());
  /** Whether this replica is a Primary whose peer is up to date and could take over. */
  #replaceable = false;
  #hasEnded = false;
  #isClosing = false;
  readonly #store = new StoreOpener((command) => this.#sendIfOpen(command));
  /** The JSON of the settings that the Worker has. */
  #tuning: string;
  #vacated = () => {};
  #flushed: PromiseWithResolvers<void> | null = null;

  /** Starts the Worker. Its errors are reported through `onFatal`. */
  static start(options: VolumeWorkerOptions): VolumeWorker {
    return new VolumeWorker(options);
  }

  private constructor(options: VolumeWorkerOptions) {
    this.#pipe = new CommandPipe((reason) =>
      this.#fatal(`the I/O thread is not responding: ${reason}`, "unknown")
    );
    this.#blockedTimeout = options.volume.diskTimeout ?? DEFAULT_DISK_TIMEOUT;
    const cell = options.localReads && new LocalReadCell(options.localReads);
    // The lease of this Worker must not validate the permit of an abandoned one.
    this.#relayLease = cell?.isClaimed ? undefined : cell?.lease;
    const init = {
      ...workerInit(options, this.#pipe.workerEnd, this.#lease.buffer, this.#stats.buffer),
      localReads: this.#relayLease && options.localReads,
    };
    this.#tuning = JSON.stringify(tuningOf(options));
    this.#stall = init.sharing && new StallWatch(init.sharing, {
      onReport: (report) => this.#blocked.onReport(report),
      onNote: (note) => this.onNote(note),
    });
    const hear = (message: WorkerMessage) => this.#message(message);
    this.#abandon = options.threads?.start(init, hear) ??
      startOwnThread(init, hear, options.moduleUrl);
  }

  /** Counters and latencies since the Worker started. */
  stats(): IoSnapshot {
    return this.#stats.snapshot();
  }

  /** Gives the Worker a descriptor of a listening socket that several volumes share. */
  listen(fd: number): void {
    if (this.#hasEnded) closeQuietly(fd);
    else this.#pipe.send({ type: "listen", fd });
  }

  /** Tells the Worker which exports the shared socket offers. */
  exports(exports: readonly NbdExport[]): void {
    if (!this.#hasEnded) this.#pipe.send({ type: "exports", exports });
  }

  /** Replaces the cluster keys. Removing a key closes the replication links. */
  useKeys(keys: ClusterKeys): void {
    if (!this.#hasEnded) this.#pipe.send(keysCommand(keys));
  }

  /** Applies a change of the other replica's node or addresses. */
  usePeer(replica: ReplicaConfig): void {
    const { node } = replica;
    this.sendCommand({ type: "peer", node });
    if (!this.#hasEnded) {
      this.#pipe.send({ type: "peer", peer: { node, addresses: addressesOf(replica) } });
    }
  }

  /** Applies the settings of a new configuration. */
  tune(options: TuningOptions): void {
    const [tuning, before] = [tuningOf(options), this.#tuning];
    this.#tuning = JSON.stringify(tuning);
    this.#blockedTimeout = tuning.diskTimeout;
    if (this.#tuning !== before) this.#sendIfOpen({ type: "tune", tuning });
  }

  /** Hands over a client that has already completed its handshake. */
  adopt(client: PassedClient): void {
    if (this.#hasEnded) closeQuietly(client.fd);
    else this.#pipe.send({ type: "client", client });
  }

  /**
   * Disconnects the clients of an IP address that is about to be removed, and waits until they are
   * gone. No client is accepted until `occupy` is called.
   */
  async vacate(host: string): Promise<void> {
    if (this.#hasEnded) return;
    this.#pipe.send({ type: "vacate", host });
    const patience = new AbortController();
    await Promise.race([
      new Promise<void>((resolve) => this.#vacated = resolve),
      this.#ended.promise,
      pause(VACATE_TIMEOUT_MS, patience.signal),
    ]);
    patience.abort();
  }

  /** Flushes all in-sync replicas, or waits for the flush in progress. A failure is not reported. */
  async flush(): Promise<void> {
    if (this.#flushed === null) {
      this.#flushed = Promise.withResolvers();
      if (!this.#sendIfOpen({ type: "flush" })) this.#flushed.resolve();
    }
    await this.#flushed.promise;
  }

  /** Prepares the replication link for a promotion within the next few seconds. */
  prepareLink(): void {
    this.#sendIfOpen({ type: "prepareLink" });
  }

  /** Tells a shared volume whom to admit. */
  roster(roster: Roster): void {
    if (!this.#hasEnded) this.#pipe.send({ type: "roster", roster });
  }

  /** Resumes accepting clients after `vacate`. */
  occupy(): void {
    if (!this.#hasEnded) this.#pipe.send({ type: "occupy" });
  }

  /**
   * Sends a command to the volume. Commands are executed in order, and replies arrive through
   * `onAsk`.
   */
  sendCommand(order: ReplicaCommand): void {
    if (!this.#hasEnded) this.#pipe.send({ type: "order", order });
  }

  /**
   * Sets the lease of the volume's group. `until` is in milliseconds of CLOCK_BOOTTIME, which
   * includes suspends, or Infinity for a sole replica.
   */
  lease(epoch: number, until: number): void {
    if (this.#hasEnded) return;
    this.#relayLease?.write(epoch, until, 0);
    if (this.#lease.write(epoch, until, boottimeMs())) this.#pipe.send({ type: "wake" });
  }

  /**
   * Closes the replica cleanly and waits for the Worker to end. A replica that is still Primary is
   * demoted by force. After a timeout, calls `onFatal` and resolves.
   */
  async close(): Promise<void> {
    if (this.#hasEnded) return;
    this.#isClosing = true;
    this.#pipe.send({ type: "end" });
    const cancel = afterRunning(
      CLOSE_TIMEOUT_MS,
      () =>
        this.#fatal("the I/O thread cannot stop, because the disk is not responding", "disk-hung"),
    );
    await this.#ended.promise;
    cancel();
  }

  #sendIfOpen(command: WorkerCommand): boolean {
    const isOpen = !this.#hasEnded && !this.#isClosing;
    if (isOpen) this.#pipe.send(command);
    return isOpen;
  }

  #message(message: WorkerMessage): void {
    if (message.type === "pass") return this.onPass(message.client);
    if (message.type === "tls") return this.onTls(message.fd, message.plain);
    if (this.#hasEnded) return;
    switch (message.type) {
      case "ready":
        this.ready = message.ready;
        return this.onReady(message.ready);
      case "storeWanted":
        return void this.#store.open(message.path, message.serial);
      case "report": {
        this.#store.failure = message.report.store?.failureCause;
        const { role, peers } = message.report;
        this.#replaceable = role === "Primary" && peers.some(({ disk }) => disk === "UpToDate");
        if (this.#stall) this.#stall.report = message.report;
        return this.#blocked.onReport(message.report);
      }
      case "ask":
        return this.onAsk(message.ask);
      case "note":
        return this.onNote(message.note);
      case "serving":
        return this.onServing(message.export);
      case "attachments":
        return void (this.attachments = message.attachments);
      case "orphaned":
        return this.onOrphaned(message.clients);
      case "vacated":
        return this.#vacated();
      case "flushed":
        this.#flushed?.resolve();
        return void (this.#flushed = null);
      case "fatal":
        return this.#fatal(message.reason, message.cause);
      case "ended":
        return this.#end();
    }
  }

  /**
   * Checks that the Worker's thread is running. A buffered write to a hung disk can block the whole
   * thread, which then cannot detect the hang itself.
   */
  #checkThread(): void {
    void this.#store.check();
    this.#stall?.check(this.#stats.iterations);
    this.#blocked.check(boottimeMs(), this.#stats.iterations);
    const still = this.#stallTimer.sample(boottimeMs(), this.#replaceable, this.#stats.iterations);
    if (still >= this.#blockedTimeout) {
      this.#fatal(
        "the I/O thread is blocked in the kernel, probably because the disk hangs",
        "disk-hung",
      );
    }
  }

  #fatal(reason: string, cause: Cause): void {
    if (this.#hasEnded) return;
    this.#end();
    this.onFatal(reason, cause);
  }

  #end(): void {
    this.#hasEnded = true;
    this.#stopChecking();
    // Expire the lease, so that a blocked thread serves nothing if it resumes later.
    this.#lease.write(this.#lease.read().epoch, 0, 0);
    this.#relayLease?.write(0, 0, 0);
    this.#abandon();
    this.#pipe.close();
    this.#flushed?.resolve();
    this.#ended.resolve();
  }
}

/** The replication addresses of a replica, in order of preference. */
export function addressesOf({ host, port, more }: ReplicaConfig): readonly ReplicationAddress[] {
  return [{ host, port }, ...more ?? []];
}

function workerInit(
  options: VolumeWorkerOptions,
  orders: number,
  lease: SharedArrayBuffer,
  stats: SharedArrayBuffer,
): WorkerInit {
  const { config, volume, node, keys } = options;
  const own = volume.replicas.find((replica) => replica.node === node);
  if (own === undefined) {
    throw new Error(`volume ${volume.name} has no replica on node ${node}`);
  }
  return {
    type: "bascule-data-plane",
    cluster: config.cluster.name,
    volume: volume.name,
    node,
    size: volume.size,
    protocol: volume.protocol,
    ...tuningOf(options),
    alExtents: volume.alExtents,
    survivor: config.cluster.quorum === "survivor",
    io: volume.io,
    disk: own.disk,
    metaDisk: own.metaDisk,
    state: config.paths.state,
    runtime: config.paths.runtime,
    stats,
    listen: [...volume.shared ? [{ host: LOOPBACK, port: 0 }] : [], ...addressesOf(own)],
    peers: volume.replicas
      .filter((replica) => replica.node !== node)
      .map((replica) => ({ node: replica.node, addresses: addressesOf(replica) })),
    activeKey: keys.active,
    keys: keys.keys,
    bootId: options.bootId,
    engine: options.engine,
    orders,
    lease,
  };
}

/** The options from which the changeable settings of a Worker follow. */
export type TuningOptions = Pick<VolumeWorkerOptions, "config" | "volume" | "node" | "shared">;

function tuningOf({ config, volume, node, shared }: TuningOptions): WorkerTuning {
  return {
    soleBoot: volume.soleBoot,
    timeout: volume.timeout,
    resync: volume.resync,
    verify: volume.verify,
    afterSplitBrain: volume.afterSplitBrain,
    onIoError: volume.onIoError,
    encrypt: volume.encrypt,
    authenticate: volume.authenticate === true,
    // JSON has no Infinity.
    diskTimeout: Math.min(volume.diskTimeout ?? DEFAULT_DISK_TIMEOUT, Number.MAX_VALUE),
    store: volume.replicas.find((replica) => replica.node === node)?.store,
    snapshotBeforeResync: volume.snapshots?.beforeResync,
    export: exportInit(volume, shared === true),
    sharing: volume.shared && attachmentSettings(config.cluster, volume, node),
    device: volume.device !== undefined,
  };
}

/** How a Worker serves the export of a volume. `shared`: other volumes have the same socket. */
export function exportInit(volume: VolumeConfig, shared: boolean): ExportInit {
  const { address, path, tcp, connections } = volume.export;
  return {
    address,
    path,
    tcp: tcp === undefined ? null : {
      host: tcp.host,
      port: tcp.port,
      allow: tcp.allow,
      tls: tcp.tls !== null,
    },
    // The kernel device does not count towards the configured limit.
    connections: (connections ?? DEFAULT_CONNECTIONS) + (volume.device === undefined ? 0 : 1),
    shared,
    freezeLimit: volume.freezeLimit,
  };
}

/** The command that gives a Worker these keys. */
export function keysCommand({ active, keys }: ClusterKeys): WorkerCommand & { type: "keys" } {
  const texts = Object.fromEntries([...keys].map(([id, key]) => [id, key.toHex()]));
  return { type: "keys", active, keys: texts };
}
