/** The interfaces between a volume, its optional snapshot layer (`src/snapshot`) and the agent. */
import type { Cause } from "../base/causes.ts";
import type { LogEvent } from "../protocol/messages.ts";
import type { Audit } from "../wire/audit.ts";
import type { CopyMemory } from "../wire/copy_memory.ts";
import type { History } from "../wire/copy_origin.ts";
import type { Generations } from "../wire/link_frames.ts";
import type {
  Copied,
  SnapshotAction,
  SnapshotLabel,
  StoreReport,
} from "../wire/snapshot_frames.ts";

/** The part of the superblock that describes the past of the replica's data. */
export interface DataHistory {
  readonly generations: Generations;
  readonly unwrittenSince?: string | undefined;
  readonly audit?: Audit | undefined;
  readonly overwritten?: number | undefined;
  readonly copied?: Copied | undefined;
  /** The replica has been closed. */
  readonly clean: boolean;
}

/** The methods of the snapshot layer that the volume calls. */
export interface LayerHooks {
  /** Called once, before any I/O. */
  bind(port: LayerPort): void;
  /**
   * Called before a resync, which makes the replica Inconsistent once `proceed` is called.
   * `discards` is true if the resync discards the replica's changes after a split brain.
   */
  beforeResync(discards: boolean, proceed: () => void): void;
  /** A repair will overwrite blocks that a verification found to differ. */
  beforeRepair(proceed: () => void): void;
  /** Records the void block at this offset as a gap in the snapshots. `done` may run at once. */
  unshare(offset: number, done: () => void): void;
  /** Whether a write may use space in the store of the other replica. */
  peerMayHaveSnapshots(): boolean;
}

/**
 * The volume's methods that the snapshot layer calls. Their callbacks never run if the disk fails.
 */
export interface LayerPort {
  /** Whether the recovery after the start has finished. */
  isOpen(): boolean;
  /** Whether the last report is out of date, so that another one is about to follow. */
  willReport(): boolean;
  /** Whether the disk is no longer used. */
  hasFailed(): boolean;
  /** Whether the replica is Primary and acknowledges writes. */
  isServing(): boolean;
  /** Whether the replica is Inconsistent, or would be after a crash. */
  isInconsistent(): boolean;
  /** Milliseconds since 1970. */
  wall(): number;
  /** The size of the volume in bytes. */
  size(): number;
  /** Why no snapshot can be taken now, or null. */
  obstacle(): string | null;
  /** The session, if the peer has received or will receive every write so far. Otherwise 0. */
  mirroredSession(): number;
  /** The session whose writes this replica applies, or 0. */
  followedSession(): number;
  /** See `Superblock.store`. */
  token(): string | undefined;
  /** Changes the token durably. */
  setToken(token: string | undefined, done: () => void): void;
  /** See `Superblock.rollback`. */
  rollback(): string | undefined;
  /** Changes that mark durably. */
  setRollback(name: string | undefined, done: () => void): void;
  /** Includes changes that are not durable yet. */
  history(): DataHistory;
  /** See `Superblock.copied`. */
  setCopied(copied: Copied | undefined, done?: () => void): void;
  /** The worst entry of the damage list for a range of bytes. See `disk/damage_list.ts`. */
  damageIn(offset: number, length: number): "void" | "mismatched" | "listed" | null;
  /**
   * The seal of a chunk that has not been written since `cut`, although its extent may have been.
   * Seals and snapshots have chunks of the same size.
   */
  sealOf(chunk: number): "confirmed" | "unconfirmed" | null;
  /** The stamp of that seal, or 0. */
  stampOf(chunk: number): number;
  /** Compares the checksums of a chunk's blocks with that seal. `done` may be called at once. */
  check(chunk: number, crcs: Uint32Array, done: (isWrong: boolean) => void): void;
  /**
   * A chunk still contradicts its seal after `heal`. Records that and returns true, or drops the seal
   * if it is unconfirmed.
   */
  upholdSeal(chunk: number): boolean;
  /** The seals that earlier writes have broken no longer count, as when a snapshot begins. */
  cut(): void;
  /** A preserved chunk was wrong. `written` is the mask of its blocks that have been replaced. */
  preservedWrong(chunk: number, written: number): void;
  /** Counts and logs a failed read of a chunk. */
  readFailed(chunk: number): void;
  /** Has a chunk examined and repaired. That waits for all writes to the chunk. */
  heal(chunk: number, done?: () => void): void;
  /** Whether the peer is connected, and can be asked for the blocks of its snapshots. */
  peerLends(): boolean;
  /** Flushes the disk. */
  flush(done: () => void): void;
  /** Logs an event of the volume. */
  note(
    level: LogEvent["level"],
    rule: LogEvent["rule"],
    text: string,
    known?: LogEvent["known"],
  ): void;
}

/** The latest rollback that this node has led. */
export interface RollbackProgress {
  /** Present while the rollback runs. */
  readonly rollingBack?: { readonly doneBytes: number; readonly totalBytes: number };
  /** Why the rollback stopped before its end. */
  readonly rollbackFailure?: string;
}

/** The snapshots of a volume as one node sees them. */
export interface SnapshotsReport extends StoreReport, RollbackProgress, History {
  readonly failureCause?: Cause;
  /** The number of snapshots that were lost since the replica was opened. */
  readonly droppedTotal: number;
  /** Describes the latest loss, until an administrator creates another snapshot. */
  readonly lastDrop?: string;
  /** The store has failed or is silent, and the kernel has not yet finished its operations. */
  readonly hung?: true;
  /** The store of the other replica, while it is connected. */
  readonly peer?: StoreReport;
}

/** Ends a rollback before it writes: after its checks, or after it has marked the volume. */
export type RollbackStage = "check" | "mark";

/** A command from the agent to the snapshot layer. */
export type LayerCommand =
  /** Takes a snapshot on the Primary, and on the Secondary if it is in sync. */
  | {
    readonly what: "cut";
    readonly label: Omit<SnapshotLabel, "size">;
    /** The cut is refused unless the hold for it has lasted until now. */
    readonly held?: boolean;
  }
  /** Holds new requests until the cut of the snapshot with this id, for a limited time. */
  | { readonly what: "hold"; readonly snapshot: string }
  /** Does nothing. Its reply shows that an earlier cut has its place among the writes. */
  | { readonly what: "ping" }
  | { readonly what: "delete"; readonly name: string }
  /** Begins a rollback. With `undo`, the present state is first kept as a snapshot. */
  | {
    readonly what: "rollback";
    readonly name: string;
    readonly undo: boolean;
    readonly stage?: RollbackStage;
  }
  /** Sets the mark of a rollback for the restore of the backup with this id. */
  | { readonly what: "restore"; readonly name: string }
  /** Removes the mark of an unfinished rollback. */
  | { readonly what: "abandon" }
  /** Asks the agent of the Primary to create a snapshot. */
  | {
    readonly what: "forward";
    readonly action: SnapshotAction;
    readonly name: string;
    readonly together?: readonly string[];
  }
  /** Stores the next version of the memory on the Primary, from which the Secondary takes it. */
  | { readonly what: "remember"; readonly kind: "backup" | "offsite"; readonly memory: CopyMemory }
  /** The result of a `snapshotWanted`. */
  | { readonly what: "reply"; readonly to: string; readonly problem: string | null };
