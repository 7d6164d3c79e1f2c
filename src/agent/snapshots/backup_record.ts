/** The file in which the backup commands leave their results for the local agent. */
import { count, list, object, optional } from "../../wire/shape.ts";

const shape = object({
  /** When the snapshot of the newest backup was taken. Times are milliseconds since 1970. */
  newestAt: optional(count),
  /** When a run last succeeded on this node. */
  succeededAt: optional(count),
  verifiedAt: optional(count),
  /** The backups that the last verification found to be damaged. */
  damaged: optional(list(count)),
}, "drop");

/** What this node last learned from the repository. */
export type BackupRecord = ReturnType<typeof shape>;

/** A missing or damaged file counts as empty, because the repository has the facts. */
export async function readBackupRecord(state: string, volume: string): Promise<BackupRecord> {
  try {
    return shape(JSON.parse(await Deno.readTextFile(`${state}/backup-${volume}.json`)), "record");
  } catch {
    return {};
  }
}

/** Changes some fields. The caller must hold the repository's lock. */
export async function updateBackupRecord(
  state: string,
  volume: string,
  change: BackupRecord,
): Promise<void> {
  const path = `${state}/backup-${volume}.json`;
  const record = { ...await readBackupRecord(state, volume), ...change };
  await Deno.writeTextFile(`${path}.new`, JSON.stringify(record));
  await Deno.rename(`${path}.new`, path);
}
