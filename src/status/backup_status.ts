/** The part of the status document that describes scheduled backups. */

/** Only the node that is responsible for a volume's backups reports this. */
export interface BackupStatus {
  /** When the snapshot of the newest known backup was taken, in milliseconds since 1970. */
  readonly newestAt: number | null;
  readonly running: boolean;
  /** Whether there has been no backup for twice the configured interval. */
  readonly overdue: boolean;
  /** The backups that the last verification on this node found to be damaged. */
  readonly damaged: readonly number[];
  /** Why the last attempt failed. */
  readonly failure?: string;
}
