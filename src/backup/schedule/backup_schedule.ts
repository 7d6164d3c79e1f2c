/**
 * Does the work of `bascule backup run --if-due` or `bascule offsite run --if-due` for one volume, while
 * that is this node's duty. The nodes need no agreement, because the destination has a lock and shows
 * whether a copy is due. All intervals are measured with the time since boot.
 */
import { standsIn } from "../../wire/copy_origin.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import { boottimeMs } from "../../os/clock.ts";
import type { CopyKind } from "../../snapshot/names.ts";
import { formatDuration } from "../../base/format.ts";
import type { BackupStatus } from "../../status/backup_status.ts";
import type { VolumeReport } from "../../volume/types.ts";
import { type BackupRecord, BackupRecordFile } from "./backup_record.ts";
import { runCopy } from "./copy_command.ts";
import { dutyOf } from "./copy_duty.ts";
import { intervalAfter, pauseAfter } from "./copy_times.ts";
import { destinationOf } from "./destination.ts";
import type { ScheduleContext } from "./schedule_context.ts";

/** Milliseconds between two checks, and until the first retry. */
const INTERVAL = 10_000;
const FIRST_RETRY = 300_000;
/** Milliseconds until a destination that another command had locked is tried again. */
const BUSY_RETRY = 60_000;
/** The longest head start of a passive node whose last attempt has failed. */
const HEAD_START = 60_000;
/** An attempt may show no progress for `warnAfter`, within these bounds. */
const STALL_TIMEOUT_MS = { least: 30_000, most: 3_600_000 } as const;

const RULES = {
  backup: { done: "backup-done", error: "backup-error" },
  offsite: { done: "offsite-done", error: "offsite-error" },
} as const;

/**
 * The schedule of a backup or off-site copy, and the age at which it is overdue, in milliseconds.
 */
export interface Timing {
  readonly kind: CopyKind;
  readonly every: number;
  readonly to: string;
  readonly at?: string;
  readonly warnAfter: number;
}

/** What a schedule needs from the agent. */
export interface ScheduleParts extends Timing {
  readonly context: Pick<ScheduleContext, "config" | "document" | "agesOf">;
  readonly node: string;
  readonly volume: string;
  /** The newest report of the volume. */
  report(): VolumeReport | null;
  /** Whether a scheduled run for any volume of the same set is in progress on this node. */
  isSetRunning?(): boolean;
  /** Logs an event of the volume. */
  note(level: LogEvent["level"], rule: LogEvent["rule"], text: string): void;
}

/** The scheduled backups of one volume on this node. */
export class BackupSchedule {
  readonly parts: ScheduleParts;
  readonly #timer: ReturnType<typeof setInterval>;
  #isClosed = false;
  #record: BackupRecord = {};
  #responsibleSince: number | null = null;
  #failure: { readonly why: string; readonly delay: number } | null = null;
  #isRunning = false;
  #wasRefused = false;
  #retryAt = -Infinity;
  #cancelledAt: number | undefined;
  #attempt = new AbortController();
  #patience: number;

  constructor(parts: ScheduleParts) {
    this.parts = parts;
    this.#patience = Math.min(
      Math.max(STALL_TIMEOUT_MS.least, parts.warnAfter),
      STALL_TIMEOUT_MS.most,
    );
    this.#timer = setInterval(() => this.#check(), Math.min(INTERVAL, parts.every / 4));
  }

  /** Undefined while only the other node is responsible. */
  get status(): BackupStatus | undefined {
    if (this.#responsibleSince === null) return undefined;
    const [{ warnAfter }, onDuty] = [this.parts, boottimeMs() - this.#responsibleSince];
    const newestAt = this.#newestKnown();
    // After a change of roles, the record is stale until the command has reached the repository.
    const isInformed = onDuty > Math.min(warnAfter, FIRST_RETRY);
    return {
      newestAt: this.#record.newestAt ?? null,
      running: this.#isRunning || this.parts.isSetRunning?.() === true,
      overdue: isInformed && (newestAt === undefined ? onDuty : this.#ageOf(newestAt)) > warnAfter,
      damaged: this.#record.damaged ?? [],
      ...(this.#failure && { failure: this.#failure.why }),
    };
  }

  /** Whether a run that this schedule has started is in progress. */
  get isRunning(): boolean {
    return this.#isRunning;
  }

  /** Ends the schedule and kills a running backup. */
  close(): void {
    clearInterval(this.#timer);
    this.#isClosed = true;
    this.#attempt.abort("its schedule has ended");
  }

  /** Kills a running backup, which is not a failure, and pauses the schedule. */
  cancel(now: number): void {
    const { node, note } = this.parts;
    this.#cancelledAt = now;
    this.#attempt.abort("it was cancelled");
    const pause = formatDuration(this.#pauseLeft());
    note(
      "info",
      "backup-cancelled",
      `backups were cancelled, and ${node} starts none for ${pause}`,
    );
  }

  #pauseLeft(): number {
    const at = this.#cancelledAt ?? this.#record.cancelledAt;
    return at === undefined ? 0 : pauseAfter(at, this.parts) - this.#ageOf(at);
  }

  /** Tests the newest known copy against the volume's history, if both are known. */
  #standsIn(): boolean | undefined {
    const store = this.parts.report()?.store;
    if (store?.lineage === undefined || this.#record.newestAt === undefined) return undefined;
    // The record of an older version states no origin.
    return standsIn(
      this.#record.newest ?? { lineage: store.lineage, snapshot: { name: "" } },
      store,
    );
  }

  #ageOf(at: number): number {
    const { context, volume, report } = this.parts;
    return context.agesOf(volume, report()?.store)(at);
  }

  /** A passive node that fails knows the active node's copies by the snapshot that each leaves. */
  #newestKnown(): number | undefined {
    const [{ kind, report }, { newestAt }] = [this.parts, this.#record];
    const { role, store } = report() ?? {};
    if (this.#failure === null || role !== "Secondary") return newestAt;
    return store?.peer?.snapshots.find((each) => each.kind === kind)?.at ?? newestAt;
  }

  async #check(): Promise<void> {
    const [since, now] = [this.#responsibleSince, boottimeMs()];
    const { context, every, report } = this.parts;
    const duty = dutyOf(this.parts, report(), context.document?.nodes ?? []);
    // This comes first, so that a state directory that hangs makes the copies overdue.
    this.#responsibleSince = duty === "none" ? null : since ?? now;
    if (since === null) this.#forgetFailure();
    await this.#readRecord();
    const newestAt = this.#standsIn() === false ? undefined : this.#record.newestAt;
    const late = newestAt === undefined
      ? Infinity
      : this.#ageOf(newestAt) - intervalAfter(newestAt, this.parts);
    // The first check is skipped, because the replicas may still be connecting.
    if (since === null || duty === "none" || this.#isRunning || now < this.#retryAt) return;
    if (late < (duty === "second" ? Math.min(every / 2, HEAD_START) : 0)) return;
    if (this.#isClosed || this.#pauseLeft() > 0 || this.parts.isSetRunning?.()) return;
    this.#isRunning = true;
    await this.#run().finally(() => this.#isRunning = false);
  }

  /** Only a copy by this node ends its failure. Finding the other node's copy proves too little. */
  async #readRecord(): Promise<void> {
    const { context, kind, volume } = this.parts;
    const record = await new BackupRecordFile(context.config.paths.state, kind, volume).read();
    if (record.succeededAt !== this.#record.succeededAt) this.#forgetFailure();
    const { problem, accepted } = destinationOf(this.parts, kind);
    if (this.#wasRefused && !problem) this.#forgetFailure();
    this.#wasRefused = problem !== undefined;
    const mayBeGone = this.#wasRefused || (record.accepted ?? 0) !== accepted;
    // A manual run with an edited file may have used another destination.
    const { newestAt: _, ...withoutCopy } = record;
    this.#record = (record.to ?? this.parts.to) === this.parts.to && !mayBeGone
      ? record
      : withoutCopy;
  }

  #forgetFailure(): void {
    this.#failure = null;
    this.#retryAt = -Infinity;
  }

  async #run(): Promise<void> {
    const { context: { config }, kind, node, volume, every, note } = this.parts;
    const [before, patience] = [this.#failure, this.#patience];
    const { signal } = this.#attempt = new AbortController();
    const { outcome, text } = await runCopy(
      { config, node, volume, task: kind, patience },
      signal,
    );
    if (signal.aborted) return;
    await this.#readRecord();
    // The other node may still be copying. If the lock lasts, the copy is reported as overdue.
    if (outcome === "busy") {
      return void (this.#retryAt = boottimeMs() + Math.min(every, BUSY_RETRY));
    }
    // A step that is only slow must finish eventually.
    if (outcome === "hung") this.#patience = Math.min(2 * patience, 100 * STALL_TIMEOUT_MS.most);
    if (outcome !== "done") {
      const delay = Math.min(every, before === null ? FIRST_RETRY : 2 * before.delay);
      this.#failure = { why: text, delay };
      // The hung attempt has kept the active node out of the destination. That node must get its
      // turn first, because the next attempt may hold the lock for twice as long.
      const yields = outcome === "hung" && this.parts.report()?.role === "Secondary";
      const turn = yields ? 2 * Math.min(every, BUSY_RETRY) + INTERVAL : 0;
      this.#retryAt = boottimeMs() + Math.max(delay, turn);
    }
    // The off-site copy is updated so often that only a change of the result is logged.
    if (kind === "offsite" && before?.why === this.#failure?.why) return;
    const what = kind === "backup" ? "the backup" : "the update of the off-site copy";
    if (outcome === "done") note("info", RULES[kind].done, text);
    else note("warning", RULES[kind].error, `${what} on ${node} failed: ${text}`);
  }
}
