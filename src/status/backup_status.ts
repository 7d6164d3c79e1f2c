/** The part of the status document that describes scheduled backups and the off-site copy. */

/**
 * The state of a volume's scheduled copies. Only the node that is responsible for them reports it.
 */
export interface BackupStatus {
  /** When the snapshot of the newest known backup was taken, in milliseconds since 1970. */
  readonly newestAt: number | null;
  readonly running: boolean;
  /** Whether the newest copy is older than twice `every`, or than `warn_after`. */
  readonly overdue: boolean;
  /** The backups that are known to be damaged. */
  readonly damaged: readonly number[];
  /** Why the last attempt failed. */
  readonly failure?: string;
}

/**
 * The state of the restore tests. A node reports it if it is responsible for them, or has run one.
 */
export interface RestoreTestStatus {
  /** When a test last passed on this node, in milliseconds since 1970. */
  readonly passedAt: number | null;
  /** The backup that passed that test. */
  readonly backup: number | null;
  readonly running: boolean;
  /** Whether no test has passed for twice `every`. */
  readonly overdue: boolean;
  /** Why the last test failed. */
  readonly failure?: string;
}

/** The codes of the problems that a node can see even if it does not make the copies. */
export type CopyProblem =
  | `${"backup" | "offsite"}-${"suspect" | "unmatched" | "missing"}`
  | "backup-foreign"
  | "backup-key-wrong";

/** The scheduled copies of one volume. */
export interface CopiesStatus {
  readonly backup?: BackupStatus;
  readonly offsite?: BackupStatus;
  readonly restoreTest?: RestoreTestStatus;
  readonly copyProblems?: readonly CopyProblem[];
}
