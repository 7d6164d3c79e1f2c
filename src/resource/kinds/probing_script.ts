/** The base class for scripts whose status is checked before they are started. */

import type { ResourceConfig } from "../../config/types.ts";
import type { ProcessIdentity } from "../../os/process/process.ts";
import type { Caveat } from "../caveat.ts";
import { ExitWatch } from "../process/exit_watch.ts";
import { ProbedStart } from "../process/probed_start.ts";
import { isAbsence } from "../process/program.ts";
import type { Health, ResourceContext, StopResult } from "../kind.ts";
import { startWithAddress } from "../guard/script_address.ts";
import { ManagedUnits } from "../systemd/managed_units.ts";
import { ScriptKind } from "./script.ts";
import { hasSystemd, isDown, showUnit } from "../systemd/systemctl.ts";
import { unitOfScript } from "../systemd/start_gate.ts";
import { type MountPoint, mountPointFor } from "../mount/mount_point.ts";

/** A script resource whose start action is skipped if the service is already running. */
export abstract class ProbingScriptKind extends ScriptKind {
  readonly #config: ResourceConfig;
  #record: ProbedStart | undefined;
  readonly #units: ManagedUnits;
  readonly mountPoint: MountPoint | undefined;
  /** The IP address that the script adds, if it is known to add one. */
  protected readonly address: string | undefined = undefined;
  /**
   * Whether the script's status is trusted before a start. If not, the agent relies on its own
   * record of starts and stops.
   */
  protected readonly trustsStatus: boolean = true;

  constructor(config: ResourceConfig, context: ResourceContext) {
    super(config, context);
    this.#config = config;
    this.#units = new ManagedUnits(config, context, new ExitWatch(this, config, context));
    this.mountPoint = mountPointFor(config, context);
  }

  /** This is read at its first use, because a push creates a resource before the old one stops. */
  get #starts(): ProbedStart {
    return this.#record ??= new ProbedStart(this.#config, this.context);
  }

  protected get isOpen(): boolean {
    return this.#starts.isOpen;
  }

  get usesSystemd(): boolean {
    return this.#unit() !== undefined;
  }

  inherit(): void {
    this.#starts.inherit();
  }

  override async start(signal: AbortSignal): Promise<void> {
    const unit = this.#unit();
    if (unit !== undefined) await this.#units.claim(await showUnit(unit, signal), signal);
    let adopted = false;
    await startWithAddress(this.#config.id, this.address, this.context, async () => {
      adopted = await this.#starts.start({
        checkStatus: this.trustsStatus ? (limit) => this.leftover(limit) : undefined,
        clear: () => super.stop(signal, false),
        start: async () => {
          await this.mountPoint?.vacate(signal);
          await super.start(signal);
        },
      }, signal);
      if (!adopted) return;
      this.begun = true;
      await this.adopted();
    });
    if (unit === undefined) return;
    const state = await showUnit(unit, signal);
    await this.#units.started(state, signal);
    await this.#units.health[adopted ? "begin" : "confirmStart"](unit, state, signal);
  }

  override async stop(signal: AbortSignal, forced: boolean): Promise<StopResult> {
    const unit = this.#units.exist ? this.#unit() : undefined;
    this.#units.health.end();
    // During a shutdown the script's own "systemctl stop" would wait for the agent's exit. A forced
    // stop does not run the script for a service that has stopped.
    const isDone = unit !== undefined && await this.#units.stopForShutdown(unit, signal, !forced) &&
      !forced && (await super.leftover(signal)).state === "stopped";
    const result = await this.#starts.stop(() => super.stop(signal, forced || isDone))
      .catch(async (error) => {
        // The stop remains a failure, because the script may have had more to undo than its unit.
        const isFinal = !signal.aborted && (forced || isAbsence(error));
        if (isFinal) await this.#units.release(signal, forced);
        throw error;
      });
    await this.#release(signal, forced);
    if (this.address !== undefined) this.context.guard?.dropScriptAddress(this.address);
    return result;
  }

  /** The script's "systemctl stop" does not wait for the parts of the unit. */
  async #release(signal: AbortSignal, forced: boolean): Promise<void> {
    const unit = this.#unit();
    const state = unit === undefined ? null : await showUnit(unit, signal);
    // The unit stays active if it was started earlier, and the script does not use it.
    if (state?.LoadState !== "loaded" || !isDown(state)) await this.#units.release(signal, forced);
    else await this.#units.finishStop(state, signal, forced);
  }

  override monitor(signal: AbortSignal): Promise<Health> {
    const unit = this.#units.exist ? this.#unit() : undefined;
    if (unit === undefined) return super.monitor(signal);
    return this.#units.checkScript(unit, (limit) => super.monitor(limit), signal);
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

  /**
   * Also reports an untrusted script that was started and never stopped. Without a stop, the next
   * start would assume that it is running.
   */
  override async leftover(signal: AbortSignal): Promise<Health> {
    const health = await this.#starts.distrust(await super.leftover(signal));
    if (health.state !== "stopped" || this.trustsStatus || !this.#starts.isOpen) return health;
    return { state: "failed", reason: "the previous agent process started it and did not stop it" };
  }

  /** An untrusted status cannot prove that a copy is running, but it justifies a stop. */
  async stray(signal: AbortSignal): Promise<Health> {
    const health = await super.leftover(signal);
    if (this.trustsStatus) return health;
    return { state: health.state === "running" ? "failed" : "stopped" };
  }

  /** Why the status cannot confirm a stop, or null. */
  protected whyUnknown(): Promise<string | null> {
    return this.#starts.whyUnknown();
  }

  /** Called when a start has found the service already running. */
  protected async adopted(): Promise<void> {}

  #unit(): string | undefined {
    return hasSystemd() ? unitOfScript(this.commands()[0]?.[0] ?? "") : undefined;
  }
}
