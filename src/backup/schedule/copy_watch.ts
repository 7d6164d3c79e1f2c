/** Reports what is wrong with the newest copies of a volume, whichever node has made them. */
import { copySet } from "../../config/constraints/volume_sets.ts";
import type { CopyKind } from "../../snapshot/names.ts";
import type { CopyProblem } from "../../status/backup_status.ts";
import type { VolumeReport } from "../../volume/types.ts";
import { type BackupRecord, BackupRecordFile } from "./backup_record.ts";
import { runsIn } from "./backup_runs.ts";
import type { ScheduleParts } from "./backup_schedule.ts";
import { dutyOf } from "./copy_duty.ts";
import { CopyJudge, type Renewer } from "./copy_judge.ts";
import { destinationOf } from "./destination.ts";

/** Milliseconds between two readings of the records. */
const INTERVAL = 2000;

type Parts = Pick<ScheduleParts, "context" | "node" | "volume" | "kind" | "report"> & {
  readonly isScheduled: boolean;
  reportOf(volume: string): VolumeReport | null;
};

/** Supplies {@linkcode CopyJudge} with its facts. */
export class CopyWatch {
  readonly volume: string;
  readonly #parts: Parts;
  readonly #judge: CopyJudge;
  readonly #timer = setInterval(() => this.#isReading || this.#read(), INTERVAL);
  #records: ReadonlyMap<string, BackupRecord> | null = null;
  #isReading = false;
  #isIdle = false;

  constructor(parts: Parts) {
    this.volume = parts.volume;
    this.#parts = parts;
    this.#judge = new CopyJudge(parts.kind);
    void this.#read();
  }

  /** The results are computed from the current reports, so that no timer delays them. */
  get problems(): CopyProblem[] {
    const [{ volume, kind, reportOf }, records] = [this.#parts, this.#records];
    const { problem } = destinationOf(this.#parts, kind);
    if (problem) return [problem === "foreign" ? "backup-foreign" : `${kind}-missing`];
    if (records === null) return [];
    const factsOf = (name: string) => ({
      store: reportOf(name)?.store,
      record: records.get(name)!,
    });
    const isSuspect = this.#judge.isSuspect(factsOf(volume), this.#renewer());
    const set = [...records.keys()];
    // Only the first volume of a set reports the problems of the whole set.
    const isUnmatched = set[0] === volume &&
      this.#judge.isUnmatched(set.map(factsOf), this.#isIdle);
    return [
      ...(isSuspect ? [`${kind}-suspect` as const] : []),
      ...(isUnmatched ? [`${kind}-unmatched` as const] : []),
    ];
  }

  /** Stops reading the records. */
  close(): void {
    clearInterval(this.#timer);
  }

  #renewer(): Renewer {
    const { context, volume, isScheduled, reportOf } = this.#parts;
    const report = reportOf(volume);
    if (!isScheduled) return report?.role === "Primary" ? "administrator" : "peer";
    return dutyOf(this.#parts, report, context.document?.nodes ?? []) === "none" ? "peer" : "self";
  }

  async #read(): Promise<void> {
    const { context: { config }, volume, kind } = this.#parts;
    const [set, records] = [copySet(config, volume, kind), new Map<string, BackupRecord>()];
    this.#isReading = true;
    const wasIdle = isIdle(config.paths.runtime, set, kind);
    for (const name of set) {
      records.set(name, await new BackupRecordFile(config.paths.state, kind, name).read());
    }
    this.#isIdle = wasIdle && isIdle(config.paths.runtime, set, kind);
    this.#records = records;
    this.#isReading = false;
  }
}

/** Only the backup of a set can end halfway, because off-site copies are committed together. */
function isIdle(runtime: string, set: readonly string[], kind: CopyKind): boolean {
  try {
    return kind === "backup" && set.length > 1 &&
      !runsIn(runtime).some(({ volumes }) => volumes.some((each) => set.includes(each)));
  } catch {
    return false;
  }
}
