/** Opens the repository of a backup command, and reports its progress and its failures. */
import { type BackupRecord, BackupRecordFile, EXIT_BUSY } from "../schedule/backup_record.ts";
import type { Access } from "../folder.ts";
import type { Progress } from "../image.ts";
import { BusyError } from "../patch.ts";
import { BackupReceiver } from "../receiver.ts";
import { Repository } from "../repository.ts";
import {
  childTransport,
  localTransport,
  receive,
  type Receiver,
  type Transport,
} from "../session.ts";
import { errorMessage } from "../../base/errors.ts";
import {
  bucketUrl,
  LOCATION_FORMS,
  parseLocation,
  REPOSITORY_FORMS,
} from "../../config/sections/backup.ts";
import type { BackupSettings, Destination, RepositoryPlace } from "../../config/backup_types.ts";
import { formatBytes } from "../../base/format.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import type { Interactive, Terminal } from "../../base/terminal.ts";
import { startOn } from "../../os/process/ssh.ts";
import { type ConfigSelection, findVolume, openConfig } from "../../config/selection.ts";
import { readCredentials, readKey } from "../secrets.ts";

/** Milliseconds between two lines of progress. */
const PROGRESS = 5000;

/** With `from`, a command needs no configuration file. */
export type PlaceOptions = ConfigSelection & Interactive & {
  readonly volume: string;
  readonly from?: string | undefined;
  readonly keyFile?: string | undefined;
  readonly credentialsFile?: string | undefined;
  readonly ifDue?: boolean;
  readonly noLock?: boolean;
  /** Present if the agent has started this process. */
  readonly schedule?: {
    /** Announces a verification, so that the agent does not take the silence for a hang. */
    readonly verifying: () => void;
    /** Reports a failure, and exits at once. */
    readonly fail: (text: string) => never;
  };
  /** Called if the repository does not exist, and before it is created. */
  readonly ifAbsent?: () => Promise<void>;
};

/** The volume's `backup` table. */
export function settingsOf(options: PlaceOptions): BackupSettings {
  const { name, backup } = findVolume(openConfig(options), options.volume);
  if (backup !== undefined) return backup;
  throw new CommandError(`${options.config} has no table [volumes.${name}.backup]`, EXIT.usage);
}

/**
 * Returns the transport to a destination's receiver. For a local path, `local` creates the
 * receiver. For an ssh location, `bascule FAMILY receive` runs on the server.
 */
export function transportTo(
  { to, sshConfig, rateMax }: Destination,
  family: string,
  local: (path: string) => Receiver,
): Transport {
  const location = parseLocation(to);
  if (location === null) {
    throw new CommandError(`the location ${to} must be ${LOCATION_FORMS}`, EXIT.usage);
  }
  const { host, path } = location;
  if (host === undefined) return localTransport(local(path));
  const command = ["bascule", family, "receive", path];
  return childTransport(startOn(host, command, { sshConfig, sudo: false }), rateMax);
}

/** Runs `work` on the open repository, and turns any failure into a {@linkcode CommandError}. */
export async function withRepository(
  options: PlaceOptions,
  access: Access,
  work: (repository: Repository) => Promise<void>,
): Promise<number> {
  const { volume, from } = options;
  const destination: RepositoryPlace = from === undefined ? settingsOf(options) : { to: from };
  const { keyFile = destination.keyFile } = options;
  try {
    const key = keyFile === undefined ? undefined : readKey(keyFile);
    const transport = await transportToRepository(destination, options);
    await using repository = await Repository.open(
      transport,
      volume,
      access,
      key,
      options.ifAbsent,
    );
    await work(repository);
    return EXIT.done;
  } catch (error) {
    throw failureOf(options, error);
  }
}

/** Like {@linkcode withRepository} for several repositories, which are opened in this order. */
export async function withRepositories(
  [first, ...rest]: readonly PlaceOptions[],
  access: Access,
  work: (repositories: Repository[]) => Promise<void>,
): Promise<void> {
  if (first === undefined) return await work([]);
  await withRepository(
    first,
    access,
    (one) => withRepositories(rest, access, (others) => work([one, ...others])),
  );
}

/** Attributes any error of `work` to this repository, for commands that have several open. */
export function concerning<Result>(options: PlaceOptions, work: Promise<Result>): Promise<Result> {
  return work.catch((error) => Promise.reject(failureOf(options, error)));
}

function failureOf(options: PlaceOptions, error: unknown): CommandError {
  if (error instanceof CommandError) return error;
  const { volume, from = settingsOf(options).to, ifDue } = options;
  return new CommandError(
    `volume ${volume}: ${errorMessage(error)} (repository ${from})`,
    exitCodeOf(error, ifDue),
    { cause: error },
  );
}

/** Returns the transport to a repository of any kind. */
export async function transportToRepository(
  destination: RepositoryPlace,
  options: Pick<PlaceOptions, "credentialsFile" | "noLock">,
  credentialsIn = readCredentials,
): Promise<Transport> {
  const { to, rateMax = Infinity } = destination;
  const { credentialsFile = destination.credentialsFile, noLock = false } = options;
  if (parseLocation(to) !== null) {
    return transportTo(destination, "backup", (path) => new BackupReceiver(path));
  }
  const url = bucketUrl(to);
  if (url === null) {
    throw new CommandError(`the location ${to} must be ${REPOSITORY_FORMS}`, EXIT.usage);
  }
  if (credentialsFile === undefined) {
    throw new CommandError("a repository on S3 requires --credentials-file FILE", EXIT.usage);
  }
  const credentials = credentialsIn(credentialsFile);
  // Import the S3 code on demand, so that other commands and the agent do not load its HTTP client.
  const { Bucket } = await import("../storage/bucket.ts");
  return localTransport(
    new BackupReceiver((volume) =>
      new Bucket(`${url}/${volume}`, credentials, { rate: rateMax, noLock })
    ),
  );
}

/**
 * Returns the exit code for an error. With `ifDue`, a locked destination has its own code, so that
 * the scheduler does not count it as a failure.
 */
export function exitCodeOf(error: unknown, ifDue = false): number {
  return ifDue && error instanceof BusyError ? EXIT_BUSY : EXIT.failed;
}

/** Runs a receiver on standard input and output. */
export async function serve(receiver: Receiver): Promise<number> {
  await receive(receiver, Deno.stdin.readable, Deno.stdout.writable).catch((error) => {
    throw new CommandError(error.message);
  });
  return EXIT.done;
}

/** Returns a function that prints the progress every few seconds. */
export function progressOf(totalBytes: number, terminal: Terminal): Progress {
  let shownAt = performance.now();
  return (doneBytes) => {
    if (performance.now() - shownAt < PROGRESS) return;
    shownAt = performance.now();
    terminal.printError(`${formatBytes(doneBytes)} of ${formatBytes(totalBytes)}`);
  };
}

/** Tells the local agent what a command has learned about the configured repository. */
export async function informAgent(options: PlaceOptions, change: BackupRecord): Promise<void> {
  if (options.from !== undefined) return;
  // A machine that has only the configuration file has no agent to inform.
  await new BackupRecordFile(openConfig(options).paths.state, "backup", options.volume)
    .update(change).catch(() => {});
}
