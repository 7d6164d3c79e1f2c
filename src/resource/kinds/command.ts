/**
 * The `command` resource: separate start, stop and status commands that act as a resource script.
 */

import { errorMessage } from "../../base/errors.ts";
import { signalText } from "../../config/values/signals.ts";
import type { CommandResource } from "../../config/types.ts";
import { findAccount } from "../process/account.ts";
import { ProbedStart } from "../process/probed_start.ts";
import { type ChildOptions, type CommandResult, runCommand } from "../process/child.ts";
import { childEnvironment, DEAD, operationOutput } from "../kind.ts";
import type { Health, ResourceContext, ResourceKind, StopResult } from "../kind.ts";
import { MissingPrerequisite } from "../process/prerequisite_watch.ts";
import { endLeftovers, killMarked, signalMarked, stopOrKill } from "../process/marked.ts";
import { outletsOf } from "../process/output/outlet.ts";
import { OwnProcesses } from "../process/own_processes.ts";
import { checkPresence, isAbsence } from "../process/program.ts";
import { type Earlier, followsStorage } from "../preflight.ts";
import { checkPrograms } from "../process/program_needs.ts";
import { availableValues, checkValueFiles, requiredValues, skippedCheck } from "../value_files.ts";

/** Exit codes of `status` that mean "not running": LSB says 3, OCF says 7. */
const NOT_RUNNING: readonly number[] = [3, 7];

/**
 * Implements `{ kind = "command", … }`. A start or stop has succeeded if it exits with 0. Each
 * command runs in its own process group, which is killed if the command hangs. Background processes
 * of the start keep running until the stop.
 */
export class CommandKind implements ResourceKind {
  readonly #config: CommandResource;
  readonly #context: ResourceContext;
  /** Whether a start has been attempted, so that there may be something to stop. */
  #begun = false;
  #hasTried = false;
  /**
   * Whether the last stop failed. Repeating it before a start would only use up the start's
   * timeout.
   */
  #lastStopFailed = false;
  /** These are read at their first use, because a push creates a resource before the old one stops. */
  readonly #records: { processes?: OwnProcesses; starts?: ProbedStart } = {};

  constructor(config: CommandResource, context: ResourceContext) {
    this.#config = config;
    this.#context = context;
  }

  get #processes(): OwnProcesses {
    return this.#records.processes ??= new OwnProcesses(this.#config.id, this.#context);
  }

  get #starts(): ProbedStart {
    return this.#records.starts ??= new ProbedStart(this.#config, this.#context);
  }

  /** Whether a previous agent process started the service, and no start or stop has followed. */
  get #isLeft(): boolean {
    return !this.#hasTried && this.#starts.isOpen;
  }

  async preflight(before: Earlier): Promise<void> {
    const config = this.#config;
    await checkPrograms([config.start], before, config);
    await checkPrograms([config.stop, config.status], [...before, config], config);
  }

  inherit(): void {
    this.#starts.inherit();
  }

  async start(signal: AbortSignal): Promise<void> {
    const adopted = await this.#starts.start({
      checkStatus: this.#config.status && ((limit) => this.#probe(limit)),
      clear: async (own) => {
        if (own) await this.#end(signal, false);
        // Ignore errors. Commands follow no standard, so status and stop may both fail merely
        // because nothing is running.
        else if (!this.#lastStopFailed) await this.#end(signal, false).catch(() => {});
      },
      start: () => this.#start(signal),
    }, signal);
    if (!adopted) return;
    this.#begun = true;
    await this.#processes.started();
  }

  /**
   * Checks the status before a start, but trusts "running" only if an agent started the service.
   * Some status commands only look for errors and succeed while nothing runs, so the service would
   * never be started.
   */
  async #probe(signal: AbortSignal): Promise<Health> {
    const health = await this.leftover(signal);
    if (health.state !== "running" || this.#processes.epoch !== null) return health;
    return {
      state: "failed",
      reason: "its status command reports that it is running, but the agent did not start it",
    };
  }

  async #start(signal: AbortSignal): Promise<void> {
    const begun = this.#begun;
    this.#begun = this.#hasTried = true;
    this.#processes.starting(this.#context.epoch?.());
    try {
      const enclosure = this.#context.guard?.enclosure();
      const outlets = outletsOf(this.#context, this.#config.id);
      const { code, text } = await this.#run(this.#config.start, signal, { enclosure, outlets });
      await this.#processes.started();
      if (code !== 0) throw new Error(text);
    } catch (error) {
      if (wasNotRun(error)) this.#begun = begun;
      throw error;
    }
  }

  async ready(): Promise<void> {
    const { start, directory, user } = this.#config;
    if (user !== undefined) await findAccount(user);
    await checkPresence({ command: start, directory }, this.#context.mounts);
    await checkValueFiles(this.#config.environmentFiles, this.#context.mounts);
  }

  stop(signal: AbortSignal, forced: boolean): Promise<StopResult> {
    return this.#starts.stop(() => this.#end(signal, forced));
  }

  /**
   * A forced stop runs `status` first, because the stop command may have finished its work before
   * it was killed.
   */
  async #end(signal: AbortSignal, forced: boolean): Promise<StopResult> {
    this.#lastStopFailed = true;
    if (!forced) await this.#stop(signal, forced);
    else {
      const killed = await stopOrKill(this.#config, this.#context, signal, async (each) => {
        if (!await this.#isStopped(each).catch(() => false)) await this.#stop(each, forced);
      });
      const asks = await this.#hasStatus();
      if (killed && asks && !await this.#isStopped(signal)) await this.#stop(signal, forced);
    }
    await this.#endRest(signal, forced);
    this.#processes.stopped();
    this.#lastStopFailed = false;
    this.#begun = false;
    return { clean: true };
  }

  async monitor(signal: AbortSignal): Promise<Health> {
    const { status, environmentFiles } = this.#config;
    const skipped = status && await skippedCheck(environmentFiles, this.#context.node);
    return skipped ?? await this.#status(signal);
  }

  /** Whether a status command can confirm a stop. */
  async #hasStatus(): Promise<boolean> {
    return this.#config.status !== undefined && await this.#starts.whyUnknown() === null;
  }

  async #status(signal: AbortSignal): Promise<Health> {
    if (this.#config.status === undefined) return { state: "running" };
    const { id, status } = this.#config;
    const { code, text } = await this.#run(status, signal, {
      onLine: (line) => this.#context.log("debug", `${id}: ${line}`),
    });
    if (code === 0) {
      await this.#processes.runs();
      return { state: "running" };
    }
    if (DEAD.includes(code)) return { state: "failed", dead: true, reason: text };
    return { state: NOT_RUNNING.includes(code) ? "stopped" : "failed", reason: text };
  }

  /** Without a status command, this relies on the previous agent process's record of the start. */
  async leftover(signal: AbortSignal): Promise<Health> {
    if (this.#config.status === undefined) {
      if (this.#processes.epoch === null) return { state: "stopped" };
      return {
        state: "failed",
        reason: "the previous agent process started it and did not stop it",
      };
    }
    const health = await this.#status(signal).catch((error): Health => {
      if (!wasNotRun(error)) throw error;
      if (!this.#begun && !this.#isLeft) return { state: "stopped" };
      return { state: "failed", reason: errorMessage(error) };
    });
    return await this.#starts.distrust(health);
  }

  async stray(signal: AbortSignal): Promise<Health> {
    return this.#config.status === undefined ? { state: "stopped" } : await this.leftover(signal);
  }

  /**
   * Returns nothing without a status command, because a daemon that is run directly could be
   * mistaken for an unfinished start.
   */
  commands(): readonly (readonly string[])[] {
    const { start, stop, status } = this.#config;
    return status === undefined ? [] : [start, stop];
  }

  async #endRest(signal: AbortSignal, forced: boolean): Promise<void> {
    const { id, stopSignal } = this.#config;
    const { instance } = this.#context;
    if (stopSignal === undefined) return await endLeftovers(id, this.#context, signal, forced);
    if (instance === undefined) return;
    if (forced) return void await killMarked(id, instance);
    const left = await signalMarked(id, instance, stopSignal, signal);
    if (left.length === 0) return;
    throw new Error(`still running after ${signalText(stopSignal)}: pid ${left.join(", ")}`);
  }

  async #isStopped(signal: AbortSignal): Promise<boolean> {
    return await this.#hasStatus() && (await this.#status(signal)).state === "stopped";
  }

  async #stop(signal: AbortSignal, forced: boolean): Promise<void> {
    const environment = { BASCULE_FORCED: forced ? "1" : "0" };
    const result = await this.#run(this.#config.stop, signal, { environment }).catch((error) => {
      // A missing stop command is no error if nothing was started, or if it left with its storage.
      const mayRun = this.#begun || this.#isLeft && !followsStorage(this.#context);
      if (mayRun || !wasNotRun(error)) throw error;
      return null;
    });
    if (result === null || result.code === 0) return;
    const { text } = result;
    if (!await this.#hasStatus()) {
      // A stop command often fails if the service has already stopped.
      if (forced && this.#starts.isStopInterrupted) {
        const why = "the previous agent process may have stopped it already";
        return this.#context.log("warning", `${text}, but ${why}`);
      }
      // A forced stop has succeeded if all processes are gone. The guard may have killed them
      // already.
      if (!forced || !await this.#processes.areGone()) throw new Error(text);
      return this.#context.log(
        "warning",
        `${text}, but all processes that its start command created have exited`,
      );
    }
    const { state, dead } = await this.#status(signal);
    const isStopped = state === "stopped";
    if (!isStopped && !(dead === true && await this.#processes.areGone())) throw new Error(text);
    const what = isStopped ? "stopped" : "dead";
    this.#context.log("warning", `${text}, but its status command reports that it is ${what}`);
  }

  async #run(
    command: readonly string[],
    signal: AbortSignal,
    options: Partial<ChildOptions>,
  ): Promise<CommandResult> {
    const { id, start, directory, user, environmentFiles } = this.#config;
    const values = await (command === start ? requiredValues : availableValues)(
      environmentFiles,
      signal,
    );
    const { epoch } = this.#processes;
    const environment = {
      ...childEnvironment(this.#context, id),
      ...(epoch !== null && { BASCULE_EPOCH: String(epoch) }),
      ...this.#config.environment,
      ...values,
      ...options.environment,
    };
    const onLine = operationOutput(this.#context, id);
    const place = { ...(directory && { directory }), ...(user && { user }) };
    return await runCommand({ command, onLine, ...place, ...options, environment }, signal);
  }
}

/** Whether a command could not be run because its program, directory or user is missing. */
function wasNotRun(error: unknown): boolean {
  return isAbsence(error) || error instanceof MissingPrerequisite;
}
