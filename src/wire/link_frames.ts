/** The types of the messages that two replicas exchange on a replication link. */
import type { Audit } from "./audit.ts";
import type { ReplicationProtocol } from "../config/types.ts";
import type { SnapshotMessage } from "./snapshot_frames.ts";
import type { AttachmentMessage } from "./attachment_frames.ts";

/** Data frames of the replication link. The codec is `wire/replication.ts`. */
export const enum FrameKind {
  Write = 1,
  Wrote = 2,
  Flush = 3,
  Flushed = 4,
  Resync = 5,
  Resynced = 6,
  Trim = 7,
  Zero = 8,
  ZeroAllocated = 9,
  /** Checksums of the source's blocks. */
  Sums = 10,
  /** Answer to SUMS: which of the blocks differ. */
  Differs = 11,
  /** Asks for data of the replica's disk. */
  Read = 12,
  /** Answer to READ. */
  Data = 13,
}

/** Generation identifiers of a replica, hex, as in DRBD: present data, since when a peer is missing, past. */
export interface Generations {
  readonly current: string;
  /** The generation that the absent peer last shared; empty when none is absent. */
  readonly bitmap: string;
  /** Newest first, a few. */
  readonly history: readonly string[];
}

/** What a side of a parting holds. */
export interface SplitView {
  /** Blocks written since both were the same, as far as they are known. */
  readonly dirtyBlocks: number;
  /** Wall clock of its newest write as Primary, to half a minute; 0: none, or not known. */
  readonly lastWrite: number;
  /** Wall clock of its last promotion; 0: never, or not known. */
  readonly primarySince: number;
}

/** A client's connection over TCP, as its server sees it. */
export interface ClientEnds {
  readonly local: { readonly host: string; readonly port: number };
  readonly peer: { readonly host: string; readonly port: number };
}

/** Control frames: rare, JSON on the wire, in FIFO order with the data frames of the session. */
export type ControlMessage =
  /** Primary → replica, first frame after authentication. */
  | {
    readonly type: "HELLO";
    readonly volume: string;
    readonly size: number;
    readonly epoch: number;
    readonly lineage: string;
    readonly replicaId: string;
    readonly generations: Generations;
    readonly dirtyBlocks: number;
    readonly storage: string;
    readonly lastWrite?: number;
    readonly primarySince?: number;
    readonly protocol: ReplicationProtocol;
    /** Only for a shared volume, see the superblock. */
    readonly continuity?: string;
    /** Minted by the Primary for this session. */
    readonly session: number;
  }
  /** Replica → Primary: it has demoted itself, drained its disk and persisted the epoch. */
  | {
    readonly type: "WELCOME";
    readonly epoch: number;
    readonly lineage: string;
    readonly replicaId: string;
    readonly generations: Generations;
    readonly dirtyBlocks: number;
    readonly storage: string;
    readonly inconsistent: boolean;
    readonly unclean: boolean;
    /** Never written by us: nothing would be lost by a full resync. */
    readonly blank: boolean;
    readonly lastWrite?: number;
    readonly primarySince?: number;
    /** A person said there that its data may be given up. */
    readonly discard?: boolean;
    /** No volume of its group has acknowledged a write since `generations.bitmap`. */
    readonly givesWay?: boolean;
    readonly audit?: Audit;
    /** See the superblock's. */
    readonly mark?: number;
    readonly session: number;
  }
  /** Replica → Primary: lower epoch, other lineage, other size…; the Primary reads the register. */
  | {
    readonly type: "DECLINE";
    readonly why: string;
    readonly epoch: number;
    /** It has data of another history: what it holds. */
    readonly parted?: SplitView;
  }
  /** Source → target: both have data of their own. The target hangs up. */
  | {
    readonly type: "SPLIT";
    readonly session: number;
    readonly why: string;
    /** The dirty blocks of both name every difference. */
    readonly tracked: boolean;
    readonly source: SplitView;
  }
  /** Dirty blocks of the sender as runs [first block, count, first, count, …]; `last` ends the list. */
  | {
    readonly type: "DIRTY";
    readonly session: number;
    readonly runs: readonly number[];
    readonly last: boolean;
  }
  /** Source → target: which resync follows; the target is Inconsistent (durably) before it answers. */
  | {
    readonly type: "SYNC";
    readonly session: number;
    readonly inconsistent: boolean;
    readonly blocks: number;
    readonly audit?: Audit;
  }
  | { readonly type: "SYNCREADY"; readonly session: number }
  | {
    readonly type: "JOIN";
    readonly session: number;
    readonly epoch: number;
    readonly generations: Generations;
  }
  | { readonly type: "JOINED"; readonly session: number; readonly epoch: number }
  /** Primary → replicas: the known-chosen set, so that both sides show the same. */
  | {
    readonly type: "RECORD";
    readonly session: number;
    readonly epoch: number;
    readonly generation: string;
    readonly upToDate: readonly string[];
    readonly audit?: Audit;
    /** To be written down. */
    readonly mark?: number;
  }
  /**
   * Primary → replica: its own disk has failed. The replica takes all blocks as dirty about it, durably,
   * before it answers. Also in place of SYNC in a later session.
   */
  | { readonly type: "DETACH"; readonly session: number; readonly epoch: number }
  | { readonly type: "DETACHED"; readonly session: number }
  /** Replica → Primary: what this READ asked for cannot be read here. */
  | { readonly type: "UNREADABLE"; readonly session: number; readonly seq: number }
  /** Primary → replica: it is to hold `size` bytes, and zeroes from `from` on, where the Primary ends now. */
  | {
    readonly type: "RESIZE";
    readonly session: number;
    readonly from: number;
    readonly size: number;
  }
  /** Replica → Primary: it does, durably, or what stands against it. */
  | { readonly type: "RESIZED"; readonly session: number; readonly problem: string | null }
  | { readonly type: "PING" | "PONG"; readonly session: number }
  /** Replica → Primary, from one data plane to the other: its disk would write a TRIM as zeroes. */
  | { readonly type: "NO_HOLES" }
  /** Primary → replica, from one data plane to the other: its clients over TCP. */
  | { readonly type: "CLIENTS"; readonly clients: readonly ClientEnds[] }
  | AttachmentMessage
  | SnapshotMessage;
