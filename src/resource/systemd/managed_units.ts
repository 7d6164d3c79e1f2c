/** The units of one resource: the unit that it names, and the parts of that unit. */

import { existsSync } from "node:fs";
import type { ResourceBase } from "../../config/types.ts";
import { identityOf, isRunning, type ProcessIdentity } from "../../os/process/process.ts";
import { pause, withTimeout } from "../../os/process/timers.ts";
import type { Health, ResourceContext } from "../kind.ts";
import { unitProcesses } from "./unit_processes.ts";
import { endFound } from "../process/marked.ts";
import { isDown, showParts, showUnit, systemctl, unitsIn, type UnitState } from "./systemctl.ts";
import { type NeededMount, removeStartBlock } from "./drop_in.ts";
import { RefusedStarts } from "./refused_starts.ts";
import { installDropIns, uninstallDropIns } from "./reload.ts";
import { isShuttingDown, prepareShutdownOrder, type ShutdownOrder } from "./shutdown_order.ts";
import { mayBeInstalling } from "./package_locks.ts";
import { hasStoppedCleanly, UnitJobs } from "./unit_jobs.ts";
import type { Caveat } from "../caveat.ts";
import { runningMs } from "../../os/process/running_time.ts";
import { mountTable } from "../../os/disk/mount_table.ts";
import { mountPointOf } from "../../config/constraints/kind_traits.ts";

/** Shares of `monitor_timeout`: until systemd itself is tested, and for that test. */
const SHARES = { check: 0.6, systemd: 0.2 } as const;

/** Puts the units under the control of the cluster while their resource runs. */
export class ManagedUnits {
  /** The id that systemd has given to the latest start of the unit. */
  invocation = "";
  readonly #config: ResourceBase;
  readonly #context: ResourceContext;
  readonly #units = new Set<string>();
  readonly #refused: RefusedStarts;
  readonly #jobs = new UnitJobs();
  #transition: string | null = null;
  /** Whether the latest health check left the stopped unit to a package manager. */
  #awaitsUpgrade = false;
  #order: ShutdownOrder | null = null;
  /** The main process that systemd reported last. */
  #main: ProcessIdentity | "none" | "exited" = "none";
  #isSilent = false;
  #mounts: readonly NeededMount[] = [];

  constructor(config: ResourceBase, context: ResourceContext) {
    this.#config = config;
    this.#context = context;
    this.#refused = new RefusedStarts(context);
  }

  /** Whether the resource has a unit at the moment. */
  get exist(): boolean {
    return this.#units.size > 0;
  }

  /** Whether the latest health check found the unit stopped or starting because of a job or an upgrade. */
  get caveat(): Caveat {
    return this.#transition === null ? {} : { transition: this.#transition };
  }

  /** Must precede the start, because the agent may die during it. */
  async claim(state: UnitState, signal: AbortSignal): Promise<void> {
    this.#units.clear();
    this.#jobs.reset();
    this.#transition = null;
    this.#awaitsUpgrade = false;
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
  }

  /** Must follow the start, after which systemd may know more parts and a different cgroup. */
  async started(state: UnitState, signal: AbortSignal): Promise<void> {
    if (state.LoadState !== "loaded") return;
    this.#context.guard?.addUnit(this.#config.id, state);
    this.follow(state);
    await this.#claim(await this.#newParts(state, signal), state, signal);
  }

  /** Records the main process of the running unit. */
  follow({ MainPID, InvocationID }: UnitState): void {
    this.invocation = InvocationID;
    this.#main = Number(MainPID) > 0 ? identityOf(Number(MainPID)) ?? "exited" : "none";
  }

  /**
   * Reads the state of the running unit. `pending` judges a unit that has a job, such as an
   * administrator's restart, or that a package upgrade has stopped. It is null for any other.
   * `serves` means that the service is known to run, whatever the state of its unit.
   */
  async observe(
    unit: string,
    signal: AbortSignal,
    serves = false,
  ): Promise<{ state: UnitState; pending: Health | null }> {
    // A concurrent check may reset the field after this one has found the unit stopped.
    const wasUpgrading = this.#awaitsUpgrade;
    let state = await showUnit(unit, signal);
    let isUpgrading = false;
    if (!serves && hasStoppedCleanly(state)) {
      isUpgrading = await mayBeInstalling();
      if (!isUpgrading && wasUpgrading) await this.#startAfterUpgrade(unit, signal);
      // The package manager may also have started the unit and exited since the first reading.
      if (!isUpgrading) state = await showUnit(unit, signal);
    }
    signal.throwIfAborted();
    this.follow(state);
    return { state, pending: this.#duringJob(state, isUpgrading) };
  }

  /** Debian's package scripts do not start a disabled unit, and the cluster's units are disabled. */
  async #startAfterUpgrade(unit: string, signal: AbortSignal): Promise<void> {
    const { inMaintenance, leaseHolds, log } = this.#context;
    if (inMaintenance?.() || leaseHolds?.() === false) return;
    log("info", `${this.#config.id}: starting ${unit}, which a package installation left stopped`);
    await systemctl(["start", "--no-block", "--job-mode=fail", "--", unit], signal);
  }

  #duringJob(state: UnitState, isUpgrading: boolean): Health | null {
    const job = this.#jobs.observe(state, isUpgrading, runningMs(), this.#config);
    this.#awaitsUpgrade = isUpgrading && job?.overdue === null;
    this.#transition = job !== null && !job.serves && job.overdue === null ? job.activity : null;
    if (job === null) return null;
    if (job.overdue === null) return { state: "running" };
    const { Id, ActiveState, SubState } = state;
    return { state: "failed", reason: `${Id} is ${ActiveState} (${SubState}), and ${job.overdue}` };
  }

  /**
   * Ends the processes that the stopped units have left, as with KillMode=process, and returns the
   * units to systemd. `known` adds units that this agent process may not have started.
   */
  async release(signal: AbortSignal, forced: boolean, known: UnitState[] = []): Promise<void> {
    const states = [...known];
    for (const unit of this.#units.difference(new Set(known.map(({ Id }) => Id)))) {
      states.push(await showUnit(unit, signal));
    }
    const find = () => states.filter(isDown).flatMap(unitProcesses);
    await endFound(this.#config.id, find, this.#context, signal, forced);
    uninstallDropIns(states.map(({ Id }) => Id));
    this.#units.clear();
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
      const early = await Promise.race([health.catch(() => null), late]);
      if (early?.state === "running") {
        await Promise.race([this.#refused.repeat(this.#units, either).catch(() => {}), late]);
      }
      if (early !== null || !this.#mainLives() || await this.#answers(either)) {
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

  /**
   * Like `check`, for an init script. Its status fails while its unit restarts, and if it cannot
   * connect to systemd. A failure therefore counts only if the unit was the same before and after it.
   */
  checkScript(
    unit: string,
    status: (signal: AbortSignal) => Promise<Health>,
    signal: AbortSignal,
  ): Promise<Health> {
    return this.check(async (limit) => {
      let health = await status(limit);
      // While the service runs as before, there is no need to ask systemd.
      if (health.state === "running" && !this.#jobs.isPending && this.#mainLives()) return health;
      let before = "";
      for (;; health = await status(limit)) {
        const { state, pending } = await this.observe(unit, limit, health.state === "running");
        const run = `${state.ActiveState} ${state.InvocationID}`;
        if (pending !== null || health.state === "running" || run === before) {
          return pending ?? health;
        }
        if (isDown(state)) return health;
        before = run;
      }
    }, signal);
  }

  #mainLives(): boolean {
    return this.#main === "none" || (this.#main !== "exited" && isRunning(this.#main));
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
    const { id, monitorInterval } = this.#config;
    const units = states.map((state) => {
      const unit = state.Id;
      this.#units.add(unit);
      this.#refused.reset(unit);
      removeStartBlock(unit);
      this.#context.guard?.addUnit(id, state);
      // The cluster would not notice the failure of a part, so systemd still restarts it.
      const isMonitored = state === main && monitorInterval > 0;
      const hasShell = state.RootDirectory + state.RootImage === "" && existsSync("/bin/sh");
      const [mounts, before] = [this.#mounts, this.#targetFor(state)];
      return { state, dropIn: { unit, isMonitored, mounts, hasShell, before } };
    });
    await installDropIns(units, signal).catch((error) => this.#warn(error, signal));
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
