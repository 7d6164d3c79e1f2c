/** The command `bascule backup test`. */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { optional } from "@optique/core/modifiers";
import { option } from "@optique/core/primitives";
import { string } from "@optique/core/valueparser";
import { BY_AGENT, EXIT_BUSY } from "../../agent/snapshots/backup_record.ts";
import { RestoreRecordFile } from "../../agent/snapshots/restore_record.ts";
import { obstacleTo } from "../../backup/attach/attachment.ts";
import { fileSystemOf, runTrial, withTimeLimit } from "../../backup/attach/trial.ts";
import { BackupView } from "../../backup/attach/view.ts";
import { exists } from "../../backup/image.ts";
import type { Repository } from "../../backup/repository.ts";
import { damagedRanges } from "../../backup/transfer.ts";
import { TEST_TIMEOUT } from "../../config/sections/restore_trial.ts";
import { formatDuration } from "../../status/amounts.ts";
import { defineCommand } from "../base/command.ts";
import { CommandError, EXIT } from "../base/exit.ts";
import { openConfig } from "../base/options.ts";
import { printError, printLine } from "../base/output.ts";
import { warnIfSuspect } from "./history.ts";
import {
  backupId,
  type PlaceOptions,
  placeOptions,
  progressOf,
  settingsOf,
  withRepository,
} from "./place.ts";

/** Receivers of all versions report this before the first backup. */
const NO_BACKUP = "there is no backup of volume";

type Options = PlaceOptions & {
  readonly id: number | undefined;
  readonly command: string | undefined;
};

/** The test cannot be run, which is no statement about the backup. */
class Untestable extends CommandError {}

/** The command `backup test`. */
export const testCommand = defineCommand(
  "test",
  message`Read a whole backup, by default the newest one, and check its file system or run the configured command on it.`,
  object({
    ...placeOptions,
    id: optional(backupId),
    command: optional(option("--command", string({ metavar: "COMMAND" }), {
      description: message`Run this shell command as the check.`,
    })),
  }),
  async (options) => {
    const loaded = Deno.env.has(BY_AGENT) && await new Response(Deno.stdin.readable).json();
    // The user's command may run bascule too.
    Deno.env.delete(BY_AGENT);
    await testAndRecord({ ...options, ...(loaded && { loaded }) });
    return EXIT.done;
  },
);

async function testAndRecord(options: Options): Promise<void> {
  const { volume, from, id, command, keyFile, credentialsFile } = options;
  // Only the configured test of the newest backup may end or cause a health problem.
  const counts = [from, id, command, keyFile, credentialsFile].every((each) => each === undefined);
  const state = counts ? openConfig(options).paths.state : null;
  const file = state !== null && exists(state) ? new RestoreRecordFile(state, volume) : null;
  const passed = await testInTime(options).catch(async (error) => {
    // An empty repository is a failure only if it is known to have had a backup.
    if (error.message.includes(NO_BACKUP) && (await file?.read())?.passedAt === undefined) {
      throw new CommandError(error.message, options.loaded ? EXIT_BUSY : EXIT.failed);
    }
    if (!(error instanceof Untestable) && error.exitCode !== EXIT.usage) {
      await file?.failed(error.message.replace(`volume ${volume}: `, "")).catch(() => {});
    }
    throw error;
  });
  printLine(`volume ${volume}: backup ${passed} passed the restore test`);
  await file?.passed(passed).catch((error) => {
    throw new CommandError(`the result could not be recorded: ${error.message}`);
  });
}

/** Resolves to the id of the backup that has passed. */
async function testInTime(options: Options): Promise<number> {
  const settings = options.from === undefined ? settingsOf(options).test : undefined;
  const command = options.command === undefined ? settings?.command : ["sh", "-c", options.command];
  const obstacle = obstacleTo("file");
  if (obstacle !== null) throw new Untestable(`a restore test is not possible: ${obstacle}`);
  const timeout = settings?.timeout ?? TEST_TIMEOUT;
  const late = new CommandError(
    `volume ${options.volume}: the test did not finish within ${formatDuration(timeout)} (timeout)`,
  );
  let id = 0;
  await withTimeLimit(
    timeout,
    late,
    (signal) =>
      withRepository(options, "read", async (repository) => {
        id = options.id ?? await newestOf(repository, options);
        await warnIfSuspect(repository, { ...options, id });
        const failure = await check(repository, options.volume, id, command, signal);
        signal.throwIfAborted();
        if (failure === null) return;
        throw new CommandError(`volume ${options.volume}: backup ${id} did not pass: ${failure}`);
      }),
  );
  return id;
}

async function newestOf(repository: Repository, { volume }: Options): Promise<number> {
  const newest = (await repository.list()).at(-1);
  if (newest !== undefined) return newest.id;
  throw new Error(`${NO_BACKUP} ${volume}`);
}

/** Resolves to the reason for the failure, or to null. */
async function check(
  repository: Repository,
  volume: string,
  id: number,
  command: readonly string[] | undefined,
  signal: AbortSignal,
): Promise<string | null> {
  const manifest = await repository.manifest(id);
  using view = new BackupView(repository, manifest);
  const fileSystem = await fileSystemOf(view);
  if (fileSystem === undefined && command === undefined) {
    throw new Untestable(
      `volume ${volume}: backup ${id} has no ext4, XFS or Btrfs file system that can be checked. ` +
        `If that is expected, set command under [volumes.${volume}.backup.test], or add --command`,
    );
  }
  // A check reads little more than metadata, but a real restore needs every range.
  if ((await damagedRanges(repository, manifest, progressOf(view.size))).length > 0) {
    return `some of its data is missing or damaged. Run "bascule backup verify ${volume}"`;
  }
  const environment = { BASCULE_VOLUME: volume, BASCULE_BACKUP: String(id) };
  return await runTrial(view, { fileSystem, command, environment, onLine: printError, signal });
}
