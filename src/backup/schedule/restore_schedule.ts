/** Runs `bascule backup test` for one volume on the node that is responsible for its backups. */
import type { RestoreTestSettings } from "../../config/backup_types.ts";
import type { RestoreTestStatus } from "../../status/backup_status.ts";
import { present } from "./age_file.ts";
import type { ScheduleParts } from "./backup_schedule.ts";
import { runCopy } from "./copy_command.ts";
import { dutyOf } from "./copy_duty.ts";
import { RestorePlan } from "./restore_plan.ts";
import { ofHistory, RestoreRecordFile } from "./restore_record.ts";

/** Milliseconds between two checks, and that the command may exceed its own timeout. */
const INTERVAL = 5000;
const GRACE = 60_000;

type Parts = Pick<ScheduleParts, "context" | "node" | "volume" | "report" | "note">;

/** Follows a {@linkcode RestorePlan}. */
export class RestoreSchedule {
  readonly #parts: Parts;
  readonly #patience: number;
  readonly #plan: RestorePlan;
  readonly #file: RestoreRecordFile;
  readonly #timer: ReturnType<typeof setInterval>;
  readonly #closing = new AbortController();
  #isReading = false;

  constructor(parts: Parts, settings: RestoreTestSettings | undefined) {
    const { every = Infinity, timeout = 0 } = settings ?? {};
    this.#parts = parts;
    this.#patience = timeout + GRACE;
    this.#plan = new RestorePlan(every);
    this.#file = new RestoreRecordFile(parts.context.config.paths.state, parts.volume);
    this.#timer = setInterval(
      () => this.#isReading || this.#check(),
      Math.min(INTERVAL, every / 4),
    );
    // A recorded failure must not vanish from the health report when the agent restarts.
    void this.#check();
  }

  /** See `RestorePlan.status`. */
  get status(): RestoreTestStatus | undefined {
    return this.#plan.status(present());
  }

  /** Ends the schedule and kills a running test. */
  close(): void {
    clearInterval(this.#timer);
    this.#closing.abort("the agent is stopping");
  }

  async #check(): Promise<void> {
    const { context, volume, report } = this.#parts;
    this.#isReading = true;
    const record = ofHistory(await this.#file.read(), report()?.store);
    this.#isReading = false;
    const duty = dutyOf({ volume, kind: "backup" }, report(), context.document?.nodes ?? []);
    if (this.#plan.begins(record, duty !== "none", present())) void this.#run();
  }

  async #run(): Promise<void> {
    const { context: { config }, node, volume, note } = this.#parts;
    const { outcome, text } = await runCopy(
      { config, node, volume, task: "test", patience: this.#patience },
      this.#closing.signal,
    );
    if (this.#closing.signal.aborted) return;
    const hasFailed = outcome !== "done" && outcome !== "busy";
    if (outcome === "done") note("info", "restore-test-done", text);
    if (hasFailed) {
      note("warning", "restore-test-error", `the restore test on ${node} failed: ${text}`);
      // A command that was killed has recorded nothing.
      void this.#file.failed(text).catch(() => {});
    } else await this.#check();
    this.#plan.ended(hasFailed ? text : null, present());
  }
}
