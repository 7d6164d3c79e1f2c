/** Makes the backups of one or several volumes from new snapshots on this node. */
import { randomBytes } from "node:crypto";
import { BackupRecordFile, EXIT_BUSY, newestCopy } from "../schedule/backup_record.ts";
import { claimVerification } from "../schedule/verify_times.ts";
import { lastOwn, placeInSeries, suspectIds } from "../series.ts";
import { aboutVolume } from "../../base/phrases.ts";
import { standsIn } from "../../wire/copy_origin.ts";
import type { Repository } from "../repository.ts";
import { backUp } from "../transfer.ts";
import type { Listed } from "../folder.ts";
import { incompleteText } from "../lost.ts";
import type { BackupHead } from "../manifest.ts";
import { lastCompleteSet } from "../sets.ts";
import { scheduledSet } from "../../config/constraints/volume_sets.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { groupOf, namesOf, selectMembers } from "../../api/snapshot_sets.ts";
import { subjectOf, timeOf } from "../../api/snapshots.ts";
import { historyOf, suspectsText } from "./history.ts";
import {
  concerning,
  type PlaceOptions,
  progressOf,
  settingsOf,
  withRepositories,
} from "./place.ts";
import { allowCancel, isRecent, mayExpire, settingsInFile } from "./scheduled.ts";
import { type CopyPlan, type SnapshotSource, withNewSnapshots } from "./source.ts";
import { warnIfUnrecorded } from "./memory.ts";
import { requireOwn, requireUnused } from "./ownership.ts";
import { requireKeyForCreation } from "./check.ts";
import { expireBackups } from "./expiry.ts";

/**
 * One in this many backups reads the whole volume, so that an undetected difference cannot persist.
 */
const FULL_EVERY = 30;

type RunOptions = PlaceOptions & Readonly<Record<"ifDue" | "full" | "group" | "salvage", boolean>>;

/** The backup of one volume, whose repository is locked. */
interface Job extends CopyPlan {
  readonly options: RunOptions;
  /** Lists the backups that are not known to be damaged. */
  intact(): Promise<Listed[]>;
  /** Resolves to the id of the new backup. */
  copy(source: SnapshotSource, group: BackupHead["group"]): Promise<number>;
  /** Deletes the expired backups, and records the success. */
  finish(isSet: boolean): Promise<void>;
}

/** Runs `backup run`. With `ifDue`, the intervals `every` and `verify` determine what is due. */
export async function runBackup(options: RunOptions): Promise<number> {
  const [subject, { volume, ifDue, group }] = [subjectOf(options), options];
  settingsOf(options);
  const names = ifDue && !group
    ? scheduledSet(subject.config, volume, "backup")
    : namesOf(selectMembers(subject, "backup", options));
  allowCancel(subject, names, options);
  let hasBegun = false;
  try {
    await backUpAll(options, names, () => hasBegun = true);
  } catch (error) {
    const isBusy = error instanceof CommandError && error.exitCode === EXIT_BUSY;
    // Another volume's failure must not leave this one without backups, but it is still reported.
    if (ifDue && names.length > 1 && !hasBegun && !isBusy) await backUpAll(options, [volume]);
    throw error;
  }
  return EXIT.done;
}

/**
 * Backs up the volumes `names`. Their repositories are locked in that order, so that one of two
 * concurrent runs gets all locks. The requested volume is copied first. Otherwise, while it keeps
 * failing, each retry would back up the other volumes and make their older backups expire.
 */
function backUpAll(options: RunOptions, names: string[], onBegin = () => {}): Promise<void> {
  const places = names.map((volume) => ({ ...options, volume }));
  const guarded = places.map((place) => ({
    ...place,
    ifAbsent: () => requireUnused(place).then(() => requireKeyForCreation(place)),
  }));
  return withRepositories(guarded, "write", async (repositories) => {
    const [jobs, intact] = [[] as Job[], new Map<string, Listed[]>()];
    for (const index of new Set([names.indexOf(options.volume), ...names.keys()])) {
      const place = places[index]!;
      const job = await concerning(place, prepare(place, repositories[index]!, jobs.length > 0));
      if (job === null) return;
      jobs.push(job);
      if (names.length > 1) intact.set(place.volume, await concerning(place, job.intact()));
    }
    const volumes = namesOf(groupOf(jobs[0]!.subject, "backup"));
    const isSet = jobs.length > 1;
    const losses: string[] = [];
    await withNewSnapshots("backup", jobs, options.terminal, async (sources) => {
      onBegin();
      for (const [index, job] of jobs.entries()) {
        const group = isSet
          ? { volumes: names, lastSet: lastCompleteSet(intact, job.options.volume) }
          : { volumes };
        const id = await concerning(
          job.options,
          job.copy(sources[index]!, volumes.length > 1 ? group : undefined),
        );
        const { label, lost } = sources[index]!;
        job.base = label;
        if (lost.length > 0) losses.push(aboutVolume(job.options.volume, incompleteText(id, lost)));
      }
    });
    // An incomplete backup is no success, and must not make any other backup expire.
    if (losses.length > 0) throw new CommandError(losses.join("\n"));
    for (const job of jobs) await concerning(job.options, job.finish(isSet));
  });
}

/** Resolves to null if no backup is due. `isWanted` is true if another volume's backup is due. */
async function prepare(
  options: RunOptions,
  repository: Repository,
  isWanted: boolean,
): Promise<Job | null> {
  const [subject, settings, { ifDue, full }] = [subjectOf(options), settingsOf(options), options];
  const { config: { cluster: { name: cluster }, paths }, node, volume: { name: volume } } = subject;
  const record = new BackupRecordFile(paths.state, "backup", volume);
  const backups = await repository.list();
  const last = backups.findLast(({ head }) => head !== null);
  const history = await historyOf(subject, last?.head);
  const { memory: { accepted } = {}, unasked } = await requireOwn(options, repository);
  if (unasked) throw unasked;
  const { id, head } = lastOwn(backups, history) ?? {};
  if (head && !head.lost) await record.update(newestCopy(settings.to, head, accepted));
  const mayWait = ifDue && !isWanted && !head?.lost;
  if (mayWait && head && standsIn(head, history) && isRecent(subject, head.snapshot, settings)) {
    await record.update({ damaged: await repository.damaged() });
    options.terminal.printLine(
      `volume ${volume}: backup ${id} of ${timeOf(head.snapshot)} is recent enough`,
    );
    return null;
  }
  // The verification comes first, so that the new backup does not refer to damaged objects.
  if (ifDue && await claimVerification(settingsInFile(subject) ?? settings, record, Date.now())) {
    options.terminal.printError(aboutVolume(volume, "verifying the repository"));
    options.schedule?.verifying();
    await record.update({ damaged: (await repository.verify()).damaged, verifiedAt: Date.now() });
  }
  // A new series is compared with the last backup, so that they share their common data.
  const previous = last ? await repository.manifest(id ?? last.id) : null;
  const place = placeInSeries(backups, history, randomBytes(4).toString("hex"));
  const { lineage } = place;
  const suspects = suspectIds(backups, history);
  const remark = suspects.length > 0 ? `. ${suspectsText(suspects)}` : "";
  const next = (head?.increments ?? 0) + 1;
  return {
    options,
    subject,
    base: head?.snapshot,
    full: full || next >= FULL_EVERY,
    salvage: options.salvage,
    intact: () => repository.damaged().then((ids) => backups.filter(({ id }) => !ids.includes(id))),
    async copy(source, group) {
      const { label: snapshot, readChanges } = source;
      const increments = readChanges === null ? 0 : next;
      const head = { cluster, ...place, snapshot, increments, ...(group && { group }) };
      const progress = progressOf(snapshot.size, options.terminal);
      const id = await backUp(repository, source, head, previous, progress);
      const amounts = source.summary(repository.sentBytes);
      options.terminal.printLine(
        `volume ${volume}: created backup ${id} on ${node}; ${amounts}${remark}`,
      );
      if (source.lost.length > 0) await record.update({ damaged: await repository.damaged() });
      else await record.update(newestCopy(settings.to, { lineage, snapshot }, accepted));
      warnIfUnrecorded((await requireOwn(options, repository)).unrecorded, options.terminal);
      return id;
    },
    async finish(isSet) {
      if (await mayExpire(subject, options.terminal)) {
        await expireBackups(repository, settings, options.terminal, isSet, { cluster, lineage });
      }
      await record.update({ succeededAt: Date.now(), damaged: await repository.damaged() });
    },
  };
}
