/** Chooses the backups that a restore test examines. */
import type { History } from "../../wire/copy_origin.ts";
import type { Listed } from "../folder.ts";
import { BackupError, NoBackupError } from "../patch.ts";
import { lastOwn } from "../series.ts";
import { matching } from "../sets.ts";

/** The backups that may stand for the volume, the oldest first. Without a history, all of them. */
export function ownBackups(backups: readonly Listed[], history: History | null): Listed[] {
  const series = history && lastOwn(backups, history)?.head.lineage;
  // An unreadable manifest may be that of the newest backup, so it must fail the test.
  const own = backups.filter(({ head }) => !history || !head || head.lineage === series);
  if (own.length > 0) return own;
  throw new NoBackupError(
    backups.length === 0
      ? "there is no backup"
      : "all backups belong to another history of the volume, so its present data has no backup",
  );
}

/** The newest candidate that has a match among the backups of each partner, and these matches. */
export function newestSet(
  candidates: readonly Listed[],
  partners: readonly (readonly Listed[])[],
): Listed[] {
  for (const candidate of candidates.toReversed()) {
    const { id, head } = candidate;
    if (head === null) throw new BackupError(`the manifest of backup ${id} is damaged`);
    const matches = partners.flatMap((backups) => matching(backups, head) ?? []);
    if (matches.length === partners.length) return [candidate, ...matches];
  }
  throw new NoBackupError("the other volumes of the group have no backup of the same moment");
}
