/** The `systemd` resource: a systemd unit. */

import type { SystemdResource } from "../../config/types.ts";
import { pause } from "../../os/process/timers.ts";
import type { Caveat } from "../caveat.ts";
import { ExitWatch } from "../process/exit_watch.ts";
import {
  type Health,
  type ResourceContext,
  type ResourceKind,
  serviceOutput,
  type StopResult,
} from "../kind.ts";
import { ManagedUnits } from "../systemd/managed_units.ts";
import {
  cancelJob,
  hasSystemd,
  isDown,
  lastJournalLines,
  showParts,
  showUnit,
  systemctl,
  type UnitState,
  whyNoUnit,
} from "../systemd/systemctl.ts";
import { runningMs } from "../../os/process/running_time.ts";
import type { Earlier } from "../preflight.ts";
import { hasDropIn } from "../systemd/drop_in.ts";
import { type MountPoint, mountPointFor } from "../mount/mount_point.ts";

/** The service types for which systemd does not wait until the service is ready. */
const UNAWAITED: readonly string[] = ["simple", "exec", "idle"];
/** A service of those types counts as started after running for this many milliseconds. */
const SETTLE = 100;
/** The interval at which a stopping unit is polled or sent SIGKILL, in milliseconds. */
const DOWN_INTERVAL = 200;
/**
 * The maximum time for which systemd may keep restarting a unit, even with a longer start timeout,
 * in milliseconds.
 */
const MAX_RESTARTING_MS = 30_000;

const UP: readonly string[] = ["active", "reloading", "refreshing"];

/** `"systemd:UNIT"`. Start and stop wait for systemd's job, which is cancelled when they are aborted. */
export class SystemdKind implements ResourceKind {
  readonly usesSystemd = true;
  readonly #config: SystemdResource;
  readonly #context: ResourceContext;
  /**
   * When health checks first and last found the unit activating or restarted by systemd. Null while
   * it is stable.
   */
  #unsteady: { readonly since: number; readonly last: number } | null = null;
  #restarts = 0;
  /** The journal lines that were passed on last. Health checks may find them again and again. */
  #journal: readonly string[] = [];
  readonly #watch: ExitWatch;
  readonly #units: ManagedUnits;
  readonly mountPoint: MountPoint | undefined;

  constructor(config: SystemdResource, context: ResourceContext) {
    this.#config = config;
    this.#context = context;
    this.#watch = new ExitWatch(this, config, context);
    this.#units = new ManagedUnits(config, context);
    this.mountPoint = mountPointFor(config, context);
  }

  async preflight(_before: Earlier, signal: AbortSignal): Promise<void> {
    const { unit } = this.#config;
    const why = whyNoUnit(unit, (await showUnit(unit, signal)).LoadState);
    if (why !== null) throw new Error(why);
  }

  async start(signal: AbortSignal): Promise<void> {
    const { id, unit } = this.#config;
    const { log } = this.#context;
    let state = await showUnit(unit, signal);
    await this.#units.claim(state, signal);
    // Start even an active unit if it has a pending job, because that job may be a stop.
    if (UP.includes(state.ActiveState) && !(Number(state.Job) > 0)) {
      log("info", `${id} is already running and is not started again`);
    } else state = await this.#start(signal);
    this.#units.follow(state);
    this.#unsteady = null;
    this.#restarts = Number(state.NRestarts);
    this.#watch.begin(Number(state.MainPID));
  }

  async #start(signal: AbortSignal): Promise<UnitState> {
    const { unit } = this.#config;
    const { guard } = this.#context;
    // Reset the start limit, which makes systemd refuse after a few failures. This fails harmlessly
    // if the unit is not loaded yet.
    await systemctl(["reset-failed", "--", unit], signal);
    await this.mountPoint?.vacate(signal);
    // The lease may have expired during the systemctl calls above.
    await guard?.admit(signal);
    this.#journal = [];
    const text = await this.#job("start", signal);
    let state = await showUnit(unit, signal);
    await this.#units.started(state, signal);
    if (text === null && UNAWAITED.includes(state.Type)) {
      await pause(SETTLE, signal);
      state = await showUnit(unit, signal);
    }
    if (UP.includes(state.ActiveState)) return state;
    const says = await this.#describe(state);
    // If the unit itself has failed, systemctl only refers to the journal.
    const isExplained = state.LoadState !== "loaded" || state.ActiveState === "failed";
    throw new Error(text === null || isExplained ? says : `${says}; ${text}`);
  }

  async stop(signal: AbortSignal, forced: boolean): Promise<StopResult> {
    const { unit } = this.#config;
    this.#watch.end();
    if (!hasSystemd()) return { clean: true };
    if (forced) return await this.#kill(signal);
    const isDone = await this.#units.stopForShutdown(unit, signal);
    const text = isDone ? null : await this.#job("stop", signal);
    const state = await showUnit(unit, signal);
    if (!isDown(state)) throw new Error(text ?? await this.#describe(state));
    // systemctl waits only for the unit, and a socket or timer leaves its service running.
    for (;; await pause(DOWN_INTERVAL, signal)) {
      const parts = await showParts(state, signal);
      const running = namesOfRunning(parts);
      if (running.length === 0) {
        await this.#units.release(signal, false, [state, ...parts]);
        return { clean: true };
      }
      await systemctl(["stop", "--", ...running], signal);
    }
  }

  async leftover(signal: AbortSignal): Promise<Health> {
    if (!hasSystemd()) return { state: "stopped" };
    const state = await showUnit(this.#config.unit, signal);
    // An inactive unit with a pending job counts as running, because the boot is about to start it.
    if (!isDown(state) || Number(state.Job) > 0) return { state: "running" };
    // A part that has a drop-in was started for another resource.
    const parts = namesOfRunning(await showParts(state, signal));
    return { state: parts.every(hasDropIn) ? "stopped" : "running" };
  }

  stray(signal: AbortSignal): Promise<Health> {
    return this.leftover(signal);
  }

  monitor(signal: AbortSignal): Promise<Health> {
    return this.#units.check((limit) => this.#checkUnit(limit), signal);
  }

  invocation(): string {
    return this.#units.invocation;
  }

  caveat(): Caveat {
    return this.#units.caveat;
  }

  async #checkUnit(signal: AbortSignal): Promise<Health> {
    const { unit, startTimeout } = this.#config;
    const patience = Math.min(startTimeout, MAX_RESTARTING_MS);
    const { state, pending } = await this.#units.observe(unit, signal);
    const now = runningMs();
    const isUp = UP.includes(state.ActiveState);
    if (isUp) this.#watch.follow(Number(state.MainPID));
    if (isUp && now - (this.#unsteady?.last ?? now) >= patience) this.#unsteady = null;
    if (pending?.state === "running" && !isUp) this.#watch.checkSoon();
    // A manual restart resets the count.
    this.#restarts = Math.min(this.#restarts, Number(state.NRestarts));
    const hasRestarted = Number(state.NRestarts) > this.#restarts;
    if (pending !== null && !(hasRestarted && state.ActiveState === "activating")) return pending;
    if (state.ActiveState === "activating" || isUp && hasRestarted) {
      // Without the drop-in systemd may restart the unit, but it must not do so forever.
      const limit = hasRestarted ? patience : startTimeout;
      this.#restarts = Number(state.NRestarts);
      this.#unsteady = { since: this.#unsteady?.since ?? now, last: now };
      if (now - this.#unsteady.since < limit) {
        const caveat = { failure: "systemd is restarting it" };
        return { state: "running", ...(!isUp && { caveat }) };
      }
      const reason = `systemd keeps restarting it: ${await this.#describe(state)}`;
      return { state: "failed", reason };
    }
    if (isUp) return { state: "running" };
    const reason = await this.#describe(state);
    return { state: state.ActiveState === "inactive" ? "stopped" : "failed", reason };
  }

  /** Explains why the unit is not running, and passes its journal on as the resource's output. */
  async #describe(state: UnitState): Promise<string> {
    const { id, unit } = this.#config;
    const lines = await lastJournalLines(state);
    lines.filter((line) => !this.#journal.includes(line)).forEach(serviceOutput(this.#context, id));
    this.#journal = lines;
    return describe(unit, state, lines.at(-1));
  }

  /** Runs a systemd job and waits for it. Returns null on success, or the error from systemctl. */
  async #job(action: "start" | "stop", signal: AbortSignal): Promise<string | null> {
    const { id, unit } = this.#config;
    try {
      const { code, text } = await systemctl([action, "--", unit], signal, (line) => {
        this.#context.log("info", `${id}: ${line}`);
      });
      return code === 0 ? null : text;
    } catch (error) {
      if (signal.aborted) await cancelJob(unit);
      throw error;
    }
  }

  /**
   * Sends SIGKILL repeatedly, because commands that run afterwards, such as ExecStopPost, may hang
   * too.
   */
  async #kill(signal: AbortSignal): Promise<StopResult> {
    const { unit } = this.#config;
    // Queue a stop first. Otherwise Restart= would start the killed unit again.
    await systemctl(["stop", "--no-block", "--", unit], signal);
    await this.#units.stopForShutdown(unit, signal, false);
    for (;;) {
      const state = await showUnit(unit, signal);
      const units = [state, ...await showParts(state, signal)];
      const running = namesOfRunning(units);
      if (running.length === 0) {
        await this.#units.release(signal, true, units);
        return { clean: true };
      }
      await systemctl(["stop", "--no-block", "--", ...running], signal);
      await systemctl(["kill", "--signal=SIGKILL", "--", ...running], signal);
      await pause(DOWN_INTERVAL, signal);
    }
  }
}

function namesOfRunning(units: readonly UnitState[]): string[] {
  return units.filter((unit) => !isDown(unit)).map(({ Id }) => Id);
}

/** Explains why a unit is not running, using the information that systemd has. */
function describe(unit: string, state: UnitState, words = ""): string {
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
  if (!["", "success"].includes(Result)) parts.push(`result ${Result}`);
  // CLD_EXITED is 1; other codes come with a signal.
  if (ExecMainCode === "1" && ExecMainStatus !== "0") parts.push(`exit code ${ExecMainStatus}`);
  else if (!["", "0", "1"].includes(ExecMainCode)) parts.push(`signal ${ExecMainStatus}`);
  if (ActiveState === "inactive" && state.Type === "oneshot" && state.RemainAfterExit === "no") {
    parts.push("a oneshot unit needs RemainAfterExit=yes to count as running");
  }
  return parts.join(", ") + (words === "" ? "" : `; last output: ${words}`);
}
