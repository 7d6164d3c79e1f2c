/** The `process` resource: a child process that the agent supervises itself. */

import { errorMessage } from "../../base/errors.ts";
import { SIGNAL, signalText } from "../../config/values/signals.ts";
import type { ProcessResource } from "../../config/types.ts";
import { isRunning } from "../../os/process/process.ts";
import { pause } from "../../os/process/timers.ts";
import { findAccount } from "../process/account.ts";
import { checkPresence } from "../process/program.ts";
import { Child, runCommand } from "../process/child.ts";
import { killMarked, signalMarked } from "../process/marked.ts";
import { childEnvironment, serviceOutput } from "../kind.ts";
import type { Health, ResourceContext, ResourceKind, StopResult } from "../kind.ts";
import { outletsOf, resumeReading } from "../process/output/outlet.ts";
import { PidFile } from "../process/pid_file.ts";
import type { Earlier } from "../preflight.ts";
import { checkPrograms } from "../process/program_needs.ts";
import { maskSecrets } from "../output_secrets.ts";
import { availableValues, checkValueFiles, requiredValues, skippedCheck } from "../value_files.ts";

/**
 * A process without a health command counts as started after running for this many milliseconds.
 */
const SETTLE = 100;
/**
 * The pauses between the health checks of a starting process, in milliseconds. They double, because
 * the first check usually comes just too early, and the later resources of the group are waiting.
 */
const HEALTH_INTERVALS = { first: 20, most: 250 } as const;

/**
 * Implements `{ kind = "process", … }`. The process stays in the foreground, in its own process
 * group. When it ends, its remaining descendants are killed, even those that left the process
 * group. A stop sends SIGTERM or the configured signal to the whole process group, and a forced
 * stop sends SIGKILL. An unexpected exit is reported immediately, and the runner decides whether to
 * restart. A process left by the previous agent process is treated like one that this agent
 * started.
 */
export class ProcessKind implements ResourceKind {
  hasPassedHealth = false;
  readonly #config: ProcessResource;
  readonly #context: ResourceContext;
  readonly #pidFile: PidFile;
  /** Whether any process of the resource may be running, even if `#child` is null. */
  #begun = false;
  #child: Child | null = null;
  /** How the process ended, such as `exited with code 3`, or null while it runs. */
  #end: string | null = null;
  #watched = false;

  constructor(config: ProcessResource, context: ResourceContext) {
    this.#config = config;
    this.#context = context;
    this.#pidFile = new PidFile(config.id, context);
  }

  async preflight(before: Earlier): Promise<void> {
    await checkPrograms([this.#config.command, this.#config.health], before, this.#config);
  }

  async start(signal: AbortSignal): Promise<void> {
    this.hasPassedHealth = false;
    this.#adopt();
    const identity = this.#child?.identity;
    const isNew = identity === undefined || !isRunning(identity);
    // The previous process has exited, but its descendants may still hold its port.
    if (isNew && this.#begun) await this.#finish();
    try {
      if (isNew) await this.#spawn(signal);
      const isChecked = this.#config.health !== undefined && await this.#skippedCheck() === null;
      if (isNew || isChecked) await this.#settle(signal);
    } catch (error) {
      // A process that was already serving is not killed here. The following stop shuts it down
      // gracefully.
      if (isNew) await this.#finish();
      throw error;
    }
    this.#watched = true;
    // The process may have exited after the last check, but before `#watched` was set.
    if (this.#end !== null) this.#context.died?.(this.#end);
  }

  async ready(): Promise<void> {
    const { user } = this.#config;
    if (user !== undefined) await findAccount(user);
    await checkPresence(this.#config, this.#context.mounts);
    await checkValueFiles(this.#config.environmentFiles, this.#context.mounts);
  }

  async stop(signal: AbortSignal, forced: boolean): Promise<StopResult> {
    this.#watched = false;
    this.#adopt();
    if (!this.#begun) return { clean: true };
    if (!forced) {
      const { stopSignal = SIGNAL.SIGTERM } = this.#config;
      const left = await this.#signalAndWait(stopSignal, signal);
      if (left.length > 0) {
        throw new Error(`still running after ${signalText(stopSignal)}: pid ${left.join(", ")}`);
      }
    }
    await this.#finish();
    return { clean: true };
  }

  async monitor(signal: AbortSignal): Promise<Health> {
    this.#adopt();
    if (this.#child === null) return { state: "stopped", reason: "it was not started" };
    if (this.#end !== null) return { state: "stopped", reason: this.#end };
    const skipped = this.#config.health && await this.#skippedCheck();
    if (skipped) return skipped;
    const why = await this.#checkHealth(signal);
    return why === null ? { state: "running" } : { state: "failed", reason: why };
  }

  #skippedCheck(): Promise<Health | null> {
    return skippedCheck(this.#config.environmentFiles, this.#context.node);
  }

  #adopt(): void {
    const left = this.#begun ? null : this.#pidFile.read();
    if (left === null) return;
    this.#begun = true;
    // The values must be known, so that they are masked in the output of the process.
    checkValueFiles(this.#config.environmentFiles).catch(() => {});
    const outlets = resumeReading(this.#context, this.#config.id);
    const child = left === "unknown" ? null : Child.adopt(left, outlets);
    if (child === null) return;
    void this.#watch(child);
    if (child.identity === undefined || !isRunning(child.identity)) this.#end = "exited";
  }

  async #spawn(signal: AbortSignal): Promise<void> {
    const { id, command, environment, environmentFiles, directory, user } = this.#config;
    const values = await requiredValues(environmentFiles, signal);
    this.#begun = true;
    this.#pidFile.write("unknown");
    const child = await Child.spawn({
      command,
      environment: { ...childEnvironment(this.#context, id), ...environment, ...values },
      ...(directory !== undefined && { directory }),
      ...(user !== undefined && { user }),
      enclosure: this.#context.guard?.enclosure(),
      outlets: outletsOf(this.#context, id),
      onLine: serviceOutput(this.#context, id),
    });
    this.#pidFile.write(child.identity ?? "unknown");
    void this.#watch(child);
  }

  /** Waits for the child to exit, and reports the exit if it was unexpected. */
  async #watch(child: Child): Promise<void> {
    this.#child = child;
    this.#end = null;
    const { code, text } = await child.exited;
    await child.outputEnded();
    if (this.#child !== child) return;
    const said = child.lastLine === "" ? "" : `: ${maskSecrets(child.lastLine, this.#config)}`;
    const hint = code === 0 ? "; a supervised process must stay in the foreground" : "";
    this.#end = `${text}${said}${hint}`;
    if (!this.#watched) return;
    this.#watched = false;
    this.#context.died?.(this.#end);
  }

  /**
   * Waits until the health command passes or, without one, until the process has survived briefly.
   */
  async #settle(signal: AbortSignal): Promise<void> {
    if (this.#config.health === undefined) {
      this.#context.settling?.();
      await pause(SETTLE, signal);
      if (this.#end !== null) throw new Error(this.#end);
      return;
    }
    for (let interval: number = HEALTH_INTERVALS.first;; interval *= 2) {
      const why = await this.#checkHealth(signal);
      if (this.#end !== null) throw new Error(this.#end);
      if (signal.aborted) throw new Error(`its health check did not pass: ${why ?? signal.reason}`);
      if (why === null) return;
      await pause(Math.min(interval, HEALTH_INTERVALS.most), signal);
    }
  }

  /** Runs the health command. Returns null on success, or the reason for the failure. */
  async #checkHealth(signal: AbortSignal): Promise<string | null> {
    const { id, health, directory, user, environment, environmentFiles } = this.#config;
    if (health === undefined) return null;
    try {
      const values = await availableValues(environmentFiles, signal);
      const { code, text } = await runCommand({
        command: health,
        environment: { ...childEnvironment(this.#context, id), ...environment, ...values },
        ...(directory !== undefined && { directory }),
        ...(user !== undefined && { user }),
        onLine: (line) => this.#context.log("debug", `${id} health: ${line}`),
      }, signal);
      this.hasPassedHealth ||= code === 0;
      return code === 0 ? null : text;
    } catch (error) {
      return errorMessage(error);
    }
  }

  /** A search of /proc prolongs a switchover. A health command runs outside the reaper's view. */
  get #needsSearch(): boolean {
    return this.#child?.leftNothing !== true || this.#config.health !== undefined;
  }

  /**
   * Sends the stop signal, and returns the pids that survive it, including descendants in their own
   * sessions.
   */
  async #signalAndWait(stopSignal: number, signal: AbortSignal): Promise<readonly number[]> {
    const child = this.#child;
    child?.signal(stopSignal);
    if (child !== null && !await child.ended(signal)) return child.members();
    const { instance } = this.#context;
    if (instance === undefined || !this.#needsSearch) return [];
    return await signalMarked(this.#config.id, instance, stopSignal, signal);
  }

  /** Kills the rest of the process group, and the descendants that started their own sessions. */
  async #finish(): Promise<void> {
    const child = this.#child;
    await child?.kill();
    const { instance } = this.#context;
    if (instance !== undefined && this.#needsSearch) await killMarked(this.#config.id, instance);
    if (this.#child !== child) return;
    this.#child = null;
    this.#begun = false;
    this.#pidFile.write(null);
  }
}
