/** Keeps commands from using a repository that is not the cluster's. */
import type { Listed } from "../folder.ts";
import { firstRelevantId, judgeRepository, sightingOf } from "../ownership.ts";
import { BackupError, NoBackupError, NoLocationError } from "../patch.ts";
import type { Repository } from "../repository.ts";
import { count } from "../../base/format.ts";
import { type Sighting, withAcceptance, withSighting } from "../../wire/copy_memory.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { type Subject, subjectOf, timeOf } from "../../api/snapshots.ts";
import { type Knowledge, NoIdentityError, requireRecorded, revise } from "./memory.ts";
import { type PlaceOptions, settingsOf, withRepository } from "./place.ts";
import { openConfig } from "../../config/selection.ts";

/** Lists at least the backups from this id on. */
type Lister = Pick<Repository, "list">;

/**
 * Throws unless the configured repository is the cluster's, and records the result for the agents.
 * `unrecorded` is the reason why that was not possible.
 */
export async function requireOwn(
  options: PlaceOptions,
  repository: Lister,
): Promise<Knowledge & { readonly unrecorded: string | null }> {
  let last!: { known: Knowledge; backups: Listed[]; sighting: Sighting };
  // The memory is read before the list, so that a concurrent backup does not appear to be missing.
  const unrecorded = await revise(dataNodeOf(options), "backup", async (known) => {
    const first = firstRelevantId(known);
    let backups = await repository.list(first);
    if (first > 1 && !backups.some(({ head }) => head)) backups = await repository.list();
    const sighting = judgeRepository(backups, known);
    last = { known, backups, sighting };
    const isUnused = known.seen.length === 0 && !sighting.id && !sighting.problem;
    return isUnused ? null : withSighting(known.memory, sighting);
  });
  const { known, backups, sighting: { problem } } = last;
  if (problem === undefined) return { ...known, unrecorded };
  const accept = `run "bascule backup accept ${options.volume}" on ${known.node}`;
  throw new BackupError(
    problem === "missing"
      ? `backups that cluster ${known.cluster} has made are missing, so the repository is not ` +
        `used. ${newestText(backups)}. Mount or recover the repository. If the backups are ` +
        `permanently lost, ${accept}`
      : `the backups belong to another cluster or to an earlier installation, so the repository ` +
        `is not used. ${newestText(backups)}. Configure a different location. If this cluster ` +
        `replaces the former owner, ${accept}`,
  );
}

/** Throws if a repository that could not be found should exist. */
export async function requireUnused(options: PlaceOptions): Promise<void> {
  const list = () =>
    backupsAt(options).catch((error) => {
      if (error.cause instanceof NoLocationError) return [];
      throw error;
    });
  await requireOwn(options, { list });
}

/** Makes the configured repository the cluster's own, after confirmation. */
export async function acceptRepository(
  options: PlaceOptions & { readonly yes: boolean | undefined },
): Promise<number> {
  const [subject, { to }, { volume, yes }] = [subjectOf(options), settingsOf(options), options];
  const backups = await backupsAt(options);
  const newest = backups.findLast(({ head }) => head) ?? backups.at(-1);
  const amount = count(backups.length, "backup");
  options.terminal.printLine(
    `volume ${volume}: ${to} has ${amount}${newest ? `. ${newestText(backups)}` : ""}`,
  );
  options.terminal.confirm(
    "Stop reporting any missing backups, and take the repository over from any other cluster, " +
      "whose backups will then fail?",
    yes === true,
  );
  const accept = (known: Knowledge) =>
    withAcceptance(known.memory, known.place, newest ? [sightingOf(newest, known)] : []);
  requireRecorded(await revise(subject, "backup", accept));
  options.terminal.printLine(
    `volume ${volume}: cluster ${subject.config.cluster.name} now uses ${to}`,
  );
  return EXIT.done;
}

/** This machine has only the configuration file, as the witness or a workstation does. */
export class NoReplicaError extends NoIdentityError {}

/** Throws if the newest backup was made by a cluster with another name than the configured one. */
export async function requireOwnName(options: PlaceOptions, repository: Lister): Promise<void> {
  const [{ name }, backups] = [openConfig(options).cluster, await repository.list()];
  if ((backups.findLast(({ head }) => head)?.head?.cluster ?? name) === name) return;
  throw new BackupError(
    `the backups belong to another cluster than ${name}, so nothing was changed. ${
      newestText(backups)
    }`,
  );
}

function dataNodeOf(options: PlaceOptions): Subject {
  try {
    return subjectOf(options);
  } catch (error) {
    throw error instanceof CommandError ? new NoReplicaError(error.message, error.exitCode) : error;
  }
}

/** Lists the backups without creating a repository. */
async function backupsAt(options: PlaceOptions): Promise<Listed[]> {
  let backups: Listed[] = [];
  await withRepository(options, "list", async (repository) => {
    backups = await repository.list();
  }).catch((error) => {
    if (!(error.cause instanceof NoBackupError)) throw error;
  });
  return backups;
}

function newestText(backups: readonly Listed[]): string {
  const { id, head } = backups.findLast(({ head }) => head) ?? {};
  return head
    ? `The newest backup is ${id}, which a cluster named ${head.cluster} made at ${
      timeOf(head.snapshot)
    }`
    : "The location has no readable backup";
}
