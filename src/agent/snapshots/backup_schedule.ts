/**
 * Runs `bascule backup run --if-due` for one volume. The passive node is responsible while it is in
 * sync, and otherwise the active node is. The nodes need no agreement, because the repository has a
 * lock and shows whether a backup is due.
 */
import type { Note } from "../../cluster/protocol/messages.ts";
import type { Config } from "../../config/types.ts";
import { runCommand } from "../../resource/process/child.ts";
import type { BackupStatus } from "../../status/backup_status.ts";
import type { VolumeReport } from "../../volume/types.ts";
import { selfCommand } from "../self.ts";
import { type BackupRecord, readBackupRecord } from "./backup_record.ts";

/** Milliseconds between two checks, and until the first retry. */
const INTERVAL = 10_000;
const FIRST_RETRY = 300_000;

/** What a schedule needs from the agent. */
export interface ScheduleParts {
  readonly config: Config;
  readonly node: string;
  readonly volume: string;
  readonly every: number;
  /** The newest report of the volume. */
  report(): VolumeReport | null;
  /** Logs an event of the volume. */
  note(level: Note["level"], rule: Note["rule"], text: string): void;
}

/** The scheduled backups of one volume on this node. */
export class BackupSchedule {
  readonly #parts: ScheduleParts;
  readonly #timer: ReturnType<typeof setInterval>;
  readonly #closing = new AbortController();
  #record: BackupRecord = {};
  #responsibleSince: number | null = null;
  #failure: { readonly at: number; readonly why: string; readonly delay: number } | null = null;
  #isRunning = false;

  constructor(parts: ScheduleParts) {
    this.#parts = parts;
    this.#timer = setInterval(() => this.#check(), Math.min(INTERVAL, parts.every / 4));
  }

  /** Undefined while the other node is responsible. */
  get status(): BackupStatus | undefined {
    const since = this.#responsibleSince;
    if (since === null) return undefined;
    const { newestAt, damaged = [] } = this.#record;
    const [{ every }, now] = [this.#parts, Date.now()];
    // After a change of roles, the record is stale until the command has reached the repository.
    const isInformed = now - since > Math.min(2 * every, FIRST_RETRY);
    return {
      newestAt: newestAt ?? null,
      running: this.#isRunning,
      overdue: isInformed && now - (newestAt ?? since) > 2 * every,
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
    const { config, volume, every } = this.#parts;
    const { newestAt = 0, succeededAt = 0 } = this.#record = await readBackupRecord(
      config.paths.state,
      volume,
    );
    const [since, now] = [this.#responsibleSince, Date.now()];
    this.#responsibleSince = isResponsible(this.#parts.report()) ? since ?? now : null;
    if (since === null || succeededAt > (this.#failure?.at ?? 0)) this.#failure = null;
    // The first check is skipped, because the replicas may still be connecting.
    if (since === null || this.#responsibleSince === null || this.#isRunning) return;
    const { at, delay } = this.#failure ?? { at: newestAt, delay: every };
    if (Math.abs(now - at) >= delay) await this.#run();
  }

  async #run(): Promise<void> {
    const { config: { file, paths }, node, volume, every, note } = this.#parts;
    const places = ["--config", file, "--state-dir", paths.state, "--runtime-dir", paths.runtime];
    const last = { stdout: "", stderr: "" };
    this.#isRunning = true;
    const { code, text } = await runCommand({
      command: [
        "nice",
        ...selfCommand(),
        "backup",
        "run",
        volume,
        "--if-due",
        "--node",
        node,
        ...places,
      ],
      title: "the backup command",
      environment: {},
      onLine: (line, from) => last[from] = line.replace(`volume ${volume}: `, ""),
    }, this.#closing.signal).catch((error: Error) => ({ code: -1, text: error.message }));
    this.#isRunning = false;
    if (this.#closing.signal.aborted) return;
    const why = code === 1 && last.stderr || text;
    const delay = Math.min(every, this.#failure === null ? FIRST_RETRY : 2 * this.#failure.delay);
    this.#failure = code === 0 ? null : { at: Date.now(), why, delay };
    if (code === 0) note("info", "backup-done", last.stdout);
    else note("warning", "backup-error", `the backup on ${node} failed: ${why}`);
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
