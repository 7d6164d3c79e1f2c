/**
 * The messages between the main thread and a volume's Worker.
 *
 * The Worker receives one {@linkcode WorkerInit} through `postMessage`. It then receives
 * {@linkcode WorkerCommand}s as length-prefixed JSON through a socket pair, because a Worker that is
 * blocked in the kernel cannot receive messages. It sends {@linkcode WorkerMessage}s through
 * `postMessage`, which does not need its event loop.
 *
 * @module
 */
import type { Cause } from "../../base/causes.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import type {
  IpNetwork,
  ReplicationAddress,
  ReplicationProtocol,
  ResyncSettings,
  SplitBrainPolicy,
  VerifySettings,
} from "../../config/types.ts";
import type { HeaderStyle, NbdExport } from "../../nbd/mod.ts";
import type { OpenedDisk } from "../../os/disk/background_open.ts";
import type { EngineName } from "../../os/io/engine.ts";
import type {
  ReplicaCommand,
  VolumeMessage,
  VolumeReport,
  VolumeTuning,
} from "../../volume/types.ts";
import type { DiskRelease, LockedReplica } from "../../disk/replica_disk.ts";
import type { AttachmentSettings, AttachmentStatus } from "../../attachment/types.ts";
import type { LocalReadMemory } from "./local_read_cell.ts";
import type { Roster } from "../../protocol/shared.ts";
import type { ConnectionEnds } from "../../os/net/sockets.ts";

/**
 * The node and the replication addresses of a peer. The volume's `peer` arguments index a list of
 * these.
 */
export interface PeerAddress {
  readonly node: string;
  /** The replication addresses, in order of preference. */
  readonly addresses: readonly ReplicationAddress[];
}

/**
 * Everything that a Worker needs to serve its volume. It must be plain data, because it is cloned.
 */
export interface WorkerInit {
  readonly type: "bascule-data-plane";
  readonly cluster: string;
  readonly volume: string;
  readonly node: string;
  readonly size: number;
  readonly protocol: ReplicationProtocol;
  readonly soleBoot: boolean;
  readonly alExtents: number | "auto";
  /** The configured replication timeout, in milliseconds. */
  readonly timeout: number;
  readonly resync: ResyncSettings;
  readonly verify: VerifySettings;
  readonly afterSplitBrain: SplitBrainPolicy;
  /** The quorum mode is `survivor`. */
  readonly survivor?: boolean;
  readonly encrypt: boolean | undefined;
  readonly authenticate: boolean;
  readonly onIoError: "detach" | "hand-over";
  readonly diskTimeout: number;
  readonly io: "direct" | "buffered";
  readonly disk: string;
  /** The path of the metadata, or `internal` if it follows the data on the same disk. */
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
  /** Present if the relay of this node may read the replica itself. */
  readonly localReads?: LocalReadMemory | undefined;
  /** Whether the volume is attached to a kernel block device. */
  readonly device: boolean;
  /** The memory of the counters and latencies in `io_stats.ts`. */
  readonly stats: SharedArrayBuffer;
  /**
   * The local replication addresses. Port 0 selects a free port, which the `ready` message reports.
   */
  readonly listen: readonly ReplicationAddress[];
  readonly peers: readonly PeerAddress[];
  readonly activeKey: number;
  readonly keys: ReadonlyMap<number, Uint8Array>;
  readonly bootId: string;
  /** The preferred I/O engine, or undefined for the best available one. */
  readonly engine: EngineName | undefined;
  /** The Worker's end of the socket pair; the Worker closes it. */
  readonly orders: number;
  readonly lease: SharedArrayBuffer;
}

/** The settings that a running Worker can change. */
export type WorkerTuning = Pick<
  WorkerInit,
  | keyof VolumeTuning
  | "encrypt"
  | "authenticate"
  | "store"
  | "snapshotBeforeResync"
  | "export"
  | "sharing"
  | "device"
>;

/** The address and settings of the export through which clients use the volume. */
export interface ExportInit {
  /** The export's address as written in the configuration. */
  readonly address: string;
  /** Path of the unix socket; empty for TCP. */
  readonly path: string;
  readonly tcp: TcpExportInit | null;
  /** The maximum number of concurrent clients. */
  readonly connections: number;
  /**
   * Whether several volumes use this socket. The main thread then creates it, and clients may be
   * handed over between Workers.
   */
  readonly shared: boolean;
  /** Clients get errors once the volume has been frozen for this many milliseconds. */
  readonly freezeLimit: number;
}

/** An export over TCP. */
export interface TcpExportInit {
  readonly host: string;
  readonly port: number;
  /** The networks from which clients may connect. An empty list allows all. */
  readonly allow: readonly IpNetwork[];
  /** Whether clients must send STARTTLS before any other option. */
  readonly tls: boolean;
}

/**
 * A client that is handed over, with its descriptor, after its handshake was performed by another
 * volume's Worker on the same socket. Byte strings are in base64.
 */
export interface PassedClient {
  readonly volume: string;
  readonly fd: number;
  readonly style: HeaderStyle;
  /** The names of the metadata contexts that the client selected. */
  readonly contexts: readonly string[];
  /** The final reply of the handshake, which has not been sent yet. */
  readonly reply: string;
  /** Bytes that have already been received from the client after its handshake. */
  readonly rest: string;
  /**
   * Whether requests wait beyond `freeze_limit`. This is set for the local kernel device, whose
   * file system would abort after one error.
   */
  readonly patient?: boolean;
}

/** The commands that go through the socket pair. `wake` only signals that the lease has changed. */
export type WorkerCommand =
  | { readonly type: "order"; readonly order: ReplicaCommand }
  | { readonly type: "wake" }
  | { readonly type: "roster"; readonly roster: Roster }
  /** The snapshot store, which the Worker closes. */
  | { readonly type: "store"; readonly serial: number; readonly store: OpenedDisk }
  /** A store that was missing has been created. */
  | { readonly type: "reopenStore" }
  | { readonly type: "tune"; readonly tuning: WorkerTuning }
  /** A listening socket that several volumes share; the Worker closes it. */
  | { readonly type: "listen"; readonly fd: number }
  /** The cluster's keys, in hex by id. The removal of a key ends the links. */
  | {
    readonly type: "keys";
    readonly active: number;
    readonly keys: Readonly<Record<string, string>>;
  }
  /** The new node or addresses of the other replica. */
  | { readonly type: "peer"; readonly peer: PeerAddress }
  /** All exports on the shared socket, this one included. */
  | { readonly type: "exports"; readonly exports: readonly NbdExport[] }
  | { readonly type: "client"; readonly client: PassedClient }
  /**
   * Disconnects the clients of an address that is about to be removed, and accepts no new ones. The
   * reply is `vacated`.
   */
  | { readonly type: "vacate"; readonly host: string }
  /** Flushes all in-sync replicas, in pieces at first. The reply is `flushed`, even after a failure. */
  | { readonly type: "flush" }
  /** Prepares the connection that a promotion will need, and writes cached data. There is no reply. */
  | { readonly type: "prepareLink" }
  /** Resumes accepting clients after the address has been removed. */
  | { readonly type: "occupy" }
  /** Closes the replica cleanly and ends the Worker. A Primary is demoted by force. */
  | { readonly type: "end" };

/** The facts that a Worker reports once it has started. */
export interface WorkerReady {
  readonly engine: EngineName;
  /** Why this engine was chosen. */
  readonly reason: string;
  /** The replication port on which the Worker listens. */
  readonly port: number;
  /** The alignment that the disk requires, in bytes. It is 1 for buffered I/O. */
  readonly sector: number;
}

/** The messages that the Worker posts to the main thread. */
export type WorkerMessage =
  | { readonly type: "ready"; readonly ready: WorkerReady }
  | { readonly type: "report"; readonly report: VolumeReport }
  | { readonly type: "ask"; readonly ask: VolumeMessage }
  | { readonly type: "note"; readonly note: LogEvent }
  /** The export has started or changed its size or, with null, has stopped. */
  | { readonly type: "serving"; readonly export: NbdExport | null }
  | { readonly type: "vacated" }
  /** These clients do not know that their connections have ended. */
  | { readonly type: "orphaned"; readonly clients: readonly ConnectionEnds[] }
  | { readonly type: "flushed" }
  /** The Worker does not open its store itself, because it must serve even if that never returns. */
  | { readonly type: "storeWanted"; readonly path: string; readonly serial: number }
  | { readonly type: "attachments"; readonly attachments: readonly AttachmentStatus[] }
  /** A client to hand over to the Worker of another volume. */
  | { readonly type: "pass"; readonly client: PassedClient }
  /**
   * Asks the main thread to start TLS on `fd` and relay the plaintext through `plain`. It takes
   * ownership of both.
   */
  | { readonly type: "tls"; readonly fd: number; readonly plain: number }
  /** The last message after a normal end. All descriptors have been closed. */
  | { readonly type: "ended" }
  /** The last message of a Worker that has failed to start or cannot continue. */
  | Fatal;

/** A task that may wait for a disk, and is therefore kept out of the threads that volumes share. */
export type DiskJob =
  | { readonly type: "lock"; readonly init: WorkerInit }
  | { readonly type: "release"; readonly init: WorkerInit; readonly release: DiskRelease };

/** The result of a {@linkcode DiskJob}. */
export type DiskResult =
  /**
   * `fileSystems` names the file systems that contain the replica, and is empty for block devices.
   */
  | { readonly type: "locked"; readonly replica: LockedReplica; readonly fileSystems: string }
  | { readonly type: "released" }
  | Fatal;

/** The volume cannot be opened or served. */
export interface Fatal {
  readonly type: "fatal";
  readonly reason: string;
  readonly cause: Cause;
  /** A shared thread could not create or use the io_uring of the volume. */
  readonly ringFailed?: true;
}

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

/** A message from a shared thread about one of its volumes. The last one includes `release`. */
export interface SharedMessage {
  readonly id: number;
  readonly message: WorkerMessage;
  readonly release?: DiskRelease;
}

/** The first message of every Worker. What is posted to it earlier would be lost. */
export const LOADED = "loaded";

/** The maximum size of a command's JSON, which is far larger than any real command. */
export const MAX_COMMAND_BYTES = 1 << 20;

/** Encodes a command for the socket pair: a 4-byte big-endian length, followed by JSON. */
export function encodeCommand(command: unknown): Uint8Array<ArrayBuffer> {
  const json = new TextEncoder().encode(JSON.stringify(command));
  if (json.length > MAX_COMMAND_BYTES) {
    throw new RangeError(`a command of ${json.length} bytes is longer than ${MAX_COMMAND_BYTES}`);
  }
  const bytes = new Uint8Array(4 + json.length);
  new DataView(bytes.buffer).setUint32(0, json.length);
  bytes.set(json, 4);
  return bytes;
}

/** Reassembles commands from the byte stream of the socket pair. */
export class CommandReader<Command = WorkerCommand> {
  #pending = new Uint8Array(0);

  /** Appends a copy of the received bytes, and calls `handle` for each complete command. */
  push(bytes: Uint8Array, handle: (command: Command) => void): void {
    const joined = new Uint8Array(this.#pending.length + bytes.length);
    joined.set(this.#pending);
    joined.set(bytes, this.#pending.length);
    const view = new DataView(joined.buffer);
    let at = 0;
    while (joined.length - at >= 4) {
      const length = view.getUint32(at);
      if (length > MAX_COMMAND_BYTES) throw new Error(`invalid command length ${length}`);
      if (joined.length - at < 4 + length) break;
      const json = new TextDecoder().decode(joined.subarray(at + 4, at + 4 + length));
      at += 4 + length;
      handle(JSON.parse(json) as Command);
    }
    this.#pending = joined.slice(at);
  }
}
