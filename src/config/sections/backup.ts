/** Reads `[volumes.NAME.backup]` and `[volumes.NAME.offsite]`. */
import type { Problems } from "../syntax/problem.ts";
import {
  absolutePath,
  duration,
  fail,
  integer,
  rate,
  type Reader,
  readTable,
  type TableReader,
  text,
} from "../syntax/schema.ts";
import type { TomlTable } from "../syntax/toml.ts";
import type {
  BackupSettings,
  Destination,
  OffsiteSettings,
  RepositoryPlace,
} from "../backup_types.ts";
import { DAY, isTimeOfDay } from "../values/time_of_day.ts";
import { restoreTest } from "./restore_trial.ts";
import { verifyInterval } from "./resync.ts";

/** Completes the message about an invalid location. */
export const LOCATION_FORMS = 'an absolute path or "ssh://USER@HOST/PATH"';

/**
 * Splits a location into its SSH destination, if any, and directory. Returns null if it is invalid.
 */
export function parseLocation(location: string): { host: string | undefined; path: string } | null {
  const form = /^(ssh:\/\/(?:\w[\w.-]*@)?(?:\w[\w.-]*|\[[\da-fA-F:]+\])(?::\d+)?)?(\/.*)$/;
  const [, host, path] = form.exec(location) ?? [];
  return path === undefined ? null : { host, path };
}

/** Completes the message about an invalid location of a repository. */
export const REPOSITORY_FORMS =
  'an absolute path, "ssh://USER@HOST/PATH" or "s3:https://HOST/BUCKET/PREFIX"';

/** The URL in the location of an S3 repository, or null if the location has another form. */
export function bucketUrl(location: string): string | null {
  const [, url] = /^s3:(https?:\/\/[\w.:[\]-]+\/\w[\w.-]*(?:\/.*)?)$/.exec(location) ?? [];
  // Reject "." and "..", which an HTTP client would resolve in a path but not in a listing's
  // prefix.
  return url !== undefined && URL.canParse(url) && !/\/\.\.?(\/|$)/.test(url) ? url : null;
}

/** Whether a repository at this place would expose the data without the file's consent. */
export function lacksKey({ to, keyFile, declinesKey }: RepositoryPlace): boolean {
  return isRemote(to) && keyFile === undefined && !declinesKey;
}

/** Completes the messages about a repository for which {@linkcode lacksKey} is true. */
export const KEY_ADVICE = 'create a key with "bascule backup key /etc/bascule/backup.key" and ' +
  'add key_file = "/etc/bascule/backup.key", or add key_file = "none" for unencrypted backups';

function isRemote(location: string): boolean {
  return !location.startsWith("/");
}

const keyFile: Reader<string> = (value, problems) =>
  value.kind === "string" && value.value === "none" ? "none" : absolutePath(value, problems);

function location(mayBeBucket: boolean): Reader<string> {
  return (value, problems) => {
    const written = text(value, problems);
    if (written === undefined || parseLocation(written) !== null) return written;
    if (mayBeBucket && bucketUrl(written) !== null) return written;
    const forms = mayBeBucket ? REPOSITORY_FORMS : LOCATION_FORMS;
    return fail(value, `this is not a valid location; write ${forms}`, problems);
  };
}

const timeOfDay: Reader<string> = (value, problems) => {
  const written = text(value, problems);
  if (written === undefined || isTimeOfDay(written)) return written;
  return fail(
    value,
    'this is not a time of day in a known time zone; write "02:30" for UTC, or "02:30 Europe/Paris"',
    problems,
  );
};

const transferRate: Reader<number> = (value, problems) => {
  const bytes = rate(value, problems);
  if (bytes === undefined || bytes >= 16 << 10) return bytes;
  return fail(value, 'this rate is too slow; the minimum is "16KiB" per second', problems);
};

/** Reads a volume's `backup` table. Returns undefined after an error. */
export function readBackup(section: TomlTable, problems: Problems): BackupSettings | undefined {
  return readTable(section, problems, (reader) => {
    const destination = readRepository(reader, problems);
    if (destination) checkEncryption(destination, section, problems);
    const schedule = readSchedule(reader, problems);
    const test = reader.optional("test", restoreTest)?.value;
    const retention = readRetention(reader);
    const verify = reader.optional("verify", verifyInterval)?.value;
    return destination &&
      {
        ...destination,
        ...retention,
        verify: verify ?? null,
        ...(verify === null && { neverVerify: true as const }),
        ...schedule,
        ...(test && { test }),
      };
  });
}

/** Reads a volume's `offsite` table. Returns undefined after an error. */
export function readOffsite(section: TomlTable, problems: Problems): OffsiteSettings | undefined {
  return readTable(section, problems, (reader) => {
    const destination = readDestination(reader, false);
    const every = reader.optional("every", duration(1000))?.value ?? 300_000;
    const limit = reader.optional("warn_after", duration(1000));
    if (limit !== undefined && limit.value <= every) {
      problems.error(limit.at, "warn_after must be longer than every; raise it or remove it");
    }
    const warnAfter = limit?.value ?? Math.max(2 * every, 900_000);
    const verify = reader.optional("verify", verifyInterval)?.value ?? null;
    return destination && { ...destination, every, warnAfter, verify };
  });
}

function readSchedule(
  reader: TableReader,
  problems: Problems,
): Pick<BackupSettings, "every" | "at"> {
  const every = reader.optional("every", duration(1000));
  const at = reader.optional("at", timeOfDay);
  if (at === undefined) return every ? { every: every.value } : {};
  if (every !== undefined && every.value % DAY !== 0) {
    problems.error(
      every.at,
      'with at, this must be a whole number of days; write "24h" or a multiple of it',
    );
  }
  return { every: every?.value ?? DAY, at: at.value };
}

function readRetention(
  reader: TableReader,
): Pick<BackupSettings, "keep" | "keepDaily" | "keepWeekly" | "keepMonthly"> {
  const [keep = 14, keepDaily, keepWeekly, keepMonthly] = [
    "keep",
    "keep_daily",
    "keep_weekly",
    "keep_monthly",
  ]
    .map((key) => reader.optional(key, integer(1, 1000))?.value);
  return {
    keep,
    ...(keepDaily && { keepDaily }),
    ...(keepWeekly && { keepWeekly }),
    ...(keepMonthly && { keepMonthly }),
  };
}

function readRepository(reader: TableReader, problems: Problems): RepositoryPlace | undefined {
  const destination = readDestination(reader, true);
  const key = reader.optional("key_file", keyFile);
  const isBucket = destination && bucketUrl(destination.to) !== null;
  const credentials = isBucket
    ? reader.required("credentials_file", absolutePath, '"/etc/bascule/s3.credentials"')
    : reader.optional("credentials_file", absolutePath);
  if (credentials !== undefined && isBucket === false) {
    problems.error(
      credentials.at,
      'this applies only to a location that begins with "s3:"; remove it',
    );
  }
  return destination && {
    ...destination,
    ...(key && (key.value === "none" ? { declinesKey: true as const } : { keyFile: key.value })),
    ...(credentials && { credentialsFile: credentials.value }),
  };
}

function checkEncryption(
  { to, keyFile }: RepositoryPlace,
  section: TomlTable,
  problems: Problems,
): void {
  if (!isRemote(to) || keyFile !== undefined) return;
  problems.hazard(
    section.at,
    { kind: "plain-repository", subject: `${section.at.key} ${to}` },
    `without a key, anyone with access to ${to} can read the backups; ${KEY_ADVICE}. A ` +
      "repository that already exists cannot be encrypted, so a key then needs a new location",
    // An invalid value has already been reported.
    section.entries.has("key_file"),
  );
}

function readDestination(reader: TableReader, mayBeBucket: boolean): Destination | undefined {
  const to = reader.required("to", location(mayBeBucket), '"ssh://backup@vault/srv/bascule"');
  const sshConfig = reader.optional("ssh_config", absolutePath);
  const rateMax = reader.optional("rate_max", transferRate);
  return to && {
    to: to.value,
    ...(sshConfig && { sshConfig: sshConfig.value }),
    ...(rateMax && { rateMax: rateMax.value }),
  };
}
