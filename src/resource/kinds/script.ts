/**
 * The common base of LSB, Heartbeat and OCF scripts. It decides when their exit codes are trusted.
 */

import { errorMessage } from "../../base/errors.ts";
import type { ResourceBase } from "../../config/types.ts";
import { pause } from "../../os/process/timers.ts";
import { type ChildOptions, type CommandResult, runCommand } from "../process/child.ts";
import { childEnvironment, operationOutput } from "../kind.ts";
import { FaultError } from "../../base/causes.ts";
import type { Health, ResourceContext, ResourceKind, StopResult } from "../kind.ts";
import { followsStorage } from "../preflight.ts";
import { endLeftovers, stopOrKill } from "../process/marked.ts";
import { outletsOf } from "../process/output/outlet.ts";
import { checkPresence, isAbsence } from "../process/program.ts";
import { runningMs } from "../../os/process/running_time.ts";

/** The interval at which the status is polled after a start or stop, in milliseconds. */
const POLL_MS = 250;
/**
 * The fraction of the start timeout after which a service that is still not running fails with the
 * reason from its status.
 */
const START_TIMEOUT_SHARE = 0.9;

export type ScriptAction = "start" | "stop";

/** The result of a script's start or stop action. */
export interface Outcome {
  /** The reason for the failure, or null if the script reported success. */
  readonly why: string | null;
  /**
   * Whether the script refused to try, for example because something is not installed, configured
   * or permitted.
   */
  readonly refused: boolean;
  /** Whether a resource agent has reported that no further attempt on this node can succeed. */
  readonly isHard?: boolean;
  /** The error, if the script itself is missing. */
  readonly absence?: Error;
}

/**
 * The exit codes with which LSB and OCF scripts refuse an action: invalid arguments, unknown
 * action, insufficient privileges, not installed and not configured.
 */
const REFUSALS: readonly number[] = [2, 3, 4, 5, 6];

/** Interprets an exit code according to the LSB and OCF conventions. */
export function outcomeOf(code: number, text: string): Outcome {
  return { why: code === 0 ? null : text, refused: REFUSALS.includes(code) };
}

/**
 * A resource that a script starts and stops. Many scripts report success wrongly, or fail when
 * there is nothing to do. If their `status` is usable, it therefore overrides the exit code of the
 * action.
 */
export abstract class ScriptKind implements ResourceKind {
  readonly #id: string;
  readonly #limits: ResourceBase;
  /** Whether a start has been attempted, so that there may be something to stop. */
  protected begun = false;
  #hasTried = false;
  protected readonly context: ResourceContext;

  constructor(config: ResourceBase, context: ResourceContext) {
    this.#id = config.id;
    this.#limits = config;
    this.context = context;
  }

  /** Whether the results of start and stop are verified with `status`. */
  protected abstract readonly confirms: boolean;

  /** Whether any agent process has attempted a start, and has not stopped the service since. */
  protected abstract readonly isOpen: boolean;

  /** Whether a previous agent process started the service, and no start or stop has followed. */
  protected get isLeft(): boolean {
    return !this.#hasTried && this.isOpen;
  }

  /** Returns the command line for an action. Throws if the script does not exist. */
  protected abstract command(action: string): readonly string[];

  /** Runs the script's start or stop action. */
  protected abstract act(action: ScriptAction, signal: AbortSignal): Promise<Outcome>;

  /**
   * Runs the status action. `probe` means that this is a one-off check, in which a stopped resource
   * is not a failure.
   */
  protected abstract checkStatus(signal: AbortSignal, probe: boolean): Promise<Health>;

  /**
   * After a failed stop, decides whether the service has ended although its status is not
   * "stopped".
   */
  protected isOver(_health: Health): Promise<boolean> {
    return Promise.resolve(false);
  }

  async start(signal: AbortSignal): Promise<void> {
    const time = Math.max(this.#limits.startTimeout, this.context.leastStartTime?.() ?? 0);
    const limit = runningMs() + START_TIMEOUT_SHARE * time;
    const { begun } = this;
    this.begun = this.#hasTried = true;
    const { why, refused, isHard, absence } = await this.#try("start", signal);
    this.begun = begun || !refused;
    if (why === null) return this.confirms ? await this.#untilRunning(signal, limit) : undefined;
    if (isHard) throw new FaultError(why, { fault: "hard-error" });
    if (refused || !this.confirms || !await this.#runs(signal)) throw absence ?? new Error(why);
    this.#warn(`${why}, but its status reports that it is running`);
  }

  async ready(): Promise<void> {
    await checkPresence({ command: this.command("start") }, this.context.mounts);
  }

  /**
   * A forced stop checks the status first, because the stop script may have finished its work
   * before it was killed.
   */
  async stop(signal: AbortSignal, forced: boolean): Promise<StopResult> {
    if (!forced) await this.#stop(signal);
    else {
      const config = { id: this.#id, stopTimeout: this.#limits.stopTimeout };
      const killed = await stopOrKill(config, this.context, signal, async (each) => {
        if (!await this.#isStopped(each).catch(() => false)) await this.#stop(each);
      });
      // Run the script again, because it may have more to clean up than processes.
      if (killed && !await this.#isStopped(signal)) await this.#stop(signal);
    }
    await endLeftovers(this.#id, this.context, signal, forced);
    this.begun = false;
    return { clean: true };
  }

  monitor(signal: AbortSignal): Promise<Health> {
    return this.checkStatus(signal, false);
  }

  /** Reports `stopped` if the script is not installed, unless an agent has started the service. */
  async leftover(signal: AbortSignal): Promise<Health> {
    try {
      return await this.checkStatus(signal, true);
    } catch (error) {
      if (!isAbsence(error)) throw error;
      if (!this.begun && !this.isLeft) return { state: "stopped" };
      return { state: "failed", reason: errorMessage(error) };
    }
  }

  commands(): readonly (readonly string[])[] {
    try {
      return [this.command("start"), this.command("stop")];
    } catch {
      // The script is missing, which its stop has reported.
      return [];
    }
  }

  /**
   * Runs the script in `/`, as init does, and logs its output. The output of a status is logged at
   * debug level, because it recurs every few seconds.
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
    const mayRun = this.begun || this.isLeft && !followsStorage(this.context);
    // Check the status too, because some scripts use a refusal code after they have tried and
    // failed.
    if (refused && !mayRun && (await this.leftover(signal)).state !== "running") return;
    if (why !== null) {
      const health = await this.checkStatus(signal, true);
      const isStopped = health.state === "stopped";
      if (!isStopped && !await this.isOver(health)) throw new Error(why);
      this.#warn(`${why}, but its status reports that it is ${isStopped ? "stopped" : "dead"}`);
    } else if (this.confirms && await this.#runs(signal)) {
      this.#warn(
        "the stop action succeeded, but the status still reports that it is running. Waiting " +
          `for it to stop. ${FIX}`,
      );
      do await pause(POLL_MS, signal); while (await this.#runs(signal));
    }
  }

  /**
   * Polls the status until it reports running, because many scripts exit before their daemon is up.
   */
  async #untilRunning(signal: AbortSignal, limit: number): Promise<void> {
    for (;;) {
      const { state, reason } = await this.checkStatus(signal, true);
      if (state === "running") return;
      if (runningMs() > limit) {
        throw new Error(`the start action succeeded, but ${reason}. ${FIX}`);
      }
      await pause(POLL_MS, signal);
    }
  }

  /** Runs an action, and treats a missing script as a refusal. */
  async #try(action: ScriptAction, signal: AbortSignal): Promise<Outcome> {
    try {
      return await this.act(action, signal);
    } catch (error) {
      if (!isAbsence(error)) throw error;
      return { why: errorMessage(error), refused: true, absence: error as Error };
    }
  }

  async #runs(signal: AbortSignal): Promise<boolean> {
    return (await this.checkStatus(signal, true)).state === "running";
  }

  async #isStopped(signal: AbortSignal): Promise<boolean> {
    return (await this.checkStatus(signal, true)).state === "stopped";
  }

  #warn(text: string): void {
    this.context.log("warning", `${this.#id}: ${text}`);
  }
}

const FIX = 'Fix the script, or set monitor_interval = "0s" if its status is unreliable';
