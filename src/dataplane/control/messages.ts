/**
 * The messages between the main thread and a volume's Worker.
 *
 * The Worker receives one {@linkcode WorkerInit} through `postMessage`. It then receives
 * {@linkcode WorkerOrder}s as length-prefixed JSON through a socket pair, because a Worker that is
 * blocked in the kernel cannot receive messages. It sends {@linkcode WorkerMessage}s through
 * `postMessage`, which does not need its event loop.
 *
 * @module
 */
import type { Note } from "../../protocol/messages.ts";
import type {
  IpNetwork,
  ReplicationAddress,
  ReplicationProtocol,
  ResyncSettings,
  SplitBrainPolicy,
  VerifySettings,
} from "../../config/types.ts";
import type { HeaderStyle, NbdExport } from "../../nbd/mod.ts";
import type { OpenedDisk } from "../../os/disk/open_aside.ts";
import type { EngineName } from "../../os/io/engine.ts";
import type { VolumeAsk, VolumeOrder, VolumeReport } from "../../volume/types.ts";
import type { DiskRelease, LockedReplica } from "../../disk/replica_disk.ts";
import type { AttachmentSettings, AttachmentStatus } from "../../attachment/types.ts";
import type { Roster } from "../../protocol/shared.ts";

/** Where a peer's replica listens. `peer` arguments of the volume index the list of these. */
export interface PeerAddress {
  readonly node: string;
  /** In order of preference. */
  readonly addresses: readonly ReplicationAddress[];
}

/** Everything a Worker needs to serve its volume; a structured clone of plain data. */
export interface WorkerInit {
  readonly type: "bascule-data-plane";
  readonly cluster: string;
  readonly volume: string;
  readonly node: string;
  readonly size: number;
  readonly protocol: ReplicationProtocol;
  readonly soleBoot: boolean;
  readonly alExtents: number | "auto";
  /** Milliseconds, as in the configuration. */
  readonly timeout: number;
  readonly resync: ResyncSettings;
  readonly verify: VerifySettings;
  readonly afterSplitBrain: SplitBrainPolicy;
  /** The quorum mode is `survivor`. */
  readonly survivor?: boolean;
  readonly encrypt: boolean;
  readonly authenticate: boolean;
  readonly onIoError: "detach" | "hand-over";
  readonly diskTimeout: number;
  readonly io: "direct" | "buffered";
  readonly disk: string;
  /** `internal` or a path. */
  readonly metaDisk: string;
  /** The snapshot store, if the replica has one. */
  readonly store?: string | undefined;
  readonly snapshotBeforeResync?: boolean | undefined;
  /** The agent's state directory. */
  readonly state: string;
  /** The agent's runtime directory. */
  readonly runtime: string;
  readonly export: ExportInit;
  /** Present if the volume is shared. */
  readonly sharing?: AttachmentSettings | undefined;
  /** The kernel has the volume as a block device. */
  readonly device: boolean;
  /** Counters and latencies, as `io_stats.ts` lays them out. */
  readonly stats: SharedArrayBuffer;
  /** Own replication addresses; port 0 takes a free one (the `ready` message tells which). */
  readonly listen: readonly ReplicationAddress[];
  readonly peers: readonly PeerAddress[];
  readonly activeKey: number;
  readonly keys: ReadonlyMap<number, Uint8Array>;
  readonly bootId: string;
  /** Which engine to prefer; undefined: the best. */
  readonly engine: EngineName | undefined;
  /** The Worker's end of the socket pair; the Worker closes it. */
  readonly orders: number;
  readonly lease: SharedArrayBuffer;
}

/** Where and how clients are served. */
export interface ExportInit {
  /** As written in the configuration. */
  readonly address: string;
  /** Path of the unix socket; empty for TCP. */
  readonly path: string;
  readonly tcp: TcpExportInit | null;
  /** Clients at a time. */
  readonly connections: number;
  /** Several volumes have this socket: the main thread makes it, and clients may have to be passed on. */
  readonly shared: boolean;
  /** After so many milliseconds without thawing, clients get errors. */
  readonly freezeLimit: number;
}

/** An export over TCP. */
export interface TcpExportInit {
  readonly host: string;
  readonly port: number;
  /** Empty: anybody. */
  readonly allow: readonly IpNetwork[];
  /** Everything but STARTTLS is refused before TLS. */
  readonly tls: boolean;
}

/**
 * A client whose handshake was carried out by the Worker of another volume on the same socket. The
 * descriptor changes hands with it. Byte strings are in base64.
 */
export interface PassedClient {
  readonly volume: string;
  readonly fd: number;
  readonly style: HeaderStyle;
  /** Names of the metadata contexts that it selected. */
  readonly contexts: readonly string[];
  /** The last answer of the handshake, still to be sent. */
  readonly reply: string;
  /** What it sent after that. */
  readonly rest: string;
  /** It waits beyond `freeze_limit`: this node's own device, whose file system one error would abort. */
  readonly patient?: boolean;
}

/** What goes through the socket pair. `wake` says only that the lease changed. */
export type WorkerOrder =
  | { readonly type: "order"; readonly order: VolumeOrder }
  | { readonly type: "wake" }
  | { readonly type: "roster"; readonly roster: Roster }
  /** The snapshot store, which the Worker closes. */
  | { readonly type: "store"; readonly store: OpenedDisk }
  /** A listening socket that several volumes share; the Worker closes it. */
  | { readonly type: "listen"; readonly fd: number }
  /** The cluster's keys, in hex by id. The removal of a key ends the links. */
  | {
    readonly type: "keys";
    readonly active: number;
    readonly keys: Readonly<Record<string, string>>;
  }
  /** Where the other replica is from now on. */
  | { readonly type: "peer"; readonly peer: PeerAddress }
  /** All exports on the shared socket, this one included. */
  | { readonly type: "exports"; readonly exports: readonly NbdExport[] }
  | { readonly type: "client"; readonly client: PassedClient }
  /** This address leaves the node: its clients are to go, and nobody comes in; answered by `vacated`. */
  | { readonly type: "vacate"; readonly host: string }
  /** It is gone, and clients may come in again. */
  | { readonly type: "occupy" }
  /** End, with the clean mark; a Primary is demoted by force. */
  | { readonly type: "end" };

/** What the Worker is when it serves. */
export interface WorkerReady {
  readonly engine: EngineName;
  /** Why it is this engine. */
  readonly reason: string;
  /** The replication port that it listens on. */
  readonly port: number;
  /** Bytes that reads and writes of its disk are multiples of; 1 through the page cache. */
  readonly sector: number;
}

/** What the Worker posts. */
export type WorkerMessage =
  | { readonly type: "ready"; readonly ready: WorkerReady }
  | { readonly type: "report"; readonly report: VolumeReport }
  | { readonly type: "ask"; readonly ask: VolumeAsk }
  | { readonly type: "note"; readonly note: Note }
  /** The export is served from now on, or has another size; without one, it is served no more. */
  | { readonly type: "serving"; readonly export: NbdExport | null }
  | { readonly type: "vacated" }
  | { readonly type: "attachments"; readonly attachments: readonly AttachmentStatus[] }
  /** For the Worker of another volume. */
  | { readonly type: "pass"; readonly client: PassedClient }
  /** TLS is to begin on `fd`; what it carries goes to and comes from `plain`. Both change hands. */
  | { readonly type: "tls"; readonly fd: number; readonly plain: number }
  /** Nothing follows; everything is closed. */
  | { readonly type: "ended" }
  /** It could not start or go on. Nothing follows. */
  | { readonly type: "fatal"; readonly reason: string };

/** A task that may wait for a disk, and is therefore kept out of the threads that volumes share. */
export type DiskJob =
  | { readonly type: "lock"; readonly init: WorkerInit }
  | { readonly type: "release"; readonly init: WorkerInit; readonly release: DiskRelease };

/** The result of a {@linkcode DiskJob}. */
export type DiskResult =
  /** `fileSystems` names the file systems that contain the replica, and is empty for block devices. */
  | { readonly type: "locked"; readonly replica: LockedReplica; readonly fileSystems: string }
  | { readonly type: "released" }
  | { readonly type: "fatal"; readonly reason: string };

/** Adds a volume to a shared thread. */
export interface SharedStart {
  readonly type: "share";
  readonly id: number;
  readonly init: WorkerInit;
  readonly replica: LockedReplica;
  /** The number of these messages that were posted to the thread, in shared memory. */
  readonly posted: Int32Array;
  /** An eventfd that is signalled whenever that number changes. */
  readonly event: number;
}

/** What a shared thread posts about one of its volumes. The last message includes `release`. */
export interface SharedMessage {
  readonly id: number;
  readonly message: WorkerMessage;
  readonly release?: DiskRelease;
}

/** The first message of every Worker. What is posted to it earlier would be lost. */
export const LOADED = "loaded";

/** Longest order, in bytes of JSON: far above any record. */
export const MAX_ORDER_BYTES = 1 << 20;

/** An order on the socket pair: 4 bytes length (big-endian), then JSON. */
export function encodeOrder(order: unknown): Uint8Array<ArrayBuffer> {
  const json = new TextEncoder().encode(JSON.stringify(order));
  if (json.length > MAX_ORDER_BYTES) {
    throw new RangeError(`an order of ${json.length} bytes is longer than ${MAX_ORDER_BYTES}`);
  }
  const bytes = new Uint8Array(4 + json.length);
  new DataView(bytes.buffer).setUint32(0, json.length);
  bytes.set(json, 4);
  return bytes;
}

/** Puts received pieces together to orders. */
export class OrderReader<Order = WorkerOrder> {
  #pending = new Uint8Array(0);

  /** Takes bytes (copied) and calls `handle` for every whole order. */
  push(bytes: Uint8Array, handle: (order: Order) => void): void {
    const joined = new Uint8Array(this.#pending.length + bytes.length);
    joined.set(this.#pending);
    joined.set(bytes, this.#pending.length);
    const view = new DataView(joined.buffer);
    let at = 0;
    while (joined.length - at >= 4) {
      const length = view.getUint32(at);
      if (length > MAX_ORDER_BYTES) throw new Error(`an order of ${length} bytes is out of step`);
      if (joined.length - at < 4 + length) break;
      const json = new TextDecoder().decode(joined.subarray(at + 4, at + 4 + length));
      at += 4 + length;
      handle(JSON.parse(json) as Order);
    }
    this.#pending = joined.slice(at);
  }
}
