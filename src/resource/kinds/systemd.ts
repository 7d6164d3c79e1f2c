/** The `systemd` resource: a systemd unit. */

import { FaultError, PUBLIC } from "../../base/causes.ts";
import { errorMessage } from "../../base/errors.ts";
import type { SystemdResource } from "../../config/types.ts";
import type { ProcessIdentity } from "../../os/process/process.ts";
import type { Caveat } from "../caveat.ts";
import { ExitWatch } from "../process/exit_watch.ts";
import type { Health, ResourceContext, ResourceKind, StopResult } from "../kind.ts";
import { ManagedUnits } from "../systemd/managed_units.ts";
import {
  cancelJob,
  hasSystemd,
  isDown,
  isUp,
  showParts,
  showUnit,
  systemctl,
  type UnitState,
  whyNoUnit,
} from "../systemd/systemctl.ts";
import type { Earlier } from "../preflight.ts";
import { hasDropIn } from "../systemd/drop_in.ts";
import { type MountPoint, mountPointFor } from "../mount/mount_point.ts";
import { settled } from "../systemd/unit_health.ts";
import { isResting, showWorkingUnits } from "../systemd/working_units.ts";

/** `"systemd:UNIT"`. Start and stop wait for systemd's job, which is cancelled when they are aborted. */
export class SystemdKind implements ResourceKind {
  readonly usesSystemd = true;
  readonly #config: SystemdResource;
  readonly #context: ResourceContext;
  readonly #units: ManagedUnits;
  /** Whether the unit has kept running since the previous agent process started it. */
  #isInherited = false;
  readonly mountPoint: MountPoint | undefined;

  constructor(config: SystemdResource, context: ResourceContext) {
    this.#config = config;
    this.#context = context;
    this.#units = new ManagedUnits(config, context, new ExitWatch(this, config, context));
    this.mountPoint = mountPointFor(config, context);
  }

  async preflight(_before: Earlier, signal: AbortSignal): Promise<void> {
    const { unit } = this.#config;
    const why = whyNoUnit(unit, (await showUnit(unit, signal)).LoadState);
    if (why !== null) throw new FaultError(why, PUBLIC);
  }

  inherit(): void {
    this.#isInherited = true;
  }

  async start(signal: AbortSignal): Promise<void> {
    const { id, unit } = this.#config;
    const { log } = this.#context;
    const state = await showUnit(unit, signal);
    await this.#units.claim(state, signal);
    if (!await runsCompletely(state, signal)) return await this.#start(signal);
    log("info", `${id} is already running and is not started again`);
    await this.#units.health.begin(unit, state, signal);
  }

  async #start(signal: AbortSignal): Promise<void> {
    const { unit } = this.#config;
    const { health } = this.#units;
    await this.#units.resetFailures(signal);
    await this.mountPoint?.vacate(signal);
    // The lease may have expired during the systemctl calls above.
    await this.#context.guard?.admit(signal);
    const text = await this.#job("start", signal);
    let state = await showUnit(unit, signal);
    await this.#units.started(state, signal);
    if (text === null) [state = state] = await settled([state], signal);
    if (isUp(state)) return await health.confirmStart(unit, state, signal, this.#isInherited);
    const says = await health.describe(unit, state);
    if (says === whyNoUnit(unit, state.LoadState)) throw new FaultError(says, PUBLIC);
    // If the unit itself has failed, systemctl only refers to the journal.
    const isExplained = state.LoadState !== "loaded" || state.ActiveState === "failed";
    throw new Error(text === null || isExplained ? says : `${says}; ${text}`);
  }

  async stop(signal: AbortSignal, forced: boolean): Promise<StopResult> {
    this.#isInherited = false;
    const { unit } = this.#config;
    this.#units.health.end();
    if (!hasSystemd()) return { clean: true };
    // Queue a stop before any SIGKILL. Otherwise Restart= would start the killed unit again.
    if (forced) await systemctl(["stop", "--no-block", "--", unit], signal);
    const isDone = await this.#units.stopForShutdown(unit, signal, !forced);
    const text = isDone || forced ? null : await this.#job("stop", signal);
    const state = await showUnit(unit, signal);
    if (!forced && !isDown(state)) {
      throw new Error(text ?? await this.#units.health.describe(unit, state));
    }
    await this.#units.finishStop(state, signal, forced);
    return { clean: true };
  }

  async leftover(signal: AbortSignal): Promise<Health> {
    if (!hasSystemd()) return { state: "stopped" };
    const state = await showUnit(this.#config.unit, signal);
    // An inactive unit with a pending job counts as running, because the boot is about to start it.
    if (!isDown(state) || Number(state.Job) > 0) return { state: "running" };
    // A part that has a drop-in was started for another resource.
    const parts = await showParts(state, signal);
    const runs = parts.some((part) => !isDown(part) && !hasDropIn(part.Id)) ||
      await this.#units.hasRemains(signal);
    return { state: runs ? "running" : "stopped" };
  }

  stray(signal: AbortSignal): Promise<Health> {
    return this.leftover(signal);
  }

  monitor(signal: AbortSignal): Promise<Health> {
    return this.#units.check(
      (limit) => this.#units.health.ofUnit(this.#config.unit, limit),
      signal,
    );
  }

  collectOutput(): Promise<void> {
    return this.#units.health.collectOutput();
  }

  invocation(): string {
    return this.#units.health.invocation;
  }

  runsInPart(): boolean {
    return this.#units.health.hasBrokenPart;
  }

  processes(): ProcessIdentity[] {
    return this.#units.processes;
  }

  isStartExtended(signal: AbortSignal): Promise<boolean> {
    return this.#units.isStartExtended(signal);
  }

  caveat(): Caveat {
    return this.#units.health.caveat;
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
      if (!signal.aborted) throw error;
      await cancelJob(unit).catch((cause) =>
        this.#context.log("warning", `${id}: cannot cancel its ${action}: ${errorMessage(cause)}`)
      );
      throw error;
    }
  }
}

/** Even an active unit needs a start if it has a pending job, because that job may be a stop. */
async function runsCompletely(state: UnitState, signal: AbortSignal): Promise<boolean> {
  if (!isUp(state) || Number(state.Job) > 0) return false;
  return (await showWorkingUnits(state, signal)).every((each) => !isDown(each) || isResting(each));
}
