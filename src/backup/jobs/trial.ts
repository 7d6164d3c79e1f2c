/** Tests whether a backup can be restored. */
import { EXIT_BUSY } from "../schedule/backup_record.ts";
import { ofHistory, RestoreRecordFile } from "../schedule/restore_record.ts";
import { obstacleTo } from "../attach/attachment.ts";
import { fileSystemOf, runTrial, type TrialImage, withTimeLimit } from "../attach/trial.ts";
import { whyNoEnclosure } from "../attach/enclosure_needs.ts";
import { newestSet, ownBackups } from "../attach/trial_choice.ts";
import { BackupView } from "../attach/view.ts";
import type { Listed } from "../folder.ts";
import { exists } from "../image.ts";
import { NoBackupError } from "../patch.ts";
import type { Repository } from "../repository.ts";
import { incompleteText } from "../lost.ts";
import { damagedRanges } from "../transfer.ts";
import { withoutVolume } from "../../base/phrases.ts";
import { TEST_TIMEOUT } from "../../config/sections/restore_trial.ts";
import { copySet } from "../../config/constraints/volume_sets.ts";
import type { History } from "../../wire/copy_origin.ts";
import { formatDuration } from "../../base/format.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { storeOf, subjectOf } from "../../api/snapshots.ts";
import { openConfig } from "../../config/selection.ts";
import { partnersOf } from "./sets.ts";
import { warnIfSuspect } from "./history.ts";
import {
  concerning,
  type PlaceOptions,
  progressOf,
  settingsOf,
  withRepositories,
  withRepository,
} from "./place.ts";

type Options = PlaceOptions & {
  readonly id: number | undefined;
  readonly group: boolean;
  readonly command: string | undefined;
};

/** The restore test could not be run. This does not mean that the backup is damaged. */
class Untestable extends CommandError {}

/** Runs a restore test, and records its result for the agent. */
export async function testBackup(options: Options): Promise<number> {
  await testAndRecord(options);
  return EXIT.done;
}

async function testAndRecord(options: Options): Promise<void> {
  const { volume, from, id, command, keyFile, credentialsFile } = options;
  // Only the configured test of the newest backup may end or cause a health problem.
  const counts = [from, id, command, keyFile, credentialsFile].every((each) => each === undefined);
  const history = from === undefined && id === undefined ? await localHistory(options) : null;
  const state = counts && history !== null ? openConfig(options).paths.state : null;
  const file = state !== null && exists(state) ? new RestoreRecordFile(state, volume) : null;
  const passed = await testInTime(options, history).catch(async (error) => {
    // An empty repository is a failure only if it is known to have had a backup.
    const { passedAt } = ofHistory(await file?.read() ?? {}, history);
    if (error.cause instanceof NoBackupError && passedAt === undefined) {
      throw new CommandError(error.message, options.schedule ? EXIT_BUSY : EXIT.failed);
    }
    if (!(error instanceof Untestable) && error.exitCode !== EXIT.usage) {
      await file?.failed(withoutVolume(volume, error.message)).catch(() => {});
    }
    throw error;
  });
  options.terminal.printLine(`volume ${volume}: backup ${passed.id} passed the restore test`);
  await file?.passed(passed.id, passed.head!).catch((error) => {
    throw new CommandError(`the result could not be recorded: ${error.message}`);
  });
}

/** Returns the history of the volume's data, or null if no local agent knows it. */
async function localHistory(options: Options): Promise<History | null> {
  settingsOf(options);
  try {
    const store = await storeOf(subjectOf(options));
    if (store.lineage !== undefined) return store;
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
  }
  const why = `no local agent knows the history of volume ${options.volume}`;
  if (options.schedule) throw new CommandError(why, EXIT_BUSY);
  options.terminal.printError(
    `warning: ${why}, so the newest backup may hold other data. No result is recorded`,
  );
  return null;
}

/** Runs the restore test within its timeout, and resolves to the backup that has passed. */
async function testInTime(options: Options, history: History | null): Promise<Listed> {
  const settings = options.from === undefined ? settingsOf(options).test : undefined;
  const command = options.command === undefined ? settings?.command : ["sh", "-c", options.command];
  const obstacle = obstacleTo("file") ?? await whyNoEnclosure();
  if (obstacle !== null) throw new Untestable(`a restore test is not possible: ${obstacle}`);
  const timeout = settings?.timeout ?? TEST_TIMEOUT;
  const late = new CommandError(
    `volume ${options.volume}: the test did not finish within ${formatDuration(timeout)} (timeout)`,
  );
  let tested!: Listed;
  await withTimeLimit(timeout, late, (signal) =>
    withBackups(options, history, async (backups) => {
      tested = backups[0]!.backup;
      const failure = await check(backups, command, signal);
      signal.throwIfAborted();
      if (failure === null) return;
      throw new CommandError(
        `volume ${options.volume}: backup ${tested.id} did not pass: ${failure}`,
      );
    }));
  return tested;
}

/** A backup in its open repository. */
interface Chosen {
  readonly place: PlaceOptions;
  readonly repository: Repository;
  readonly backup: Listed;
}

/** Runs `work` on the backup under test, which is followed by the other backups of its set. */
export function withBackups(
  options: Options,
  history: History | null,
  work: (backups: Chosen[]) => Promise<void>,
): Promise<number> {
  return withRepository(options, "read", async (own) => {
    const candidates = ownBackups(await own.list(), history).filter(({ id }) =>
      id === (options.id ?? id)
    );
    if (candidates.length === 0) throw new NoBackupError(`there is no backup ${options.id}`);
    const partners = partnersFor(options, candidates.at(-1)!).map((volume) => ({
      ...options,
      volume,
    }));
    await withRepositories(partners, "read", async (others) => {
      const [places, repositories] = [[options, ...partners], [own, ...others]];
      const listings = Promise.all(others.map((each) => each.list()));
      const set = await concerning(options, listings.then((all) => newestSet(candidates, all)));
      await work(
        set.map((backup, i) => ({ backup, place: places[i]!, repository: repositories[i]! })),
      );
    });
  });
}

/**
 * Returns the other volumes to include in the test. Even without `--group`, the configured test
 * command gets all volumes that are backed up together.
 */
function partnersFor(options: Options, { head }: Listed): string[] {
  const { volume, group, from, command } = options;
  const named = partnersOf(options, head ? [head] : []);
  if (group) return named;
  if (from !== undefined || command !== undefined || !settingsOf(options).test?.command) return [];
  return copySet(openConfig(options), volume, "backup").filter((each) => named.includes(each));
}

/** Resolves to the reason for the failure, or to null. */
async function check(
  backups: readonly Chosen[],
  command: readonly string[] | undefined,
  signal: AbortSignal,
): Promise<string | null> {
  using views = new DisposableStack();
  const images: TrialImage[] = [];
  for (const { place, place: { volume }, repository, backup: { id } } of backups) {
    await warnIfSuspect(repository, { ...place, id });
    const manifest = await concerning(place, repository.manifest(id));
    if (manifest.head.lost) return incompleteText(id, manifest.head.lost);
    const view = views.use(new BackupView(repository, manifest));
    const fileSystem = await concerning(place, fileSystemOf(view));
    if (fileSystem === undefined && command === undefined) {
      throw new Untestable(
        `volume ${volume}: backup ${id} has no ext4, XFS or Btrfs file system that can be checked. ` +
          `If that is expected, set command under [volumes.${
            backups[0]!.place.volume
          }.backup.test], ` + "or add --command",
      );
    }
    // Verify all data first, because a file system check reads little more than metadata.
    const progress = progressOf(view.size, place.terminal);
    if ((await damagedRanges(repository, manifest, progress)).length > 0) {
      return `some data of volume ${volume} is missing or damaged. Run "bascule backup verify ${volume}"`;
    }
    images.push({ volume, view, fileSystem });
  }
  const { place, backup } = backups[0]!;
  const environment = { BASCULE_VOLUME: place.volume, BASCULE_BACKUP: String(backup.id) };
  const onLine = place.terminal.printError;
  return await runTrial(images, { command, environment, onLine, signal });
}
