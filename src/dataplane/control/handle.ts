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
import { type IoSnapshot, IoStats } from "../memory/io_stats.ts";
import type { Note } from "../../protocol/messages.ts";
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
import { closeAside, openAside } from "../../os/disk/open_aside.ts";
import type { EngineName } from "../../os/io/engine.ts";
import { closeQuietly } from "../../os/libc.ts";
import { every } from "../../os/process/periodic.ts";
import { pause } from "../../resource/process/process_group.ts";
import { Silence } from "../../volume/silence.ts";
import type { VolumeAsk, VolumeOrder, VolumeReport } from "../../volume/types.ts";
import { LeaseCell } from "./lease_cell.ts";
import type {
  ExportInit,
  PassedClient,
  WorkerInit,
  WorkerMessage,
  WorkerOrder,
  WorkerReady,
} from "./messages.ts";
import { OrderPipe } from "./order_pipe.ts";
import type { SharedThreads } from "./shared_threads.ts";
import { startOwnThread } from "./thread.ts";
import { attachmentSettings, type AttachmentStatus } from "../../attachment/types.ts";
import { StallWatch } from "../../attachment/stall_watch.ts";
import { BlockedThread } from "./blocked_thread.ts";
import type { Roster } from "../../protocol/shared.ts";
import { afterRunning } from "../../os/process/running_time.ts";

/** What {@linkcode VolumeWorker.start} needs. */
export interface VolumeWorkerOptions {
  readonly config: Config;
  /** A volume of it that has a replica on `node`. */
  readonly volume: VolumeConfig;
  readonly node: string;
  readonly keys: ClusterKeys;
  /** Linux boot id. */
  readonly bootId: string;
  /** Other volumes here have the same socket. Default false. */
  readonly shared?: boolean;
  /** The module that calls `serveDataPlane` in a Worker. Default: the program's main module. */
  readonly moduleUrl?: string;
  /** The threads that the volume may share. Default: it gets a thread of its own. */
  readonly threads?: SharedThreads | undefined;
  /** Default: the best that the kernel offers. */
  readonly engine?: EngineName;
}

/**
 * A relay reaches a Primary on its own node at this address and `WorkerReady.port`. The replication
 * address may disappear with the carrier of a direct cable, just when the other node has failed.
 */
export const LOOPBACK = "127.0.0.1";

/** How often a Worker is looked after, milliseconds. */
const LOOK = 1000;
/** An address that a Worker has not let go after so long goes without, in milliseconds. */
const VACATE_PATIENCE = 2000;
/** A Worker that has not ended so long after it was told to is left alone, in milliseconds. */
const CLOSE_PATIENCE = 10_000;
/** The kernel may still hold the snapshot store for an agent that was killed. */
const STORE_RETRIES = 100;

/**
 * One volume's Worker, seen from the main thread. The callbacks may be set at any time before the
 * next turn of the event loop; after `onFatal` or the end of `close` none is called.
 */
export class VolumeWorker {
  /** The volume's state changed. */
  onReport: (report: VolumeReport) => void = () => {};
  /** The volume asks the cluster, or answers an order. */
  onAsk: (ask: VolumeAsk) => void = () => {};
  /** One line for log and journal. */
  onNote: (note: Note) => void = () => {};
  /** The Worker could not start or go on: what, where, the mend. It is gone. */
  onFatal: (reason: string) => void = () => {};
  /** The export is served from now on, or has another size; without one, it is served no more. */
  onServing: (entry: NbdExport | null) => void = () => {};
  /** A client that another volume's Worker is to serve. Its descriptor belongs to the callee. */
  onPass: (client: PassedClient) => void = ({ fd }) => closeQuietly(fd);
  /** TLS is to begin on `fd`, for `plain`. Both descriptors belong to the callee. */
  onTls: (fd: number, plain: number) => void = (...both) => both.forEach(closeQuietly);
  /** The disk is open and the replication port is bound: `ready` says more. */
  onReady: (ready: WorkerReady) => void = () => {};
  /** What the Worker said when it began; null before. */
  ready: WorkerReady | null = null;
  /** The attachments, while the replica is the Primary of a shared volume. */
  attachments: readonly AttachmentStatus[] = [];

  readonly #abandon: () => void;
  readonly #pipe: OrderPipe;
  readonly #lease = new LeaseCell();
  readonly #stats = new IoStats();
  readonly #ended = Promise.withResolvers<void>();
  readonly #silence = new Silence(2 * LOOK);
  readonly #blocked = new BlockedThread(LOOK, (report) => this.onReport(report));
  readonly #stall: StallWatch | undefined;
  /** How long the kernel may hold the Worker's thread, milliseconds. */
  readonly #patience: number;
  readonly #stopLooking = every(LOOK, () => this.#look());
  /** Another node could go on with the volume. */
  #replaceable = false;
  #over = false;
  #isClosing = false;
  readonly #store: string | undefined;
  #vacated = () => {};

  /** Starts the Worker; whatever goes wrong in it comes by `onFatal`. */
  static start(options: VolumeWorkerOptions): VolumeWorker {
    return new VolumeWorker(options);
  }

  private constructor(options: VolumeWorkerOptions) {
    this.#pipe = new OrderPipe((reason) =>
      this.#fatal(`the I/O thread is not responding: ${reason}`)
    );
    this.#patience = options.volume.diskTimeout ?? DEFAULT_DISK_TIMEOUT;
    const init = workerInit(options, this.#pipe.workerEnd, this.#lease.buffer, this.#stats.buffer);
    this.#store = init.store;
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

  /** A listening socket that several volumes share: the Worker takes clients from this descriptor. */
  listen(fd: number): void {
    if (this.#over) closeQuietly(fd);
    else this.#pipe.send({ type: "listen", fd });
  }

  /** All exports that are served on the shared socket. */
  exports(exports: readonly NbdExport[]): void {
    if (!this.#over) this.#pipe.send({ type: "exports", exports });
  }

  /** Other keys of the cluster. The removal of a key ends the links. */
  useKeys(keys: ClusterKeys): void {
    if (!this.#over) this.#pipe.send(keysOrder(keys));
  }

  /** The other replica is on another node, or has other addresses. */
  usePeer(replica: ReplicaConfig): void {
    const { node } = replica;
    this.order({ type: "peer", node });
    if (!this.#over) {
      this.#pipe.send({ type: "peer", peer: { node, addresses: addressesOf(replica) } });
    }
  }

  /** A client from the Worker of another volume. */
  adopt(client: PassedClient): void {
    if (this.#over) closeQuietly(client.fd);
    else this.#pipe.send({ type: "client", client });
  }

  /**
   * Lets the clients go that came to an address that is about to leave this node. Resolves when they are
   * gone; nobody comes in before `occupy`.
   */
  async vacate(host: string): Promise<void> {
    if (this.#over) return;
    this.#pipe.send({ type: "vacate", host });
    const patience = new AbortController();
    await Promise.race([
      new Promise<void>((resolve) => this.#vacated = resolve),
      this.#ended.promise,
      pause(VACATE_PATIENCE, patience.signal),
    ]);
    patience.abort();
  }

  /** Tells a shared volume whom to admit. */
  roster(roster: Roster): void {
    if (!this.#over) this.#pipe.send({ type: "roster", roster });
  }

  /** Clients may come in again. */
  occupy(): void {
    if (!this.#over) this.#pipe.send({ type: "occupy" });
  }

  /** Passes an order on. It is carried out in order, and answered by `onAsk`. */
  order(order: VolumeOrder): void {
    if (!this.#over) this.#pipe.send({ type: "order", order });
  }

  /** The lease of the volume's group, in milliseconds of CLOCK_BOOTTIME, which a suspend does not stop; Infinity: sole. */
  lease(epoch: number, until: number): void {
    if (this.#over) return;
    if (this.#lease.write(epoch, until, boottimeMs())) this.#pipe.send({ type: "wake" });
  }

  /**
   * Ends the Worker, with the clean mark. A Primary, which should have been demoted before, lets its
   * clients go by force. Resolves when it is over; if it does not end in time, by `onFatal`.
   */
  async close(): Promise<void> {
    if (this.#over) return;
    this.#isClosing = true;
    this.#pipe.send({ type: "end" });
    const cancel = afterRunning(
      CLOSE_PATIENCE,
      () => this.#fatal("the I/O thread cannot stop, because the disk is not responding"),
    );
    await this.#ended.promise;
    cancel();
  }

  /** The Worker does not open the store itself, because it must serve even if that never returns. */
  async #passStore(path: string): Promise<void> {
    const store = await openAside(path, STORE_RETRIES);
    if (!this.#over && !this.#isClosing) this.#pipe.send({ type: "store", store });
    else if ("fd" in store) await closeAside(store.fd);
  }

  #message(message: WorkerMessage): void {
    if (message.type === "pass") return this.onPass(message.client);
    if (message.type === "tls") return this.onTls(message.fd, message.plain);
    if (this.#over) return;
    switch (message.type) {
      case "ready":
        this.ready = message.ready;
        if (this.#store !== undefined) void this.#passStore(this.#store);
        return this.onReady(message.ready);
      case "report": {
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
      case "vacated":
        return this.#vacated();
      case "fatal":
        return this.#fatal(message.reason);
      case "ended":
        return this.#end();
    }
  }

  /**
   * Who writes to the page cache of a disk that hangs may be stopped in the middle, with all clients and
   * whatever else would notice.
   */
  #look(): void {
    this.#stall?.check(this.#stats.signs);
    this.#blocked.check(boottimeMs(), this.#stats.signs);
    const still = this.#silence.look(boottimeMs(), this.#replaceable, this.#stats.signs);
    if (still >= this.#patience) {
      this.#fatal("the I/O thread is blocked in the kernel, probably because the disk hangs");
    }
  }

  #fatal(reason: string): void {
    if (this.#over) return;
    this.#end();
    this.onFatal(reason);
  }

  #end(): void {
    this.#over = true;
    this.#stopLooking();
    // A thread that the kernel lets go later must find that its time is over.
    this.#lease.write(this.#lease.read().epoch, 0, 0);
    this.#abandon();
    this.#pipe.close();
    this.#ended.resolve();
  }
}

/** Where a replica listens, in order of preference. */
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
    soleBoot: volume.soleBoot,
    alExtents: volume.alExtents,
    timeout: volume.timeout,
    resync: volume.resync,
    verify: volume.verify,
    afterSplitBrain: volume.afterSplitBrain,
    survivor: config.cluster.quorum === "survivor",
    encrypt: volume.encrypt === true,
    authenticate: volume.authenticate === true,
    onIoError: volume.onIoError,
    diskTimeout: volume.diskTimeout ?? DEFAULT_DISK_TIMEOUT,
    io: volume.io,
    disk: own.disk,
    metaDisk: own.metaDisk,
    store: own.store,
    snapshotBeforeResync: volume.snapshots?.beforeResync,
    state: config.paths.state,
    runtime: config.paths.runtime,
    export: exportInit(volume, options.shared === true),
    sharing: volume.shared && attachmentSettings(config.cluster, volume, node),
    device: volume.device !== undefined,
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
    // The kernel's comes before those that the configuration speaks of.
    connections: (connections ?? DEFAULT_CONNECTIONS) + (volume.device === undefined ? 0 : 1),
    shared,
    freezeLimit: volume.freezeLimit,
  };
}

/** The order that gives a Worker these keys. */
export function keysOrder({ active, keys }: ClusterKeys): WorkerOrder & { type: "keys" } {
  const texts = Object.fromEntries([...keys].map(([id, key]) => [id, key.toHex()]));
  return { type: "keys", active, keys: texts };
}
