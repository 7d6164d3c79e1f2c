/**
 * The interfaces of the pure volume: its inputs, and the narrow interface through which it acts.
 *
 * A `Volume` is one node's replica of one volume. The data plane (a Worker in production, the
 * simulator in tests) passes it client requests, disk completions, replication frames and cluster
 * orders, and carries out its calls on {@linkcode VolumeIo}. Every call that takes a `tag` is
 * completed exactly once by `done(tag, errno)`. The volume never reads payloads: it passes handles
 * of buffers that the data plane owns. Nothing is allocated per request on the hot path.
 *
 * @module
 */
import type { Note, ReplicaReport, VolumeRecord } from "../protocol/messages.ts";
import type {
  ReplicationProtocol,
  ResyncSettings,
  SplitBrainPolicy,
  VerifySettings,
} from "../config/types.ts";
import type { BlockSums } from "../wire/block_frames.ts";
import type { ControlMessage, SplitView } from "../wire/link_frames.ts";
import type { DataHeader } from "../wire/replication.ts";
import type { LayerHooks, SnapshotOrder, SnapshotsReport } from "./layer_types.ts";

/** Index of a buffer of the data plane; -1 for none. */
export type BufferHandle = number;

/** What a client asks for. READ and WRITE carry a buffer. */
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

/** Connection states, in DRBD's words. */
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
  /** Local disk, data area. */
  read(
    tag: number,
    offset: number,
    length: number,
    buffer: BufferHandle,
    bufferOffset: number,
  ): void;
  /** `durable`: stable on the medium when done (FUA). */
  write(
    tag: number,
    offset: number,
    length: number,
    buffer: BufferHandle,
    bufferOffset: number,
    durable: boolean,
  ): void;
  /** Deallocates a range of the data area; it may read as anything afterwards, here as zeroes. */
  discard(tag: number, offset: number, length: number): void;
  /** Makes a range of the data area read as zeroes. */
  zero(tag: number, offset: number, length: number, keepAllocated: boolean): void;
  /** Everything completed before is stable when done. */
  flush(tag: number): void;
  /** Metadata, offset from its start; durable when done. The bytes are copied before this returns. */
  writeMeta(tag: number, offset: number, bytes: Uint8Array): void;
  /**
   * Is there room for a volume of `size` bytes with `metadata` bytes of metadata? Files are made longer.
   * Returns the problem and its fix, or null.
   */
  room(size: number, metadata: number): string | null;

  /** Open a connection to this peer (by index in `VolumeInit.peers`); `connected` or `disconnected` follows. */
  dial(peer: number): void;
  /** Close the connection; no frame of it is delivered afterwards. No `disconnected` follows. */
  hangUp(peer: number): void;
  /**
   * FIFO with `sendControl`. The data of WRITE, RESYNC and DATA are in the buffer from `at` on; `head`
   * precedes them in frames about scattered blocks.
   */
  sendData(
    peer: number,
    header: DataHeader,
    buffer?: BufferHandle,
    at?: number,
    head?: Uint8Array,
  ): void;
  /** A control frame; FIFO with `sendData`. */
  sendControl(peer: number, message: ControlMessage): void;

  /** Sums of the first `blocks` blocks of a buffer. */
  sums(buffer: BufferHandle, blocks: number): BlockSums;
  /** SHA-256 of the blocks of a buffer for which `picks` is 1, one after the other. */
  digest(buffer: BufferHandle, picks: Uint8Array): Uint8Array;
  /** Moves the blocks for which `picks` is 1 to the front of the buffer, in order. */
  gather(buffer: BufferHandle, picks: Uint8Array): void;

  /** A buffer for resync; -1 when none is free now: `bufferFree()` follows. */
  acquire(length: number): BufferHandle;
  /** Gives back an acquired buffer, or the buffer of a received frame. Pending I/O keeps its own hold. */
  release(buffer: BufferHandle): void;

  /**
   * Begins with a client's request, the disk is asked; or with a further part of it; or what it waits for
   * gets on. May be left out; time is taken by it.
   */
  began?(request: number): void;
  /** Copies bytes from one buffer to another. */
  copy(
    from: BufferHandle,
    fromOffset: number,
    to: BufferHandle,
    toOffset: number,
    length: number,
  ): void;

  /**
   * The kernel may yet write to the buffer of a client's READ: gives the request another one, and returns
   * it; -1: there is none.
   */
  renew(request: number): BufferHandle;

  /** Answers a client. For READ the data are in the request's buffer. errno 0: done. */
  answer(request: number, errno: number): void;

  /** To the cluster core, through the agent. */
  report(report: VolumeReport): void;
  /** Asks the cluster, or answers one of its orders. */
  ask(ask: VolumeAsk): void;
  /** One line for the log and the journal. */
  note(note: Note): void;
}

/** A replica's report, with what status shows of its peers. */
export interface VolumeReport extends ReplicaReport {
  /** Bytes that it holds. */
  readonly size: number;
  /** It is to hold more. */
  readonly growth?: GrowthReport;
  /** Memory that it takes, bytes. */
  readonly memory: { readonly bitmap: number; readonly log: number };
  readonly frozen: boolean;
  /** See the superblock. A Primary has one only if it serves attachments. */
  readonly continuity?: string;
  /** Why there is no connection, and none is tried. */
  readonly standAlone?: string;
  /** Both replicas have data of their own. */
  readonly split?: Split;
  /** The data here are to be given up for the other replica's. */
  readonly discard?: boolean;
  /** The last finished verify that this replica led as Primary. */
  readonly verified?: Verified;
  /** A verification has found a difference that has not been repaired. */
  readonly differs?: boolean;
  /** Why the own disk is not used any more. */
  readonly failure?: string;
  /** It failed in such a way that writes which it had completed may be lost. */
  readonly cacheLost?: boolean;
  /** Writes wait for room on the disk. */
  readonly full?: true;
  /** Requests are waiting for a disk that has completed none for 10 s. */
  readonly unresponsive?: true;
  /** The own disk has failed and clients are, or will soon be, served from the peer's. */
  readonly throughPeer: boolean;
  readonly peers: readonly PeerReport[];
  /** Added by the snapshot layer. */
  readonly store?: SnapshotsReport;
}

/** A growth that is still to come. */
export interface GrowthReport {
  /** Bytes, as in the configuration. */
  readonly size: number;
  /** The problem that delays it, with its fix. Null if no problem is known. */
  readonly problem: string | null;
}

/** One peer as this replica sees it. */
export interface PeerReport {
  readonly node: string;
  readonly connection: ConnectionState;
  readonly disk: string;
  readonly outOfSyncBytes: number;
  /** Why there is no connection now; it is tried again. */
  readonly why?: string;
  /** What is wrong with the network between. */
  readonly path?: string;
  /** During a resync. */
  readonly resync?: WalkProgress;
  /** During a verify. */
  readonly verify?: WalkProgress;
}

/** Two replicas that both have data of their own. */
export interface Split {
  readonly reason: string;
  /** At most so many blocks differ; null: perhaps all. */
  readonly blocks: number | null;
  readonly own: SplitView;
  readonly peer: SplitView;
}

/** Result of a verify. */
export interface Verified {
  /** Wall clock, milliseconds since 1970. */
  readonly at: number;
  /** Blocks that differed. */
  readonly differing: number;
  /** Whether they were then copied to the replica. */
  readonly repaired: boolean;
  /** Blocks that could not be read on the Primary, and so were not compared. */
  readonly unread?: number;
}

/** How far a resync or a verify is. */
export interface WalkProgress {
  readonly doneBytes: number;
  readonly totalBytes: number;
  /** Over the last second or so. */
  readonly bytesPerSecond: number;
  /** Of the rest, what the source cannot read, if anything. */
  readonly unreadableBytes?: number;
}

/** What a Primary's volume asks of the cluster. */
export type VolumeAsk =
  | {
    readonly type: "shrink" | "grow";
    readonly epoch: number;
    readonly replicaId: string;
    readonly reason: string;
    /** Of the newest record that the volume knows; a record of a higher version settles the ask. */
    readonly version: number;
  }
  /** `unfit`: the replica has become a mixture, and the take that it was for cannot be. */
  | { readonly type: "minted"; readonly generation: string; readonly unfit?: true }
  | { readonly type: "promoted"; readonly epoch: number }
  /** This replica may not be Primary of that epoch: the record or the superblock forbids it. */
  | { readonly type: "promoteFailed"; readonly epoch: number; readonly reason: string }
  /** `clean`: drained, flushed on all members, Secondary. */
  | { readonly type: "demoted"; readonly epoch: number; readonly clean: boolean }
  /** An operation of an operator was carried out or begun, or why not. */
  | { readonly type: "operated"; readonly id: number; readonly error: string | null }
  /** From the snapshot layer: an administrator on the other node wants a snapshot. */
  | {
    readonly type: "snapshotWanted";
    readonly id: string;
    readonly what: string;
    readonly name: string;
    readonly together?: readonly string[];
  }
  /** Clean mark written; the Worker may end. */
  | { readonly type: "closed" };

/** What an operator may want of a volume on one node. */
export const VOLUME_OPERATIONS = [
  "connect",
  "disconnect",
  "discard",
  "accept",
  "verify",
  "verify-repair",
  "verify-cancel",
  "resize",
] as const;
/** One of {@linkcode VOLUME_OPERATIONS}. */
export type VolumeOperation = typeof VOLUME_OPERATIONS[number];

/** Orders from the cluster. */
export type VolumeOrder =
  | {
    readonly type: "promote";
    readonly epoch: number;
    /** Version of the group's record. */
    readonly version: number;
    /** null: no quorum told it; then only the replica's own `sole` mark makes it Primary again. */
    readonly lineage: string | null;
    /** In this epoch, the clients are attachments. */
    readonly shared?: boolean;
    readonly record: VolumeRecord;
  }
  | { readonly type: "demote"; readonly forced: boolean }
  /** Newest known-chosen record of the group. `mine`: this run owns that epoch. */
  | {
    readonly type: "record";
    readonly epoch: number;
    /** Version of the group's record; older than one that was told before: ignored. */
    readonly version: number;
    readonly mine: boolean;
    readonly record: VolumeRecord;
  }
  /** `epoch`: of the take that it is for, see `roles/announced_take.ts`. */
  | { readonly type: "mint"; readonly generation: string; readonly epoch?: number }
  /** The disk is a copy, see `belonging.ts`. `node`: whose replica it holds; empty: nothing tells. */
  | { readonly type: "disown"; readonly node: string }
  /** No volume of the group has writes of its own on this node: the replica may be overwritten. */
  | { readonly type: "giveWay" }
  /** What an operator wants; answered by `operated`. */
  | { readonly type: "operate"; readonly id: number; readonly what: VolumeOperation }
  /** Only for a volume with the snapshot layer, which answers by `operated`. */
  | { readonly type: "snapshot"; readonly id: number } & SnapshotOrder
  /** The configuration gives the volume so many bytes now. */
  | { readonly type: "resize"; readonly size: number }
  /** The other replica is on this node now. A name is for people: what is copied follows from replica ids. */
  | { readonly type: "peer"; readonly node: string }
  /** Most bytes per second that resync and verify may take of what the node allows; null: no limit. */
  | { readonly type: "pace"; readonly ceiling: number | null }
  /** Clean stop of the agent: mark the superblock clean. Only after `demote`. */
  | { readonly type: "close" };

/** What a volume needs to know at the start. */
export interface VolumeInit {
  readonly name: string;
  readonly node: string;
  /** Bytes, as in the configuration; a replica that is smaller grows. */
  readonly size: number;
  /** The metadata stand behind the data, on the same disk, and so move when the volume grows. */
  readonly internalMetadata: boolean;
  readonly protocol: ReplicationProtocol;
  readonly soleBoot: boolean;
  readonly timeout: number;
  readonly resync: ResyncSettings;
  readonly verify: VerifySettings;
  readonly afterSplitBrain: SplitBrainPolicy;
  /** The quorum mode is `survivor`, see `history/own_writes.ts`. */
  readonly survivor?: boolean;
  /** Milliseconds since 1970 at `now`: for people, never for decisions between replicas' data. */
  readonly wallClock: number;
  /** What a Primary does whose own disk fails. */
  readonly onIoError: "detach" | "hand-over";
  /** Its disk has failed that has owed answers for so long and given none; milliseconds. */
  readonly diskTimeout: number;
  /** Other replicas' nodes; `peer` arguments are indexes into this list. */
  readonly peers: readonly string[];
  /** Linux boot id, to tell an agent's restart from a boot. */
  readonly bootId: string;
  /** The disk may lose completed writes at a power loss. */
  readonly volatileCache: boolean;
  /** `VolumeReport.cacheLost` of the last run. */
  readonly cacheLost?: boolean;
  /** Why the agent believes that another program has used the disk since it was last open. */
  readonly changed?: string;
  /** Identifies the checksums by which the agent finds that out after a crash. */
  readonly watch?: string;
  /** 64 random bits, hex, fresh at every start: becomes `storage` if that must be renewed. */
  readonly freshStorage: string;
  /** Random start of session numbers. */
  readonly sessionSeed: number;
  /** Monotonic milliseconds. */
  readonly now: number;
}
