/** Chooses the backups that a restore test examines. */
import type { History } from "../../wire/copy_origin.ts";
import type { Listed } from "../folder.ts";
import { BackupError, NoBackupError } from "../patch.ts";
import { lastOwn } from "../series.ts";
import { matching } from "../sets.ts";

/**
 * Returns the backups that belong to the volume's history, the oldest first. If the history is
 * unknown, returns all backups.
 */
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

/**
 * Returns the newest candidate for which every partner volume has a backup of the same moment,
 * together with those backups.
 */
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
