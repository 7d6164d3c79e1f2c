/** The units of one resource: the unit that it names, and the parts of that unit. */

import { existsSync } from "node:fs";
import { errorMessage } from "../../base/errors.ts";
import { listed } from "../../base/format.ts";
import type { ResourceBase } from "../../config/types.ts";
import { monotonicMs } from "../../os/clock.ts";
import type { ProcessIdentity } from "../../os/process/process.ts";
import { pause, withTimeout } from "../../os/process/timers.ts";
import type { Health, ResourceContext } from "../kind.ts";
import { unitProcessesInAnyHierarchy } from "./unit_processes.ts";
import { endFound } from "../process/marked.ts";
import {
  isDown,
  isUp,
  showParts,
  showUnit,
  systemctl,
  unitsIn,
  type UnitState,
} from "./systemctl.ts";
import { type NeededMount, removeStartBlock, updateRecord } from "./drop_in.ts";
import { RefusedStarts } from "./refused_starts.ts";
import { installDropIns, uninstallDropIns } from "./reload.ts";
import { announceStart, PATIENCE_MS } from "./safe_reload.ts";
import { mayRunWithoutReload } from "./start_gate.ts";
import { StartedUnits } from "./started_units.ts";
import { isShuttingDown, prepareShutdownOrder, type ShutdownOrder } from "./shutdown_order.ts";
import { isStartExtended, raisedTimeout } from "./start_extension.ts";
import { UnitHealth } from "./unit_health.ts";
import type { ExitWatch } from "../process/exit_watch.ts";
import { mountTable } from "../../os/disk/mount_table.ts";
import { mountPointOf } from "../../config/constraints/kind_traits.ts";

/** Shares of `monitor_timeout`: until systemd itself is tested, and for that test. */
const SHARES = { check: 0.6, systemd: 0.2 } as const;
/** The interval at which a stopping unit is polled or sent SIGKILL, in milliseconds. */
const DOWN_INTERVAL = 200;

/** Puts the units under the control of the cluster while their resource runs. */
export class ManagedUnits {
  readonly health: UnitHealth;
  readonly #config: ResourceBase;
  readonly #context: ResourceContext;
  readonly #units = new Set<string>();
  /** The states in which the units were claimed. They locate the processes during a start or stop. */
  #claimed: UnitState[] = [];
  readonly #started: StartedUnits;
  #announcement: Disposable | undefined;
  readonly #refused: RefusedStarts;
  #order: ShutdownOrder | null = null;
  #isSilent = false;
  #mounts: readonly NeededMount[] = [];

  constructor(config: ResourceBase, context: ResourceContext, watch?: ExitWatch) {
    this.health = new UnitHealth(config, context, watch);
    this.#config = config;
    this.#context = context;
    this.#started = new StartedUnits(config.id, context);
    this.#refused = new RefusedStarts(context);
  }

  /** Whether the resource has a unit at the moment. */
  get exist(): boolean {
    return this.#units.size > 0;
  }

  /** Must precede the start, because the agent may die during it. */
  async claim(state: UnitState, signal: AbortSignal): Promise<void> {
    this.#units.clear();
    this.#claimed = [];
    this.#announcement?.[Symbol.dispose]();
    this.health.end();
    if (state.LoadState !== "loaded") return;
    const mounts = (this.#context.before ?? []).filter(mountPointOf);
    const table = mounts.length === 0 ? [] : await mountTable();
    this.#mounts = mounts.flatMap<NeededMount>((each) =>
      // The directory of a script is not in the table if it is a symbolic link.
      table.findLast(({ path }) => path === mountPointOf(each)) ??
        (each.kind === "mount" ? { path: each.path } : [])
    );
    this.#order = await prepareShutdownOrder(signal).catch((error) => this.#warn(error, signal));
    await this.#claim([state, ...await this.#newParts(state, signal)], state, signal);
    if (!isUp(state)) this.#announcement = await announceStart(state.Id, signal);
  }

  /** Must follow the start, after which systemd may know more parts and a different cgroup. */
  async started(state: UnitState, signal: AbortSignal): Promise<void> {
    this.#announcement?.[Symbol.dispose]();
    if (state.LoadState !== "loaded") return;
    this.#context.guard?.addUnit(this.#config.id, state);
    try {
      if (this.#units.has(state.Id)) updateRecord(state.Id, await this.#started.recordFor(state));
    } catch (error) {
      this.#log(`cannot record the start of ${state.Id}: ${errorMessage(error)}`);
    }
    await this.#claim(await this.#newParts(state, signal), state, signal);
  }

  /** Whether anything runs that a start has begun, whatever the name of the resource means now. */
  async hasRemains(signal: AbortSignal): Promise<boolean> {
    return await this.#started.remain(signal);
  }

  /** Clears the start limits, which make systemd refuse a unit after a few failures. */
  async resetFailures(signal: AbortSignal): Promise<void> {
    // This fails harmlessly for a unit that is not loaded yet. Without a name, it would reset all units.
    if (this.exist) await systemctl(["reset-failed", "--", ...this.#units], signal);
  }

  /** The processes of the units, from the beginning of the start until the end of the stop. */
  get processes(): ProcessIdentity[] {
    return [...this.#claimed, ...this.health.states].flatMap(unitProcessesInAnyHierarchy);
  }

  /** Whether one of the units is starting, and has been given more time by systemd. */
  async isStartExtended(signal: AbortSignal): Promise<boolean> {
    for (const unit of this.#units) {
      if (isStartExtended(await showUnit(unit, signal), monotonicMs(), this.#config)) return true;
    }
    return false;
  }

  /**
   * Stops the parts of a unit whose own stop has been requested, and releases all of them. systemctl
   * waits only for the unit, and a socket or timer leaves its service running.
   */
  async finishStop(state: UnitState, signal: AbortSignal, forced: boolean): Promise<void> {
    await this.#finish(state, signal, forced);
  }

  /**
   * Like `finishStop` for an init script that has not stopped its unit. The script may not use the
   * unit, or it may have been replaced, so only the units that still have processes are stopped.
   */
  async release(signal: AbortSignal, forced: boolean): Promise<void> {
    await this.#finish(null, signal, forced);
  }

  async #finish(named: UnitState | null, signal: AbortSignal, forced: boolean): Promise<void> {
    this.#announcement?.[Symbol.dispose]();
    for (;; named &&= await showUnit(named.Id, signal)) {
      const started = await this.#started.show(signal);
      const units = named ? [named, ...await showParts(named, signal), ...started] : started;
      const running = new Set(
        units.filter((unit) => !isDown(unit) && (named || unitProcessesInAnyHierarchy(unit).length))
          .map(({ Id }) => Id),
      );
      if (running.size === 0) return await this.#endRemains(units, signal, forced);
      // During a shutdown, an ordinary stop would wait for the agent's exit.
      const mode = await isShuttingDown(signal) ? ["--job-mode=ignore-dependencies"] : [];
      await systemctl(["stop", ...mode, ...forced ? ["--no-block"] : [], "--", ...running], signal);
      // SIGKILL is repeated, because commands that run afterwards, such as ExecStopPost, may hang too.
      if (forced) await systemctl(["kill", "--signal=SIGKILL", "--", ...running], signal);
      await pause(DOWN_INTERVAL, signal);
    }
  }

  /**
   * Ends the processes that the stopped units have left, as with KillMode=process, and returns the
   * units to systemd.
   */
  async #endRemains(units: UnitState[], signal: AbortSignal, forced: boolean): Promise<void> {
    // If two running units have become one, systemd knows only one of their cgroups.
    const places = [
      ...units.filter(isDown).flatMap((unit) => [unit, { ...unit, ControlGroup: "" }]),
      ...this.#started.places(),
    ];
    const find = () => {
      const found = places.flatMap(unitProcessesInAnyHierarchy);
      return [...new Map(found.map((each) => [each.pid, each])).values()];
    };
    await endFound(this.#config.id, find, this.#context, signal, forced);
    await this.#started.untilDevicesAreFree(signal);
    uninstallDropIns(new Set([...units, ...places].map(({ Id }) => Id)), (text) => this.#log(text));
    this.#started.forget();
    this.#units.clear();
    this.#claimed = [];
  }

  /**
   * During a shutdown, the stop jobs of the units wait for the agent's exit. This runs them now,
   * and waits for them if `waits` is set. At other times it does nothing and returns false.
   */
  async stopForShutdown(unit: string, signal: AbortSignal, waits = true): Promise<boolean> {
    if (!await isShuttingDown(signal)) return false;
    const state = await showUnit(unit, signal);
    const parts = (await showParts(state, signal)).map(({ Id }) => Id);
    const earlier = parts.filter((part) => unitsIn(state.After).includes(part));
    for (const units of [parts.filter((part) => !earlier.includes(part)), [unit], earlier]) {
      if (units.length === 0) continue;
      const options = ["--job-mode=ignore-dependencies", ...waits ? [] : ["--no-block"]];
      await systemctl(["stop", ...options, "--", ...units], signal);
    }
    return true;
  }

  /**
   * Runs a health check that depends on systemd. While systemd does not answer, as during a long
   * daemon-reload, the resource counts as running unless its main process has exited.
   */
  async check(
    look: (signal: AbortSignal) => Promise<Health>,
    signal: AbortSignal,
  ): Promise<Health> {
    const done = new AbortController();
    const either = AbortSignal.any([signal, done.signal]);
    const health = look(either);
    try {
      const late = pause(SHARES.check * this.#config.monitorTimeout, either).then(() => null);
      // A rejection is passed on below, unless systemd does not answer.
      const early = await Promise.race([health.catch(() => null), late]);
      if (early?.state === "running") {
        const repeated = this.#refused.repeat(this.#units, either).catch((error) => {
          if (!either.aborted) this.#log(`cannot repeat a refused start: ${errorMessage(error)}`);
        });
        await Promise.race([repeated, late]);
      }
      if (early !== null || !this.health.lives || await this.#answers(either)) {
        this.#isSilent = false;
        return await health;
      }
      if (!this.#isSilent && !signal.aborted) {
        this.#context.log(
          "warning",
          `${this.#config.id}: systemd does not answer. The service counts as running as long ` +
            "as its main process exists",
        );
      }
      this.#isSilent = true;
      return { state: "running", caveat: { doubt: "systemd does not answer" } };
    } finally {
      done.abort("the health check has ended");
    }
  }

  /** Runs the health check of an init script that has a unit. */
  checkScript(
    unit: string,
    status: (signal: AbortSignal) => Promise<Health>,
    signal: AbortSignal,
  ): Promise<Health> {
    return this.check((limit) => this.health.ofScript(unit, status, limit), signal);
  }

  async #answers(signal: AbortSignal): Promise<boolean> {
    const ask = (limit: AbortSignal) =>
      systemctl(["show", "--property=Version"], AbortSignal.any([signal, limit]));
    const result = await withTimeout(SHARES.systemd * this.#config.monitorTimeout, ask).catch(() =>
      null
    );
    return result?.code === 0;
  }

  async #newParts(state: UnitState, signal: AbortSignal): Promise<UnitState[]> {
    const parts = await showParts(state, signal);
    return parts.filter(({ Id, LoadState }) => LoadState === "loaded" && !this.#units.has(Id));
  }

  async #claim(states: readonly UnitState[], main: UnitState, signal: AbortSignal): Promise<void> {
    const { id, monitorInterval, startTimeout } = this.#config;
    const records = await Promise.all(states.map((state) => this.#started.recordFor(state)));
    const units = states.map((state, index) => {
      const unit = state.Id;
      this.#units.add(unit);
      this.#claimed.push(state);
      this.#refused.reset(unit);
      removeStartBlock(unit);
      this.#context.guard?.addUnit(id, state);
      // The cluster would not notice the failure of a part, so systemd still restarts it.
      const isMonitored = state === main && monitorInterval > 0;
      const hasShell = state.RootDirectory + state.RootImage === "" && existsSync("/bin/sh");
      const [mounts, before] = [this.#mounts, this.#targetFor(state)];
      const startSeconds = raisedTimeout(state, this.#context.leastStartTime?.() ?? 0);
      const record = records[index]!;
      const dropIn = { unit, isMonitored, mounts, hasShell, before, startSeconds, record };
      return { state, dropIn, mayRun: mayRunWithoutReload };
    });
    // The wait is part of the start, which must keep most of its time.
    const patience = Math.min(PATIENCE_MS, startTimeout / 5);
    const endangered = await installDropIns(units, patience, (text) => this.#log(text), signal)
      .catch((error) => this.#warn(error, signal));
    if (!endangered?.length) return;
    this.#context.log(
      "info",
      `${id}: systemd will load the unit's drop-in later, because a reload could now disturb ` +
        listed(endangered),
    );
  }

  #log(text: string): void {
    this.#context.log("warning", `${this.#config.id}: ${text}`);
  }

  #targetFor({ Id, After }: UnitState): string | null {
    if (this.#order === null) return null;
    const { target, later } = this.#order;
    const obstacle = unitsIn(After).find((unit) => later.has(unit));
    if (obstacle === undefined) return target;
    this.#context.log(
      "warning",
      `${this.#config.id}: ${Id} is ordered after ${obstacle}, so at a reboot systemd stops it ` +
        `before the agent can stop the group in order. Remove After=${obstacle} from the unit`,
    );
    return null;
  }

  /** A unit without its drop-in is better than a service that is down. */
  #warn(error: Error, signal: AbortSignal): null {
    if (signal.aborted) throw error;
    this.#context.log(
      "warning",
      `${this.#config.id}: cannot install the unit's drop-in, so systemd may restart the unit ` +
        `without a lease, or stop it out of order at a reboot: ${error.message}`,
    );
    return null;
  }
}
