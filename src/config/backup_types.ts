/** The settings for backups and for the off-site copy. Intervals are milliseconds. */

/** Where data is sent, and how. */
export interface Destination {
  readonly to: string;
  readonly sshConfig?: string;
  /** The most bytes per second that are sent over ssh. */
  readonly rateMax?: number;
}

/** `[volumes.NAME.backup]`. */
export interface BackupSettings extends Destination {
  readonly every?: number;
  readonly keep: number;
  readonly verify: number | null;
}

/** `[volumes.NAME.offsite]`. */
export interface OffsiteSettings extends Destination {
  readonly every: number;
  readonly warnAfter: number;
  readonly verify: number | null;
}
