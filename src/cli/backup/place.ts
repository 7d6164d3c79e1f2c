/** Opens the repository of a backup command, and reports its progress and its failures. */
import { EXIT_BUSY } from "../../agent/snapshots/backup_record.ts";
import type { Access } from "../../backup/folder.ts";
import type { Progress } from "../../backup/image.ts";
import { BusyError } from "../../backup/patch.ts";
import { BackupReceiver } from "../../backup/receiver.ts";
import { Repository } from "../../backup/repository.ts";
import {
  childTransport,
  localTransport,
  receive,
  type Receiver,
  type Transport,
} from "../../backup/session.ts";
import { LOCATION_FORMS, parseLocation } from "../../config/sections/backup.ts";
import type { BackupSettings, Destination } from "../../config/backup_types.ts";
import { formatBytes } from "../../status/amounts.ts";
import { CommandError, EXIT } from "../base/exit.ts";
import { type GlobalOptions, openConfig } from "../base/options.ts";
import { printError } from "../base/output.ts";
import { startOn } from "../base/ssh.ts";
import { findVolume } from "../volume/volume.ts";

/** Milliseconds between two lines of progress. */
const PROGRESS = 5000;

/** With `from`, a command needs no configuration file. */
export type PlaceOptions = GlobalOptions & {
  readonly volume: string;
  readonly from?: string | undefined;
  readonly ifDue?: boolean;
};

/** The volume's `backup` table. */
export function settingsOf(options: PlaceOptions): BackupSettings {
  const { name, backup } = findVolume(openConfig(options), options.volume);
  if (backup !== undefined) return backup;
  throw new CommandError(`${options.config} has no table [volumes.${name}.backup]`, EXIT.usage);
}

/** Reaches a receiver, which is made by `local` or is `bascule FAMILY receive` on an ssh server. */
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
  const destination = from === undefined ? settingsOf(options) : { to: from };
  const transport = transportTo(destination, "backup", (path) => new BackupReceiver(path));
  try {
    await using repository = await Repository.open(transport, volume, access);
    await work(repository);
    return EXIT.done;
  } catch (error) {
    if (error instanceof CommandError) throw error;
    throw new CommandError(
      `volume ${volume}: ${(error as Error).message} (repository ${destination.to})`,
      exitCodeOf(error, options.ifDue),
    );
  }
}

/** The schedule distinguishes a locked destination from a failure. */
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
export function progressOf(totalBytes: number): Progress {
  let shownAt = performance.now();
  return (doneBytes) => {
    if (performance.now() - shownAt < PROGRESS) return;
    shownAt = performance.now();
    printError(`${formatBytes(doneBytes)} of ${formatBytes(totalBytes)}`);
  };
}
