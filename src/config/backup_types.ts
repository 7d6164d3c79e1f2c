/** The settings for backups and for the off-site copy. Intervals are milliseconds. */

/** Where data is sent, and how. */
export interface Destination {
  readonly to: string;
  readonly sshConfig?: string;
  /** The most bytes per second that are sent over ssh or to S3. */
  readonly rateMax?: number;
}

/** A repository, with the files of its secrets. */
export interface RepositoryPlace extends Destination {
  readonly keyFile?: string;
  /** Set by `key_file = "none"`. */
  readonly declinesKey?: true;
  readonly credentialsFile?: string;
}

/** The settings in `[volumes.NAME.backup]`. */
export interface BackupSettings extends RepositoryPlace {
  readonly every?: number;
  /** A time of day. `every` is then a whole number of days. */
  readonly at?: string;
  readonly keep: number;
  readonly keepDaily?: number;
  readonly keepWeekly?: number;
  readonly keepMonthly?: number;
  /** Null means that the default interval applies, unless `neverVerify` is set. */
  readonly verify: number | null;
  /** It is not part of the hash, which has always been the same for "never" and the default. */
  readonly neverVerify?: true;
  readonly test?: RestoreTestSettings;
}

/** The settings in `[volumes.NAME.backup.test]`. */
export interface RestoreTestSettings {
  readonly every?: number;
  readonly command?: readonly string[];
  readonly timeout: number;
}

/** The settings in `[volumes.NAME.offsite]`. */
export interface OffsiteSettings extends Destination {
  readonly every: number;
  readonly warnAfter: number;
  readonly verify: number | null;
}
