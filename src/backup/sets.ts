/**
 * The backups of several volumes whose snapshots have the same id are of one moment, and form a *set*.
 * A run can fail between two volumes. Each backup in a set therefore names the last set that was
 * complete, so that retention can protect that set without access to the other repositories.
 */
import type { Listed } from "./folder.ts";
import type { BackupHead } from "./manifest.ts";
import { judgeBackups, type JudgedBackup, type Retention } from "./retention.ts";

/** The backup that is of the same moment as `head`. */
export function matching(backups: readonly Listed[], head: BackupHead): Listed | undefined {
  return backups.find((each) => each.head?.snapshot.id === head.snapshot.id);
}

/** The volume's backup in the newest complete set, or 0. `intact` has the backups of each volume. */
export function lastCompleteSet(
  intact: ReadonlyMap<string, readonly Listed[]>,
  volume: string,
): number {
  return intact.get(volume)!.findLast(({ head }) =>
    head !== null && [...intact].every(([name, backups]) =>
      // A set is complete without the volumes that joined the group after it was made.
      head.group?.volumes.includes(name) === false || matching(backups, head)
    )
  )?.id ?? 0;
}

/**
 * Like `judgeBackups`, but a backup from an incomplete set never replaces the last complete set, or
 * the set retained for a day, week or month. `isComplete` is true if the newest set is known to be
 * complete.
 */
export function judgeWithSets(
  backups: readonly Listed[],
  damaged: readonly number[],
  retention: Retention,
  isOwn: (head: BackupHead) => boolean,
  isComplete = false,
): JudgedBackup[] {
  const judged = judgeBackups(backups, damaged, retention, isOwn);
  const own = backups.filter(({ head }) => head !== null && isOwn(head));
  if (own.at(-1)?.head?.group === undefined) return judged;
  const before = (backup?: Listed) => backup?.head?.group?.lastSet;
  const sets = own.filter((each) => before(each) !== undefined)
    .filter(({ id }, index, all) => (before(all[index + 1]) ?? id) >= id);
  const kept = judgeBackups(sets, damaged, { ...retention, keep: 1 }, isOwn)
    .filter(({ reasons }) => reasons.length > 0).map(({ id }) => id);
  if (!isComplete) kept.push(before(sets.at(-1)) ?? 0);
  for (const { id, reasons } of judged) {
    if (reasons.length === 0 && kept.includes(id)) reasons.push("set of the group");
  }
  return judged;
}
