/** Judges one running unit by its state, its jobs and its main processes. */

import type { ResourceBase } from "../../config/types.ts";
import { monotonicMs } from "../../os/clock.ts";
import { identityOf, isRunning, type ProcessIdentity } from "../../os/process/process.ts";
import { runningMs } from "../../os/process/running_time.ts";
import { type Health, type ResourceContext, serviceOutput } from "../kind.ts";
import { listens, MainProcesses } from "./main_processes.ts";
import { mayBeInstalling } from "./package_locks.ts";
import {
  isDown,
  isUp,
  lastJournalLines,
  showUnit,
  systemctl,
  type UnitState,
} from "./systemctl.ts";
import { isStartExtended } from "./start_extension.ts";
import { hasStoppedCleanly, UnitJobs } from "./unit_jobs.ts";
import { DAEMON_AGE, isResting, isUmbrella, UNAWAITED } from "./working_units.ts";

/**
 * The maximum time for which systemd may keep restarting a unit, even with a longer start timeout,
 * in milliseconds.
 */
const MAX_RESTARTING_MS = 30_000;

/** The state of a unit. */
export interface Observation {
  readonly state: UnitState;
  /**
   * Judges a unit that has a job, such as an administrator's restart, or that a package upgrade has
   * stopped. It is null for any other.
   */
  readonly pending: Health | null;
}

/** What the health checks know of one unit since the start of its resource. */
export class UnitMonitor {
  /** Why the latest health check found the unit stopped or starting, if a job or an upgrade did that. */
  transition: string | null = null;
  /** Whether the latest health check left the stopped unit to a package manager. */
  awaitsUpgrade = false;
  readonly #unit: string;
  /** A part keeps its own Restart=, and may rest. */
  readonly #isPart: boolean;
  readonly #config: ResourceBase;
  readonly #context: ResourceContext;
  readonly #jobs = new UnitJobs();
  #state: UnitState | null = null;
  /** The main process that systemd reported last. */
  #main: ProcessIdentity | "none" | "exited" = "none";
  #learned = new MainProcesses();
  /**
   * When health checks first and last found the unit activating or restarted by systemd. Null while
   * it is stable.
   */
  #unsteady: { readonly since: number; readonly last: number } | null = null;
  #restarts = 0;
  readonly #since = runningMs();
  #hasListened = false;
  /** The journal lines that were passed on last. Health checks may find them again and again. */
  #journal: readonly string[] = [];

  constructor(unit: string, isPart: boolean, config: ResourceBase, context: ResourceContext) {
    this.#unit = unit;
    this.#isPart = isPart;
    this.#config = config;
    this.#context = context;
  }

  /** The id that systemd has given to the latest start of the unit. */
  get invocation(): string {
    return this.#state?.InvocationID ?? "";
  }

  /** The main processes of the unit while it is up. */
  get pids(): number[] {
    if (this.#state === null || !isUp(this.#state)) return [];
    const pid = Number(this.#state.MainPID);
    return pid > 0 ? [pid] : this.#learned.identities.map((each) => each.pid);
  }

  /** Whether no main process is known to have exited. */
  get lives(): boolean {
    if (this.#main === "none") return this.#learned.identities.every(isRunning);
    return this.#main !== "exited" && isRunning(this.#main);
  }

  /** Whether a job is in progress, or a main process that systemd does not know awaits its successor. */
  get isBetweenProcesses(): boolean {
    return this.transition !== null || this.#main === "none" && this.pids.length > 0 && !this.lives;
  }

  /** Whether the unit is known to run as before, given that the status of its init script succeeds. */
  get isUnchanged(): boolean {
    const state = this.#state;
    if (this.#jobs.isPending || !this.lives) return false;
    if (this.#isPart && this.pids.length === 0 || this.#mayBeJob(state)) return false;
    return state === null || !hidesProcesses(state) || this.#learned.isSettled(state);
  }

  /** Begins to monitor a unit that has been started or adopted. */
  async begin(state: UnitState): Promise<void> {
    this.#follow(state);
    this.#restarts = Number(state.NRestarts);
    await this.#whyDead(state);
  }

  #follow(state: UnitState): void {
    const pid = Number(state.MainPID);
    if (state.InvocationID !== this.invocation || pid > 0) this.#learned = new MainProcesses();
    this.#state = state;
    this.#main = pid > 0 ? identityOf(pid) ?? "exited" : "none";
  }

  /**
   * Completes a reading of the unit. `wasUpgrading` is `awaitsUpgrade` before that reading, because a
   * concurrent check may have changed it since. `serves` means that the service is known to run,
   * whatever the state of its unit.
   */
  async observe(
    state: UnitState,
    { wasUpgrading, serves }: { readonly wasUpgrading: boolean; readonly serves: boolean },
    signal: AbortSignal,
  ): Promise<Observation> {
    let isUpgrading = false;
    if (!serves && hasStoppedCleanly(state) && (wasUpgrading || !this.#rests(state))) {
      isUpgrading = await mayBeInstalling();
      if (!isUpgrading && (wasUpgrading || this.awaitsUpgrade)) {
        await this.#startAfterUpgrade(signal);
      }
      // The package manager may also have started the unit and exited since the first reading.
      if (!isUpgrading) state = await showUnit(this.#unit, signal);
    }
    signal.throwIfAborted();
    this.#follow(state);
    return { state, pending: this.#duringJob(state, isUpgrading) };
  }

  /** Debian's package scripts do not start a disabled unit, and the cluster's units are disabled. */
  async #startAfterUpgrade(signal: AbortSignal): Promise<void> {
    const [unit, { inMaintenance, leaseHolds, log }] = [this.#unit, this.#context];
    if (inMaintenance?.() || leaseHolds?.() === false) return;
    log("info", `${this.#config.id}: starting ${unit}, which a package installation left stopped`);
    await systemctl(["start", "--no-block", "--job-mode=fail", "--", unit], signal);
  }

  #duringJob(state: UnitState, isUpgrading: boolean): Health | null {
    // systemd queues the restart of a part only when the remaining processes have exited.
    const restartsItself = this.#isPart && state.Restart !== "no";
    const limits = isStartExtended(state, monotonicMs(), this.#config)
      ? { ...this.#config, startTimeout: Infinity }
      : this.#config;
    const job = this.#jobs.observe(state, isUpgrading, runningMs(), limits, restartsItself);
    this.awaitsUpgrade = isUpgrading && job?.overdue === null;
    this.transition = job !== null && !job.serves && job.overdue === null ? job.activity : null;
    if (job === null) return null;
    if (job.overdue === null) return { state: "running" };
    const { Id, ActiveState, SubState } = state;
    return { state: "failed", reason: `${Id} is ${ActiveState} (${SubState}), and ${job.overdue}` };
  }

  async judge({ state, pending }: Observation): Promise<Health> {
    const { startTimeout } = this.#config;
    const patience = Math.min(startTimeout, MAX_RESTARTING_MS);
    const [now, isActivating] = [runningMs(), state.ActiveState === "activating"];
    if (isUp(state) && now - (this.#unsteady?.last ?? now) >= patience) this.#unsteady = null;
    // A manual restart resets the count. A part may exit routinely, which the count includes.
    this.#restarts = Math.min(this.#restarts, Number(state.NRestarts));
    const hasRestarted = !this.#isPart && Number(state.NRestarts) > this.#restarts;
    if (pending !== null && !(hasRestarted && isActivating)) return pending;
    if (this.#rests(state)) return { state: "running" };
    if (isActivating || isUp(state) && hasRestarted) {
      // Without the drop-in systemd may restart the unit, but it must not do so forever.
      const limit = hasRestarted ? patience : startTimeout;
      this.#restarts = Number(state.NRestarts);
      this.#unsteady = { since: this.#unsteady?.since ?? now, last: now };
      if (now - this.#unsteady.since < limit) {
        const caveat = { failure: "systemd is restarting it" };
        return { state: "running", ...(isActivating && { caveat }) };
      }
      const reason = `systemd keeps restarting it: ${await this.describe(state)}`;
      return { state: "failed", reason };
    }
    if (isUp(state)) return await this.judgeProcesses(state);
    const reason = await this.describe(state);
    // An umbrella with a stopped part still needs a stop.
    const isStopped = state.ActiveState === "inactive" && !this.#isPart;
    return { state: isStopped ? "stopped" : "failed", reason };
  }

  /** Judges only the main processes that systemd does not know. */
  async judgeProcesses(state: UnitState): Promise<Health> {
    const why = await this.#whyDead(state);
    if (why === null) return { state: "running" };
    return { state: "failed", reason: await this.describe(state, `but ${why}`) };
  }

  async #whyDead(state: UnitState): Promise<string | null> {
    const { monitorInterval, startTimeout } = this.#config;
    if (monitorInterval === 0) return null;
    if (this.#mayBeJob(state) && await listens(state)) this.#hasListened = true;
    return hidesProcesses(state) ? await this.#learned.check(state, startTimeout) : null;
  }

  /** Whether it is still unknown if a successful exit of a part would be a failure. */
  #mayBeJob(state: UnitState | null): boolean {
    return this.#isPart && !this.#hasListened && UNAWAITED.includes(state?.Type ?? "") &&
      runningMs() - this.#since < DAEMON_AGE;
  }

  #rests(state: UnitState): boolean {
    return this.#isPart && isResting(state, this.#hasListened);
  }

  /** Explains why the unit is not running, and passes its journal on as the resource's output. */
  async describe(state: UnitState, finding?: string): Promise<string> {
    const output = serviceOutput(this.#context, this.#config.id);
    const lines = await lastJournalLines(state);
    lines.filter((line) => !this.#journal.includes(line)).forEach(output);
    this.#journal = lines;
    return describe(this.#unit, state, finding, lines.at(-1));
  }
}

/** Whether a service is active although systemd knows no main process. */
function hidesProcesses(state: UnitState): boolean {
  return state.Id.endsWith(".service") && state.ActiveState === "active" &&
    state.MainPID === "0" && !isUmbrella(state);
}

/** Explains why a unit is not running, using the information that systemd has. */
function describe(unit: string, state: UnitState, finding?: string, words = ""): string {
  const { LoadState, ActiveState, SubState, Result, ExecMainCode, ExecMainStatus } = state;
  const down = isDown(state);
  if (down && LoadState === "not-found") {
    return `unit ${unit} does not exist. Install the package that provides it`;
  }
  if (down && LoadState === "masked") return `${unit} is masked. Run "systemctl unmask ${unit}"`;
  if (down && LoadState !== "loaded") {
    return `${unit} cannot be loaded. For details, run "systemctl status ${unit}"`;
  }
  const parts = [`${unit} is ${ActiveState} (${SubState})`];
  if (finding !== undefined) parts.push(finding);
  if (!["", "success"].includes(Result)) parts.push(`result ${Result}`);
  // CLD_EXITED is 1; other codes come with a signal.
  if (ExecMainCode === "1" && ExecMainStatus !== "0") parts.push(`exit code ${ExecMainStatus}`);
  else if (!["", "0", "1"].includes(ExecMainCode)) parts.push(`signal ${ExecMainStatus}`);
  if (ActiveState === "inactive" && state.Type === "oneshot" && state.RemainAfterExit === "no") {
    parts.push("a oneshot unit needs RemainAfterExit=yes to count as running");
  }
  return parts.join(", ") + (words === "" ? "" : `; last output: ${words}`);
}
