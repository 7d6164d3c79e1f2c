/**
 * The interfaces of the pure volume: its inputs, and the narrow interface through which it acts.
 *
 * A `Volume` is one node's replica of one volume. The data plane (a Worker in production, the
 * simulator in tests) passes it client requests, disk completions, replication frames and cluster
 * commands, and carries out its calls on {@linkcode VolumeIo}. Every call that takes a `tag` is
 * completed exactly once by `done(tag, errno)`. The volume never reads payloads: it passes handles
 * of buffers that the data plane owns. Nothing is allocated per request on the hot path.
 *
 * @module
 */
import type { LinkProtection } from "../protocol/link_protection.ts";
import type { Cause } from "../base/causes.ts";
import type { SlowParts } from "../protocol/slow_parts.ts";
import type { LogEvent, ReplicaReport, VolumeRecord } from "../protocol/messages.ts";
import type {
  ReplicationProtocol,
  ResyncSettings,
  SplitBrainPolicy,
  VerifySettings,
} from "../config/types.ts";
import type { BlockSums } from "../wire/block_frames.ts";
import type { ControlMessage, SplitView } from "../wire/link_frames.ts";
import type { DataHeader } from "../wire/replication.ts";
import type { LayerCommand, LayerHooks, SnapshotsReport } from "./layer_types.ts";
import type { VerifyResult } from "../wire/audit.ts";
import type { IntegrityReport, RepairOrder, SealStore } from "./integrity_types.ts";

/** Index of a buffer of the data plane; -1 for none. */
export type BufferHandle = number;

/** The kinds of client requests. READ and WRITE carry a buffer. */
export const enum RequestKind {
  Read = 0,
  Write = 1,
  Flush = 2,
  Trim = 3,
  /** WRITE_ZEROES; the range may be deallocated. */
  Zero = 4,
  /** WRITE_ZEROES with NO_HOLE: the range stays allocated. */
  ZeroAllocated = 5,
}

/** The connection states, with the names that DRBD uses. */
export type ConnectionState =
  | "StandAlone"
  | "Connecting"
  | "Connected"
  | "SyncSource"
  | "SyncTarget"
  | "VerifySource"
  | "VerifyTarget";

/** The narrow interface through which a volume acts. Offsets and lengths in bytes. */
export interface VolumeIo {
  /** Present if the disk operations pass through the snapshot layer. */
  readonly layer?: LayerHooks;
  /** Without it, no extent is sealed. */
  readonly seals?: SealStore | undefined;
  /** Reads from the data area of the local disk. `fromMedium` bypasses the page cache. */
  read(
    tag: number,
    offset: number,
    length: number,
    buffer: BufferHandle,
    bufferOffset: number,
    fromMedium?: boolean,
  ): void;
  /**
   * Writes to the data area. With `durable` (FUA), the write completes only when it is on stable
   * storage. A write that `restores` damaged blocks does not change the content of the volume.
   */
  write(
    tag: number,
    offset: number,
    length: number,
    buffer: BufferHandle,
    bufferOffset: number,
    durable: boolean,
    restores?: boolean,
  ): void;
  /**
   * Deallocates a range of the data area. It must read as zeroes afterwards, although NBD does not
   * require that.
   */
  discard(tag: number, offset: number, length: number): void;
  /** Makes a range of the data area read as zeroes. */
  zero(tag: number, offset: number, length: number, keepAllocated: boolean): void;
  /** Makes all completed writes durable. */
  flush(tag: number): void;
  /**
   * Durably writes at an offset in the metadata region. The bytes are copied before this returns.
   */
  writeMeta(tag: number, offset: number, bytes: Uint8Array): void;
  /** A counter that has changed since the last call if the disk has worked on its outstanding I/O. */
  diskWork(): number;
  /**
   * Ensures that the disks have space for `size` bytes of data and `metadata` bytes of metadata,
   * extending backing files if necessary. Returns null, or the problem and its fix.
   */
  ensureSpace(size: number, metadata: number): string | null;

  /**
   * Connects to the peer with this index in `VolumeInit.peers`. The result is reported by
   * `connected` or `disconnected`.
   */
  dial(peer: number): void;
  /**
   * Closes the connection. The volume receives no further frames from it, and no `disconnected`.
   */
  hangUp(peer: number): void;
  /**
   * Sends a data frame, in order with control frames. The payload of WRITE, RESYNC and DATA starts
   * at offset `at` in the buffer. In frames for a batch of blocks, `head` precedes the payload.
   */
  sendData(
    peer: number,
    header: DataHeader,
    buffer?: BufferHandle,
    at?: number,
    head?: Uint8Array,
  ): void;
  /** Sends a control frame, in order with data frames. */
  sendControl(peer: number, message: ControlMessage): void;

  /** Computes the checksums of the first `blocks` blocks of a buffer. */
  sums(buffer: BufferHandle, blocks: number): BlockSums;
  /** Computes one SHA-256 over all blocks of a buffer for which `picks` is 1. */
  digest(buffer: BufferHandle, picks: Uint8Array): Uint8Array;
  /** Moves the blocks for which `picks` is 1 to the front of the buffer, in order. */
  gather(buffer: BufferHandle, picks: Uint8Array): void;

  /**
   * Allocates a buffer for internal use. Returns -1 if none is free, and calls `bufferFree` later.
   */
  acquire(length: number): BufferHandle;
  /**
   * Releases an acquired buffer, or that of a received frame. Outstanding I/O holds its own
   * reference.
   */
  release(buffer: BufferHandle): void;

  /**
   * Reports progress on a client request: one of its chunks was submitted, or the resync that it
   * waits for has advanced. This feeds the latency statistics and resets the request's timeout.
   */
  began?(request: number): void;
  /**
   * Asks for a tick at this time, in place of an earlier such request. A later tick costs only
   * speed.
   */
  wakeAt?(time: number): void;
  /** Copies bytes from one buffer to another. */
  copy(
    from: BufferHandle,
    fromOffset: number,
    to: BufferHandle,
    toOffset: number,
    length: number,
  ): void;

  /**
   * Replaces the buffer of a client's READ, because a hung disk may still write to the old one.
   * Returns the new buffer, or -1 if none is free.
   */
  replaceBuffer(request: number): BufferHandle;

  /**
   * Answers a client request with an errno, or 0 for success. The data of a READ is in the
   * request's buffer.
   */
  answer(request: number, errno: number): void;

  /** Sends the replica's state to the agent, which passes it to the cluster core. */
  report(report: VolumeReport): void;
  /** Sends a request to the cluster, or the reply to one of its commands. */
  sendToCluster(ask: VolumeMessage): void;
  /** Logs an event. */
  note(note: LogEvent): void;
}

/** A replica's report to the cluster, extended with the details that the status shows. */
export interface VolumeReport extends ReplicaReport {
  /** The current size of the replica in bytes. */
  readonly size: number;
  /** Present while the replica is smaller than its configured size. */
  readonly growth?: GrowthReport;
  /** The memory usage in bytes. */
  readonly memory: { readonly bitmap: number; readonly log: number };
  readonly frozen: boolean;
  /** See the superblock. A Primary has one only if it serves attachments. */
  readonly continuity?: string;
  /** Why the replica is disconnected and stays so until an operator intervenes. */
  readonly standAlone?: string;
  /** Present if a split brain has been detected. */
  readonly split?: SplitBrain;
  /**
   * Whether an operator has allowed this replica to be overwritten with the other replica's data.
   */
  readonly discard?: boolean;
  /** The last verification that either replica completed as Primary. */
  readonly verified?: VerifyResult;
  /** A verification has found a difference that has not been repaired. */
  readonly differs?: boolean;
  readonly integrity?: IntegrityReport;
  /** Why the local disk is no longer used. */
  readonly failure?: string;
  readonly failureCause?: Cause;
  /** Whether the disk failure may have lost writes that had already completed. */
  readonly cacheLost?: boolean;
  /** Writes are waiting for free space on the disk. */
  readonly full?: true;
  /** Requests are waiting for a disk that has completed none for 10 s. */
  readonly unresponsive?: true;
  /**
   * Whether the local disk has failed and clients are, or will soon be, served from the peer's
   * disk.
   */
  readonly throughPeer: boolean;
  readonly peers: readonly PeerReport[];
  /** Added by the data plane. */
  readonly slow?: SlowParts;
  /** Added by the snapshot layer. */
  readonly store?: SnapshotsReport;
}

/** A pending resize. */
export interface GrowthReport {
  /** The configured size in bytes. */
  readonly size: number;
  /** The problem that delays it, with its fix. Null if no problem is known. */
  readonly problem: string | null;
}

/** The state of one peer, as reported by this replica. */
export interface PeerReport {
  readonly node: string;
  readonly connection: ConnectionState;
  readonly disk: string;
  readonly outOfSyncBytes: number;
  /** Why the last connection failed. It is being retried. */
  readonly why?: string;
  /** How the link is protected, while it is open. */
  readonly protection?: LinkProtection;
  /** Describes a problem with the network path, such as an MTU mismatch. */
  readonly path?: string;
  /** Present during a resync. */
  readonly resync?: WalkProgress;
  /** Present during a verification. */
  readonly verify?: WalkProgress;
}

/** Describes a split brain, in which each replica has writes that the other lacks. */
export interface SplitBrain {
  readonly reason: string;
  /** An upper bound on the number of differing blocks, or null if any block may differ. */
  readonly blocks: number | null;
  readonly own: SplitView;
  readonly peer: SplitView;
}

export type { VerifyResult };

/** The progress of a resync or a verification. */
export interface WalkProgress {
  readonly doneBytes: number;
  readonly totalBytes: number;
  /** Averaged over about one second. */
  readonly bytesPerSecond: number;
  /** The part of the remaining bytes that the Primary cannot read, if any. */
  readonly unreadableBytes?: number;
}

/**
 * The messages from a volume to the cluster: requests to change the in-sync set, and replies to
 * commands.
 */
export type VolumeMessage =
  | {
    readonly type: "shrink" | "grow";
    readonly epoch: number;
    readonly replicaId: string;
    readonly reason: string;
    /**
     * The version of the newest record that the volume knows. Any later record shows the outcome of
     * the request.
     */
    readonly version: number;
  }
  /**
   * The reply to `mint`. With `unfit`, the replica has become Inconsistent, so this node must not
   * take the group.
   */
  | { readonly type: "minted"; readonly generation: string; readonly unfit?: true }
  | { readonly type: "promoted"; readonly epoch: number }
  /** The record or the superblock does not allow this replica to be Primary of that epoch. */
  | { readonly type: "promoteFailed"; readonly epoch: number; readonly reason: string }
  /**
   * The replica is Secondary. `clean` means that all requests were finished and flushed on all
   * members.
   */
  | { readonly type: "demoted"; readonly epoch: number; readonly clean: boolean }
  /** The reply to an operator command. `error` is null if the command was executed or started. */
  | { readonly type: "operated"; readonly id: number; readonly error: string | null }
  /** From the snapshot layer: an administrator on the other node wants a snapshot. */
  | {
    readonly type: "snapshotWanted";
    readonly id: string;
    readonly what: string;
    readonly name: string;
    readonly together?: readonly string[];
  }
  /** The reply to `close`. The Worker may now end. */
  | { readonly type: "closed" };

/** The operator commands for the replica on one node. */
export const VOLUME_OPERATIONS = [
  "connect",
  "disconnect",
  "discard",
  "accept",
  "verify",
  "verify-repair",
  "verify-cancel",
  "repair",
  "clear-errors",
  "resize",
] as const;
/** One of {@linkcode VOLUME_OPERATIONS}. */
export type VolumeOperation = typeof VOLUME_OPERATIONS[number];

/** The heartbeats of the other replica's node have stopped. */
export interface PeerDown {
  /** The session ends if a message to that node has also been unanswered for these milliseconds. */
  readonly patience: number;
  /** The node is not dead yet, so the session ends only if a client is waiting. */
  readonly isEarly: boolean;
}

/** The commands that the cluster and the agent send to a volume. */
export type ReplicaCommand =
  | {
    readonly type: "promote";
    readonly epoch: number;
    /** Version of the group's record. */
    readonly version: number;
    /**
     * Null if the record was not read from a quorum. The replica can then only resume an epoch
     * under its `sole` mark.
     */
    readonly lineage: string | null;
    /** In this epoch, the clients are attachments. */
    readonly shared?: boolean;
    readonly record: VolumeRecord;
  }
  | { readonly type: "demote"; readonly forced: boolean }
  /**
   * The newest known-chosen record of the group. `mine` means that this agent process owns the
   * epoch.
   */
  | {
    readonly type: "record";
    readonly epoch: number;
    /** The version of the record. A record older than one that was already received is ignored. */
    readonly version: number;
    readonly mine: boolean;
    readonly record: VolumeRecord;
  }
  /**
   * Stores a new pending generation. `epoch` is set if this node is about to take the group, see
   * `roles/pending_generation.ts`.
   */
  | { readonly type: "mint"; readonly generation: string; readonly epoch?: number }
  /**
   * The disk is a copy of the replica of `node`, which is empty if unknown. See
   * `replica_identity.ts`.
   */
  | { readonly type: "disown"; readonly node: string }
  /** No volume of the group has writes of its own on this node: the replica may be overwritten. */
  | { readonly type: "giveWay" }
  | { readonly type: "peerDown" } & PeerDown
  /** An operator command, which is answered by `operated`. */
  | { readonly type: "operate"; readonly id: number; readonly what: VolumeOperation } & RepairOrder
  /** Only for a volume with the snapshot layer, which answers by `operated`. */
  | { readonly type: "snapshot"; readonly id: number } & LayerCommand
  /** The volume has left its group. The versions of the next group's records are unrelated. */
  | { readonly type: "leaveGroup" }
  | { readonly type: "tune"; readonly settings: VolumeTuning }
  /** The configured size, in bytes, has changed. */
  | { readonly type: "resize"; readonly size: number }
  /**
   * The other replica is now on this node. The name does not affect the resync, which depends on
   * replica ids.
   */
  | { readonly type: "peer"; readonly node: string }
  /**
   * Sets this volume's share of the node's rate for resyncs and verifications, in bytes per second.
   * Null means no limit.
   */
  | { readonly type: "pace"; readonly ceiling: number | null }
  /** Closes the replica and marks its superblock clean. It should have been demoted first. */
  | { readonly type: "close" };

/** The parameters with which a volume is opened. */
export interface VolumeInit {
  readonly name: string;
  readonly node: string;
  /** The configured size in bytes. A smaller replica is grown to it. */
  readonly size: number;
  /**
   * Whether the metadata follows the data on the same disk, so that it must move when the volume
   * grows.
   */
  readonly internalMetadata: boolean;
  readonly protocol: ReplicationProtocol;
  readonly soleBoot: boolean;
  readonly timeout: number;
  readonly resync: ResyncSettings;
  readonly verify: VerifySettings;
  readonly afterSplitBrain: SplitBrainPolicy;
  /** The quorum mode is `survivor`, see `history/own_writes.ts`. */
  readonly survivor?: boolean;
  /**
   * The wall-clock time at `now`, in milliseconds since 1970. It may be wrong, so no guarantee
   * depends on it.
   */
  readonly wallClock: number;
  /** How a Primary reacts to a failure of its disk. */
  readonly onIoError: "detach" | "hand-over";
  /**
   * A disk that completes none of its outstanding I/O for this many milliseconds is considered
   * failed.
   */
  readonly diskTimeout: number;
  /** Whether the disk is read periodically, so that its failure is noticed without clients. */
  readonly probesDisk?: boolean;
  /** The pages of the metadata that could not be read. */
  readonly unreadablePages?: number;
  /** The nodes of the other replicas. Arguments named `peer` are indexes into this list. */
  readonly peers: readonly string[];
  /** The Linux boot id, which distinguishes a restart of the agent from a reboot. */
  readonly bootId: string;
  /** Whether a power failure can lose writes that have completed but have not been flushed. */
  readonly volatileCache: boolean;
  /** The value of `VolumeReport.cacheLost` when the replica was last open. */
  readonly cacheLost?: boolean;
  /** Why the agent believes that another program has used the disk since it was last open. */
  readonly changed?: string;
  /** Identifies the checksums by which the agent finds that out after a crash. */
  readonly watch?: string;
  /** Nothing proves the `changed` disk wrong, so it may serve if the other replica is no better. */
  readonly isPlausible?: boolean;
  /** Whether the agent keeps the binding between the `meta_disk` and the data disk up to date. */
  readonly bound?: boolean;
  /**
   * 64 new random bits in hexadecimal, which become the storage incarnation if that must change.
   */
  readonly freshStorage: string;
  /** A random value from which sessions are numbered. */
  readonly sessionSeed: number;
  /** The current monotonic time in milliseconds. */
  readonly now: number;
}

/** The settings that can change while the replica is open. */
export type VolumeTuning = Pick<
  VolumeInit,
  "soleBoot" | "timeout" | "resync" | "verify" | "afterSplitBrain" | "onIoError" | "diskTimeout"
>;
