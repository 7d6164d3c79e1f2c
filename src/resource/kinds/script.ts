/**
 * The common base of LSB, Heartbeat and OCF scripts. It decides when their exit codes are trusted.
 */

import { errorMessage } from "../../base/errors.ts";
import type { ResourceBase } from "../../config/types.ts";
import { pause } from "../../os/process/timers.ts";
import { type ChildOptions, type CommandResult, runCommand } from "../process/child.ts";
import { childEnvironment, operationOutput } from "../kind.ts";
import type { Health, ResourceContext, ResourceKind, StopResult } from "../kind.ts";
import { endLeftovers, stopOrKill } from "../process/marked.ts";
import { outletsOf } from "../process/output/outlet.ts";
import { checkPresence, isAbsence } from "../process/program.ts";
import { runningMs } from "../../os/process/running_time.ts";

/** How often a script is asked whether what it began is done, in milliseconds. */
const ASK_INTERVAL = 250;
/** Share of the start's time after which a service that does not show is given up, with the reason. */
const START_PATIENCE = 0.9;

/** What a script is asked to do. */
export type ScriptAction = "start" | "stop";

/** What came of it. */
export interface Outcome {
  /** Why the script did not do it; null: it says that it did. */
  readonly why: string | null;
  /** It did not even try: something is not installed, not configured, not allowed. */
  readonly refused: boolean;
  /** The script is not there. */
  readonly absence?: Error;
}

/**
 * Exit codes by which LSB and OCF scripts refuse: arguments, unknown action, privileges, not installed, not
 * configured.
 */
const REFUSALS: readonly number[] = [2, 3, 4, 5, 6];

/** The outcome that an exit code stands for in LSB and OCF. */
export function outcomeOf(code: number, text: string): Outcome {
  return { why: code === 0 ? null : text, refused: REFUSALS.includes(code) };
}

/**
 * A resource that a script starts and stops. Many scripts say that they did what they did not do, or
 * fail when nothing is left to do. So, where their `status` can be asked, it has the last word.
 */
export abstract class ScriptKind implements ResourceKind {
  readonly #id: string;
  readonly #startTimeout: number;
  readonly #stopTimeout: number;
  /** A start may have left something to stop. */
  #begun = false;
  protected readonly context: ResourceContext;

  constructor({ id, startTimeout, stopTimeout }: ResourceBase, context: ResourceContext) {
    this.#id = id;
    this.#startTimeout = startTimeout;
    this.#stopTimeout = stopTimeout;
    this.context = context;
  }

  /** Whether `status` is to confirm what start and stop say. */
  protected abstract readonly confirms: boolean;

  /** The command line of an action. Throws when there is no script. */
  protected abstract command(action: string): readonly string[];

  /** Runs an action. */
  protected abstract act(action: ScriptAction, signal: AbortSignal): Promise<Outcome>;

  /** Asks for the status. `probe`: it need not run, and nobody has to hear of it. */
  protected abstract look(signal: AbortSignal, probe: boolean): Promise<Health>;

  /** Whether a status that does not say "stopped" means that all the same, after a stop that failed. */
  protected isOver(_health: Health): Promise<boolean> {
    return Promise.resolve(false);
  }

  async start(signal: AbortSignal): Promise<void> {
    const limit = runningMs() + START_PATIENCE * this.#startTimeout;
    const begun = this.#begun;
    this.#begun = true;
    const { why, refused, absence } = await this.#try("start", signal);
    this.#begun = begun || !refused;
    if (why === null) return this.confirms ? await this.#untilRunning(signal, limit) : undefined;
    if (refused || !this.confirms || !await this.#runs(signal)) throw absence ?? new Error(why);
    this.#warn(`${why}, but its status reports that it is running`);
  }

  async ready(): Promise<void> {
    await checkPresence({ command: this.command("start") }, this.context.mounts);
  }

  /** A forced stop asks for the status first: the script that was KILLed may have done its work. */
  async stop(signal: AbortSignal, forced: boolean): Promise<StopResult> {
    if (!forced) await this.#stop(signal);
    else {
      const config = { id: this.#id, stopTimeout: this.#stopTimeout };
      const killed = await stopOrKill(config, this.context, signal, async (each) => {
        if (!await this.#isStopped(each).catch(() => false)) await this.#stop(each);
      });
      // It may have more to clear away than processes.
      if (killed && !await this.#isStopped(signal)) await this.#stop(signal);
    }
    await endLeftovers(this.#id, this.context, signal, forced);
    this.#begun = false;
    return { clean: true };
  }

  monitor(signal: AbortSignal): Promise<Health> {
    return this.look(signal, false);
  }

  /** What has no script here has left nothing. */
  async leftover(signal: AbortSignal): Promise<Health> {
    try {
      return await this.look(signal, true);
    } catch (error) {
      if (isAbsence(error)) return { state: "stopped" };
      throw error;
    }
  }

  commands(): readonly (readonly string[])[] {
    try {
      return [this.command("start"), this.command("stop")];
    } catch {
      return [];
    }
  }

  /**
   * Runs the script in `/`, as init does. What it says goes to the log: of a status, which comes every few
   * seconds, for those who look closely.
   */
  protected run(
    action: string,
    environment: Readonly<Record<string, string>>,
    signal: AbortSignal,
    onLine: ChildOptions["onLine"] = () => {},
  ): Promise<CommandResult> {
    const say = action === "start" || action === "stop"
      ? operationOutput(this.context, this.#id)
      : (line: string) => this.context.log("debug", `${this.#id}: ${line}`);
    const command = this.command(action);
    return runCommand({
      command,
      title: `${command[0]} ${action}`,
      environment: { ...childEnvironment(this.context, this.#id), ...environment },
      directory: "/",
      enclosure: action === "start" ? this.context.guard?.enclosure() : undefined,
      outlets: action === "start" ? outletsOf(this.context, this.#id) : undefined,
      onLine: (line, from) => {
        onLine(line, from);
        say(line);
      },
    }, signal);
  }

  async #stop(signal: AbortSignal): Promise<void> {
    const { why, refused } = await this.#try("stop", signal);
    // Some exit with such a code when they have tried and failed.
    if (refused && !this.#begun && (await this.leftover(signal)).state !== "running") return;
    if (why !== null) {
      const health = await this.look(signal, true);
      const isStopped = health.state === "stopped";
      if (!isStopped && !await this.isOver(health)) throw new Error(why);
      this.#warn(`${why}, but its status reports that it is ${isStopped ? "stopped" : "dead"}`);
    } else if (this.confirms && await this.#runs(signal)) {
      this.#warn(
        "the stop action succeeded, but the status still reports that it is running. Waiting " +
          `for it to stop. ${FIX}`,
      );
      do await pause(ASK_INTERVAL, signal); while (await this.#runs(signal));
    }
  }

  /** Many start a daemon that comes up later. */
  async #untilRunning(signal: AbortSignal, limit: number): Promise<void> {
    for (;;) {
      const { state, reason } = await this.look(signal, true);
      if (state === "running") return;
      if (runningMs() > limit) {
        throw new Error(`the start action succeeded, but ${reason}. ${FIX}`);
      }
      await pause(ASK_INTERVAL, signal);
    }
  }

  /** A script that is not there refuses, too. */
  async #try(action: ScriptAction, signal: AbortSignal): Promise<Outcome> {
    try {
      return await this.act(action, signal);
    } catch (error) {
      if (!isAbsence(error)) throw error;
      return { why: errorMessage(error), refused: true, absence: error as Error };
    }
  }

  async #runs(signal: AbortSignal): Promise<boolean> {
    return (await this.look(signal, true)).state === "running";
  }

  async #isStopped(signal: AbortSignal): Promise<boolean> {
    return (await this.look(signal, true)).state === "stopped";
  }

  #warn(text: string): void {
    this.context.log("warning", `${this.#id}: ${text}`);
  }
}

const FIX = 'Fix the script, or set monitor_interval = "0s" if its status is unreliable';
