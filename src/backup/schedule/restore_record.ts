/** The file in which a restore test leaves its result for the local agent. */
import { type StatePath, statePath } from "../../base/state_entries.ts";
import { readStateInBackground } from "../../os/disk/read_state.ts";
import { replaceVolatileFileInBackground } from "../../os/disk/durable_file.ts";
import { belongs, type Copy, type History } from "../../wire/copy_origin.ts";
import { count, name, object, optional, text } from "../../wire/shape.ts";

const MAX_FAILURE_LENGTH = 500;

const shape = object({
  /** When a test last passed, in milliseconds since 1970, and which backup it has restored. */
  passedAt: optional(count),
  backup: optional(count),
  /** The origin of that backup. */
  origin: optional(object({ lineage: name, snapshot: object({ name }, "drop") }, "drop")),
  /** Why the last test failed. */
  failure: optional(text(0, 4 * MAX_FAILURE_LENGTH)),
}, "drop");

/** The results of the restore tests of one volume on this node. */
export type RestoreRecord = ReturnType<typeof shape>;

/** Leaves out a success that concerns another history, such as a volume that was created again. */
export function ofHistory(record: RestoreRecord, history?: History | null): RestoreRecord {
  const { passedAt: _at, backup: _id, origin, ...rest } = record;
  return origin && history?.lineage !== undefined && !belongs(origin, history) ? rest : record;
}

/** The record of one volume. It survives a restart, so that a failure stays visible. */
export class RestoreRecordFile {
  readonly #path: StatePath;

  constructor(state: string, volume: string) {
    this.#path = statePath(state, `restore-test-${volume}.json`);
  }

  /** A missing or damaged file counts as empty. */
  async read(): Promise<RestoreRecord> {
    return await readStateInBackground(this.#path, shape) ?? {};
  }

  /** Records that this backup has just passed the test. */
  passed(backup: number, { lineage, snapshot: { name } }: Copy): Promise<void> {
    return this.#write({ passedAt: Date.now(), backup, origin: { lineage, snapshot: { name } } });
  }

  /** Records a failure, and keeps the time of the last success. */
  async failed(why: string): Promise<void> {
    await this.#write({ ...await this.read(), failure: why.slice(0, MAX_FAILURE_LENGTH) });
  }

  async #write(record: RestoreRecord): Promise<void> {
    await replaceVolatileFileInBackground(this.#path, JSON.stringify(record));
  }
}
