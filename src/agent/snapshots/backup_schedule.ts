/**
 * Runs `bascule backup run --if-due` or `bascule offsite run --if-due` for one volume. The passive
 * node is responsible while it is in sync, and otherwise the active node is. The nodes need no
 * agreement, because the destination has a lock and shows whether a copy is due.
 */
import type { Note } from "../../cluster/protocol/messages.ts";
import type { Config } from "../../config/types.ts";
import { runCommand } from "../../resource/process/child.ts";
import type { CopyKind } from "../../snapshot/names.ts";
import type { BackupStatus } from "../../status/backup_status.ts";
import type { VolumeReport } from "../../volume/types.ts";
import { selfCommand } from "../self.ts";
import { type BackupRecord, BackupRecordFile, EXIT_BUSY } from "./backup_record.ts";

/** Milliseconds between two checks, and until the first retry. */
const INTERVAL = 10_000;
const FIRST_RETRY = 300_000;
/** Milliseconds until a destination that another command had locked is tried again. */
const BUSY_RETRY = 60_000;

const RULES = {
  backup: { done: "backup-done", error: "backup-error" },
  offsite: { done: "offsite-done", error: "offsite-error" },
} as const;

/** What is copied, how often, and at which age it is overdue. Times are milliseconds. */
export interface Timing {
  readonly kind: CopyKind;
  readonly every: number;
  readonly warnAfter: number;
}

/** What a schedule needs from the agent. */
export interface ScheduleParts extends Timing {
  readonly config: Config;
  readonly node: string;
  readonly volume: string;
  /** The newest report of the volume. */
  report(): VolumeReport | null;
  /** Logs an event of the volume. */
  note(level: Note["level"], rule: Note["rule"], text: string): void;
}

/** The scheduled backups of one volume on this node. */
export class BackupSchedule {
  readonly parts: ScheduleParts;
  readonly #timer: ReturnType<typeof setInterval>;
  readonly #closing = new AbortController();
  #record: BackupRecord = {};
  #responsibleSince: number | null = null;
  #failure: { readonly at: number; readonly why: string; readonly delay: number } | null = null;
  #isRunning = false;
  #busyAt = -Infinity;

  constructor(parts: ScheduleParts) {
    this.parts = parts;
    this.#timer = setInterval(() => this.#check(), Math.min(INTERVAL, parts.every / 4));
  }

  /** Undefined while the other node is responsible. */
  get status(): BackupStatus | undefined {
    const since = this.#responsibleSince;
    if (since === null) return undefined;
    const { newestAt, damaged = [] } = this.#record;
    const [{ warnAfter }, now] = [this.parts, Date.now()];
    // After a change of roles, the record is stale until the command has reached the repository.
    const isInformed = now - since > Math.min(warnAfter, FIRST_RETRY);
    return {
      newestAt: newestAt ?? null,
      running: this.#isRunning,
      overdue: isInformed && now - (newestAt ?? since) > warnAfter,
      damaged,
      ...(this.#failure && { failure: this.#failure.why }),
    };
  }

  /** Ends the schedule and kills a running backup. */
  close(): void {
    clearInterval(this.#timer);
    this.#closing.abort("the agent is stopping");
  }

  async #check(): Promise<void> {
    const { config, kind, volume, every } = this.parts;
    this.#record = await new BackupRecordFile(config.paths.state, kind, volume).read();
    const { newestAt = 0, succeededAt = 0 } = this.#record;
    const [since, now] = [this.#responsibleSince, Date.now()];
    this.#responsibleSince = isResponsible(this.parts.report()) ? since ?? now : null;
    if (since === null || succeededAt > (this.#failure?.at ?? 0)) this.#failure = null;
    // The first check is skipped, because the replicas may still be connecting.
    if (since === null || this.#responsibleSince === null || this.#isRunning) return;
    if (performance.now() - this.#busyAt < Math.min(every, BUSY_RETRY)) return;
    const { at, delay } = this.#failure ?? { at: newestAt, delay: every };
    if (Math.abs(now - at) >= delay) await this.#run();
  }

  async #run(): Promise<void> {
    const { config: { file, paths }, kind, node, volume, every, note } = this.parts;
    const places = ["--config", file, "--state-dir", paths.state, "--runtime-dir", paths.runtime];
    const last = { stdout: "", stderr: "" };
    this.#isRunning = true;
    const { code, text } = await runCommand({
      command: [
        "nice",
        ...selfCommand(),
        kind,
        "run",
        volume,
        "--if-due",
        "--node",
        node,
        ...places,
      ],
      title: `the ${kind} command`,
      environment: {},
      onLine: (line, from) => last[from] = line.replace(`volume ${volume}: `, ""),
    }, this.#closing.signal).catch((error: Error) => ({ code: -1, text: error.message }));
    this.#isRunning = false;
    if (this.#closing.signal.aborted) return;
    // The other node may still be copying. If the lock lasts, the copy is reported as overdue.
    if (code === EXIT_BUSY) return void (this.#busyAt = performance.now());
    const why = code === 1 && last.stderr || text;
    const delay = Math.min(every, this.#failure === null ? FIRST_RETRY : 2 * this.#failure.delay);
    // The off-site copy is updated so often that only a change of the result is logged.
    const isNews = kind === "backup" || this.#failure?.why !== (code === 0 ? undefined : why);
    this.#failure = code === 0 ? null : { at: Date.now(), why, delay };
    if (!isNews) return;
    const what = kind === "backup" ? "the backup" : "the update of the off-site copy";
    if (code === 0) note("info", RULES[kind].done, last.stdout);
    else note("warning", RULES[kind].error, `${what} on ${node} failed: ${why}`);
  }
}

function isResponsible(report: VolumeReport | null): boolean {
  if (report?.store === undefined) return false;
  const { role, disk, frozen, store: { failure, peer }, peers: [other] } = report;
  if (role === "Secondary") {
    return disk === "UpToDate" && peer !== undefined && failure === undefined;
  }
  return !frozen &&
    (other?.disk !== "UpToDate" || peer === undefined || peer.failure !== undefined);
}
