/** Deletes expired backups, after each backup or on request, and pins backups. */
import { statusIfRunning } from "../../api/client.ts";
import type { Repository } from "../repository.ts";
import { expiredIds, type JudgedBackup, type Retention } from "../retention.ts";
import { lastOwn } from "../series.ts";
import { judgeWithSets } from "../sets.ts";
import { againstExpiry } from "../../status/expiry.ts";
import { selectBackups } from "./sets.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import type { Terminal } from "../../base/terminal.ts";
import { openConfig } from "../../config/selection.ts";
import { NoReplicaError, requireOwn, requireOwnName } from "./ownership.ts";
import { type Knowledge, NoIdentityError } from "./memory.ts";
import { informAgent, type PlaceOptions, withRepository } from "./place.ts";

/** Applies the retention after a new backup. On an append-only server, that is the server's job. */
export async function expireBackups(
  repository: Repository,
  retention: Retention,
  terminal: Terminal,
  isCompleteSet = false,
  series?: Series,
): Promise<void> {
  if (repository.isAppendOnly) return;
  await deleteBackups(
    repository,
    expiredIds(await judgeHistory(repository, retention, isCompleteSet, series)),
    terminal,
  );
}

/** Decides which backups a manual deletion keeps. */
export type Judge = (repository: Repository, known?: Knowledge) => Promise<JudgedBackup[]>;

/** Applies a retention to the cluster's own series. */
export function byRetention(retention: Retention): Judge {
  return async (repository, known) => {
    const series = known && {
      cluster: known.cluster,
      lineage: lastOwn(await repository.list(), known.history)?.head.lineage,
    };
    return await judgeHistory(repository, retention, false, series);
  };
}

/** Keeps only the newest and the pinned backups, regardless of their history. */
export function byCount(keep: number): Judge {
  return async (repository) => {
    const [backups, damaged] = [await repository.list(), await repository.damaged()];
    return judgeWithSets(backups, damaged, { keep, keepDaily: 0 }, () => true);
  };
}

/** Returns each backup with the reasons to keep it, and deletes nothing. */
export async function previewDeletion(
  options: PlaceOptions,
  judge: Judge,
): Promise<JudgedBackup[]> {
  let judged: JudgedBackup[] = [];
  await withRepository(options, "list", async (repository) => {
    judged = await judge(repository, await ownHistory(options, repository));
  });
  return judged;
}

/** Deletes those of the approved backups that are still expired. */
export async function deleteApproved(
  repository: Repository,
  options: PlaceOptions,
  judge: Judge,
  approved: readonly number[],
): Promise<void> {
  const expired = expiredIds(await judge(repository, await ownHistory(options, repository)));
  await deleteBackups(repository, expired.filter((id) => approved.includes(id)), options.terminal);
  await informAgent(options, { damaged: await repository.damaged() });
}

/** Without a local agent, only the administrator's confirmation guards against a mistake. */
export async function refuseUntrustedRules(options: PlaceOptions): Promise<void> {
  const { paths, hash } = openConfig(options);
  const status = await statusIfRunning(paths.runtime);
  const why = status && againstExpiry(status, hash);
  if (why) throw new CommandError(`no backups were deleted, because ${why}`);
}

/** Throws unless the repository is the cluster's. With `--from`, the administrator has chosen it. */
async function ownHistory(
  options: PlaceOptions,
  repository: Repository,
): Promise<Knowledge | undefined> {
  if (options.from !== undefined) return undefined;
  try {
    return await requireOwn(options, repository);
  } catch (error) {
    if (error instanceof NoReplicaError) return void await requireOwnName(options, repository);
    if (!(error instanceof NoIdentityError)) throw error;
    throw new CommandError(
      `nothing was changed, because the owner of the repository cannot be checked: ` +
        `${error.message}\nTo skip this check, specify the repository with --from`,
    );
  }
}

/** A clone of the disks continues the same series, so only the cluster's name tells it apart. */
interface Series {
  readonly cluster: string;
  readonly lineage: string | undefined;
}

/** Only the backups of one series can expire. The default is the series of the newest backup. */
async function judgeHistory(
  repository: Repository,
  retention: Retention,
  isCompleteSet: boolean,
  series?: Series,
): Promise<JudgedBackup[]> {
  const [backups, damaged] = [await repository.list(), await repository.damaged()];
  const own = series ?? backups.findLast(({ head }) => head !== null)?.head;
  return judgeWithSets(
    backups,
    damaged,
    retention,
    ({ cluster, lineage }) => cluster === own?.cluster && lineage === own.lineage,
    isCompleteSet,
  );
}

/** Reports a bucket that never shrinks. The agent logs only the standard output of a backup. */
export async function reportOldVersions(repository: Repository, terminal: Terminal): Promise<void> {
  const versions = await repository.oldVersions();
  if (versions === null) return;
  const action = versions === "kept"
    ? "To free that space, add"
    : "Its lifecycle rules cannot be read (s3:GetLifecycleConfiguration). Make sure that it has";
  terminal.printLine(
    `The bucket has versioning, so deleted backups remain as old versions. ${action} a lifecycle ` +
      "rule with NoncurrentVersionExpiration and ExpiredObjectDeleteMarker",
  );
}

async function deleteBackups(
  repository: Repository,
  ids: readonly number[],
  terminal: Terminal,
): Promise<void> {
  const spared = await repository.delete(ids);
  await reportOldVersions(repository, terminal);
  if (spared.length === 0) return;
  terminal.printError(`These expired backups are kept while they are in use: ${spared.join(", ")}`);
}

/** Pins or unpins the selected backups. */
export async function setPin(
  options: PlaceOptions & { readonly id: number; readonly group: boolean },
  pinned: boolean,
): Promise<number> {
  for (const each of await selectBackups(options)) {
    await withRepository(each, "read", async (repository) => {
      if (!pinned) await ownHistory(each, repository);
      await repository.pin(each.id, pinned);
      options.terminal.printLine(
        `volume ${each.volume}: ${pinned ? "pinned" : "unpinned"} backup ${each.id}`,
      );
    });
  }
  return EXIT.done;
}
