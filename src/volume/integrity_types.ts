/** The interfaces of a volume that concern damaged blocks, scrubs and seals. */

/** The faults of one disk since its replica was created. */
export interface DiskErrors {
  /** The read requests that have failed. */
  readonly readErrors: number;
  /** The blocks for which the disk returned wrong data without an error. */
  readonly corruptBlocks: number;
  /** The blocks that were rewritten with the other replica's data, and read back. */
  readonly repairedBlocks: number;
  /** In milliseconds since 1970. It is 0 without errors, and after they have been cleared. */
  readonly lastErrorAt: number;
}

/** What one replica knows about the integrity of the volume. */
export interface IntegrityReport extends DiskErrors {
  /** The disk has had errors recently, and no administrator has cleared them. */
  readonly failing: boolean;
  /** The numbers of the blocks that no replica can supply, in ascending order. */
  readonly lost: readonly number[];
  /** The blocks that differ and wait for a choice: pairs of first and count. */
  readonly disputed: readonly number[];
  /** More blocks differ than `disputed` lists. */
  readonly unlisted: boolean;
  /** Like `disputed`, for the blocks that contradict their checksum. Absent if there are none. */
  readonly mismatched?: readonly number[];
  /** Whether blocks are being examined or repaired. */
  readonly repairing: boolean;
  /** The part of the volume that has checksums. */
  readonly coveredBytes: number;
  /** When the next scrub is due, in milliseconds since 1970. Null without a schedule. */
  readonly nextScrubAt: number | null;
  /** A scrub has been due for a whole interval, and is not running. */
  readonly overdue: boolean;
}

/** An administrator's decision about damaged blocks. Without one, they are only examined again. */
export interface RepairOrder {
  /** The node whose version of the listed blocks is kept. */
  readonly keep?: string;
  /** Lost blocks are overwritten with zeroes. */
  readonly zero?: boolean;
  /** Limits the decision to this block. */
  readonly block?: number;
}

/** Stores the checksums of sealed extents. It may lose or damage any record at any time. */
export interface SealStore {
  /** Whether the store had no records when it was opened. */
  readonly isNew: boolean;
  /** `done` is called after this has returned, and within a few seconds. */
  load(extent: number, done: (sums: Uint32Array | null) => void): void;
  /** `failed` may be called at once or later. `replaces` receives any earlier record. */
  save(
    extent: number,
    sums: Uint32Array,
    failed: () => void,
    replaces: (old: Uint32Array) => void,
  ): void;
}
