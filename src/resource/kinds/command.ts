/**
 * The `command` resource: separate start, stop and status commands that act as a resource script.
 */

import { signalText } from "../../config/values/signals.ts";
import type { CommandResource } from "../../config/types.ts";
import { findAccount } from "../process/account.ts";
import { AskFirst } from "../process/ask_first.ts";
import { type ChildOptions, type CommandResult, runCommand } from "../process/child.ts";
import { childEnvironment, DEAD, operationOutput } from "../kind.ts";
import type { Health, ResourceContext, ResourceKind, StopResult } from "../kind.ts";
import { Lacking } from "../process/lacking.ts";
import { askMarked, endLeftovers, endMarked, stopOrKill } from "../process/marked.ts";
import { outletsOf } from "../process/output/outlet.ts";
import { OwnProcesses } from "../process/own_processes.ts";
import { checkPresence, isAbsence } from "../process/program.ts";
import type { Earlier } from "../preflight.ts";
import { checkPrograms } from "../process/program_needs.ts";

/** Exit codes of `status` that mean "not running": LSB says 3, OCF says 7. */
const NOT_RUNNING: readonly number[] = [3, 7];

/**
 * `{ kind = "command", … }`. A start or stop that exits with 0 did what it should. Each command runs
 * in a process group of its own, which is KILLed when the command hangs; what a start leaves running
 * in the background keeps running until the stop.
 */
export class CommandKind implements ResourceKind {
  readonly #config: CommandResource;
  readonly #context: ResourceContext;
  readonly #processes: OwnProcesses;
  /** A start may have left something to stop. */
  #begun = false;
  /** The last stop has failed: one more would only use up the time of a start. */
  #withstood = false;
  readonly #starts: AskFirst;

  constructor(config: CommandResource, context: ResourceContext) {
    this.#config = config;
    this.#context = context;
    this.#processes = new OwnProcesses(config.id, context);
    this.#starts = new AskFirst(config, context);
  }

  async preflight(before: Earlier): Promise<void> {
    const config = this.#config;
    await checkPrograms([config.start], before, config);
    await checkPrograms([config.stop, config.status], [...before, config], config);
  }

  async start(signal: AbortSignal): Promise<void> {
    const adopted = await this.#starts.start({
      look: this.#config.status && ((limit) => this.#probe(limit)),
      clear: async (own) => {
        if (own) await this.#end(signal, false);
        // Commands keep to no standard: status and stop may both fail since nothing runs.
        else if (!this.#withstood) await this.#end(signal, false).catch(() => {});
      },
      start: () => this.#start(signal),
    }, signal);
    if (!adopted) return;
    this.#begun = true;
    this.#processes.started();
  }

  /** Some statuses only look for trouble, and say yes where nothing runs: by their word it would never start. */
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
    this.#begun = true;
    this.#processes.starting(this.#context.epoch?.());
    try {
      const enclosure = this.#context.guard?.enclosure();
      const outlets = outletsOf(this.#context, this.#config.id);
      const { code, text } = await this.#run(this.#config.start, signal, { enclosure, outlets });
      this.#processes.started();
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
  }

  stop(signal: AbortSignal, forced: boolean): Promise<StopResult> {
    return this.#starts.stop(() => this.#end(signal, forced));
  }

  /** A forced stop asks `status` first: the command that was KILLed may have done its work. */
  async #end(signal: AbortSignal, forced: boolean): Promise<StopResult> {
    this.#withstood = true;
    if (!forced) await this.#stop(signal, forced);
    else {
      const killed = await stopOrKill(this.#config, this.#context, signal, async (each) => {
        if (!await this.#isStopped(each).catch(() => false)) await this.#stop(each, forced);
      });
      const asks = this.#config.status !== undefined;
      if (killed && asks && !await this.#isStopped(signal)) await this.#stop(signal, forced);
    }
    await this.#endRest(signal, forced);
    this.#processes.stopped();
    this.#withstood = false;
    this.#begun = false;
    return { clean: true };
  }

  async monitor(signal: AbortSignal): Promise<Health> {
    if (this.#config.status === undefined) return { state: "running" };
    const { id, status } = this.#config;
    const { code, text } = await this.#run(status, signal, {
      onLine: (line) => this.#context.log("debug", `${id}: ${line}`),
    });
    if (code === 0) {
      this.#processes.runs();
      return { state: "running" };
    }
    if (DEAD.includes(code)) return { state: "failed", dead: true, reason: text };
    return { state: NOT_RUNNING.includes(code) ? "stopped" : "failed", reason: text };
  }

  /** Without a status command only the word of an earlier run can tell. */
  async leftover(signal: AbortSignal): Promise<Health> {
    if (this.#config.status === undefined) {
      if (this.#processes.epoch === null) return { state: "stopped" };
      return {
        state: "failed",
        reason: "the previous agent process started it and did not stop it",
      };
    }
    return await this.monitor(signal).catch((error): Health => {
      if (wasNotRun(error)) return { state: "stopped" };
      throw error;
    });
  }

  /** Without a status command a daemon that was started without a script could be taken for its start. */
  commands(): readonly (readonly string[])[] {
    const { start, stop, status } = this.#config;
    return status === undefined ? [] : [start, stop];
  }

  async #endRest(signal: AbortSignal, forced: boolean): Promise<void> {
    const { id, stopSignal } = this.#config;
    const { instance } = this.#context;
    if (stopSignal === undefined) return await endLeftovers(id, this.#context, signal, forced);
    if (instance === undefined) return;
    if (forced) return void await endMarked(id, instance);
    const left = await askMarked(id, instance, stopSignal, signal);
    if (left.length === 0) return;
    throw new Error(`still running after ${signalText(stopSignal)}: pid ${left.join(", ")}`);
  }

  async #isStopped(signal: AbortSignal): Promise<boolean> {
    if (this.#config.status === undefined) return false;
    return (await this.monitor(signal)).state === "stopped";
  }

  async #stop(signal: AbortSignal, forced: boolean): Promise<void> {
    const environment = { BASCULE_FORCED: forced ? "1" : "0" };
    const result = await this.#run(this.#config.stop, signal, { environment }).catch((error) => {
      // What is not there has started nothing.
      if (this.#begun || !wasNotRun(error)) throw error;
      return null;
    });
    if (result === null || result.code === 0) return;
    const { text } = result;
    if (this.#config.status === undefined) {
      // As good as if they had got their KILL now: the guard may have been first.
      if (!forced || !await this.#processes.areGone()) throw new Error(text);
      return this.#context.log(
        "warning",
        `${text}, but all processes that its start command created have exited`,
      );
    }
    const { state, dead } = await this.monitor(signal);
    const isStopped = state === "stopped";
    if (!isStopped && !(dead === true && await this.#processes.areGone())) throw new Error(text);
    const what = isStopped ? "stopped" : "dead";
    this.#context.log("warning", `${text}, but its status command reports that it is ${what}`);
  }

  #run(
    command: readonly string[],
    signal: AbortSignal,
    options: Partial<ChildOptions>,
  ): Promise<CommandResult> {
    const { id, directory, user } = this.#config;
    const { epoch } = this.#processes;
    const environment = {
      ...childEnvironment(this.#context, id),
      ...(epoch !== null && { BASCULE_EPOCH: String(epoch) }),
      ...this.#config.environment,
      ...options.environment,
    };
    const onLine = operationOutput(this.#context, id);
    const place = { ...(directory && { directory }), ...(user && { user }) };
    return runCommand({ command, onLine, ...place, ...options, environment }, signal);
  }
}

/** Its program, its directory or its user is not there. */
function wasNotRun(error: unknown): boolean {
  return isAbsence(error) || error instanceof Lacking;
}
