/** Opens the repository of a backup command, and reports its progress and its failures. */
import type { Access } from "../../backup/folder.ts";
import { childTransport, localTransport, Repository } from "../../backup/repository.ts";
import type { Progress } from "../../backup/transfer.ts";
import { LOCATION_FORMS, parseLocation } from "../../config/sections/backup.ts";
import type { BackupSettings } from "../../config/types.ts";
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
};

/** The volume's `backup` table. */
export function settingsOf(options: PlaceOptions): BackupSettings {
  const { name, backup } = findVolume(openConfig(options), options.volume);
  if (backup !== undefined) return backup;
  throw new CommandError(`${options.config} has no table [volumes.${name}.backup]`, EXIT.usage);
}

/** Runs `work` on the open repository, and turns any failure into a {@linkcode CommandError}. */
export async function withRepository(
  options: PlaceOptions,
  access: Access,
  work: (repository: Repository) => Promise<void>,
): Promise<number> {
  const { volume, from } = options;
  const { to, sshConfig } = from === undefined
    ? settingsOf(options)
    : { to: from, sshConfig: undefined };
  const location = parseLocation(to);
  if (location === null) throw new CommandError(`--from must be ${LOCATION_FORMS}`, EXIT.usage);
  const { host, path } = location;
  const transport = host === undefined ? localTransport(path) : childTransport(
    startOn(host, ["bascule", "backup", "receive", path], { sshConfig, sudo: false }),
  );
  try {
    await using repository = await Repository.open(transport, volume, access);
    await work(repository);
    return EXIT.done;
  } catch (error) {
    if (error instanceof CommandError) throw error;
    throw new CommandError(`volume ${volume}: ${(error as Error).message} (repository ${to})`);
  }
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
