/** The file in which the `backup` or `offsite` commands leave their results for the local agent. */
import { type StatePath, statePath } from "../../base/state_entries.ts";
import { readStateInBackground } from "../../os/disk/read_state.ts";
import { replaceVolatileFileInBackground } from "../../os/disk/durable_file.ts";
import type { CopyKind } from "../../snapshot/names.ts";
import { count, list, name, object, optional, text } from "../../wire/shape.ts";

/** The exit code of `run --if-due` while the destination is locked: EX_TEMPFAIL of sysexits.h. */
export const EXIT_BUSY = 75;

const shape = object({
  /** When the snapshot of the newest backup was taken. Times are milliseconds since 1970. */
  newestAt: optional(count),
  /** The destination that has that copy. */
  to: optional(text(1, 8192)),
  /** The origin of that backup. */
  newest: optional(object({ lineage: name, snapshot: object({ name }, "drop") }, "drop")),
  /** `CopyMemory.accepted` at that time. A later acceptance means that the copy may be gone. */
  accepted: optional(count),
  /** When a run last succeeded on this node. */
  succeededAt: optional(count),
  /** When `backup cancel` last paused the schedule. */
  cancelledAt: optional(count),
  verifiedAt: optional(count),
  /** When the default interval of verifications last began. */
  verifyFrom: optional(count),
  /** The backups that are known to be damaged. */
  damaged: optional(list(count)),
}, "drop");

/** What this node last learned from the repository. */
export type BackupRecord = ReturnType<typeof shape>;

/** The fields that describe the newest copy. */
export function newestCopy(
  to: string,
  { lineage, snapshot: { at, name } }: { lineage: string; snapshot: { at: number; name: string } },
  accepted = 0,
): BackupRecord {
  return { to, newestAt: at, newest: { lineage, snapshot: { name } }, accepted };
}

/** The record of one volume. It is only a cache, because the destination has the facts. */
export class BackupRecordFile {
  readonly #path: StatePath;

  constructor(state: string, kind: CopyKind, volume: string) {
    this.#path = statePath(state, `${kind}-${volume}.json`);
  }

  /** A missing or damaged file counts as empty. */
  async read(): Promise<BackupRecord> {
    return await readStateInBackground(this.#path, shape) ?? {};
  }

  /** Changes some fields. The caller must hold the destination's lock. */
  async update(change: BackupRecord): Promise<void> {
    const record = { ...await this.read(), ...change };
    await replaceVolatileFileInBackground(this.#path, JSON.stringify(record));
  }
}
