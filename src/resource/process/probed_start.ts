/**
 * Checks the status of a scripted service before starting it, because few scripts tolerate being
 * started twice.
 */

import { errorMessage } from "../../base/errors.ts";
import type { ResourceBase } from "../../config/types.ts";
import { withTimeout } from "../../os/process/timers.ts";
import type { Health, ResourceContext } from "../kind.ts";
import { requiredValues, type ValueFiles, valueFilesOf, whyMissing } from "../value_files.ts";
import { killMarked } from "./marked.ts";
import { type Started, StartMark } from "./start_mark.ts";

/** The operations with which a service is checked, cleaned up and started. */
export interface Steps {
  /** Checks the service's status. Undefined if it has no trustworthy status. */
  readonly checkStatus: ((signal: AbortSignal) => Promise<Health>) | undefined;
  /**
   * Stops any remains of the service. `own` means that this or a previous agent process started it.
   */
  clear(own: boolean): Promise<unknown>;
  start(): Promise<void>;
}

/** Tracks the starts and stops of one service across all agent processes since the boot. */
export class ProbedStart {
  readonly #config: ResourceBase;
  readonly #context: ResourceContext;
  readonly #begun: StartMark;
  readonly #done: StartMark;
  /**
   * The progress of the latest start, or `none` if the resource has been stopped since. `cut` means
   * that an agent died during that start or the following stop.
   */
  #last: "none" | "cut" | "begun" | "done";
  readonly #files: ValueFiles;
  /** Whether the previous agent process left the service running, and it has not stopped since. */
  #isInherited = false;

  constructor(config: ResourceBase, context: ResourceContext) {
    this.#config = config;
    this.#context = context;
    this.#files = valueFilesOf(config);
    this.#begun = new StartMark(`begun.${config.id}`, context.runtimeDir, context.log);
    this.#done = new StartMark(`done.${config.id}`, context.runtimeDir, context.log);
    this.#last = this.#done.read() ? "done" : this.#begun.read() ? "cut" : "none";
  }

  /** Whether a start was attempted and the resource has not been stopped since. */
  get isOpen(): boolean {
    return this.#last !== "none";
  }

  /** Whether its group has been adopted from an agent that died during the stop of the service. */
  get isStopInterrupted(): boolean {
    return this.#isInherited && this.#last === "cut" && this.#begun.read()?.isStopping === true;
  }

  /** Called before an adoption. */
  inherit(): void {
    this.#isInherited = true;
  }

  /**
   * Why the status cannot show that a service has stopped which an agent has started, or null. Without
   * its password, a status may report any state.
   */
  async whyUnknown(): Promise<string | null> {
    return this.#isInherited || this.isOpen ? await whyMissing(this.#files) : null;
  }

  /** Turns a "stopped" that lacked a value into a reason for a stop, if an agent started the service. */
  async distrust(health: Health): Promise<Health> {
    const why = health.state === "stopped" ? await this.whyUnknown() : null;
    return why === null ? health : { state: "failed", reason: why };
  }

  /**
   * Adopts the service if it is running, and otherwise starts it. A service in a failed or unknown
   * state is stopped first. Returns whether it was adopted.
   */
  async start(steps: Steps, signal: AbortSignal): Promise<boolean> {
    const { id } = this.#config;
    const { log, instance } = this.#context;
    if (this.#isInherited && this.#last !== "cut" && await this.whyUnknown() !== null) {
      this.#record("done");
      return true;
    }
    // A probe without the values could cause a stop, which no start could follow.
    await requiredValues(this.#files, signal);
    const { state, dead, reason } = await this.#probe(steps, signal);
    const own = this.isOpen;
    // Do not trust "dead" for a service that no agent started, because test and pgrep also exit
    // with 1 for "no".
    if (state === "failed" && (own || dead !== true)) {
      log("info", `${id} may be running and is stopped before it is started: ${reason}`);
      // The script of the interrupted start or stop may still be running.
      if (this.#last === "cut" && instance !== undefined) await killMarked(id, instance);
      await steps.clear(own);
    }
    if (state === "running") log("info", `${id} is already running and is not started again`);
    else {
      this.#record("begun");
      await steps.start();
    }
    this.#record("done");
    return state === "running";
  }

  /** Runs `stop`, and records that the service is stopped if it succeeds. */
  async stop<T>(stop: () => Promise<T>): Promise<T> {
    const { instance } = this.#context;
    // A script that has outlived its agent could undo this stop, or the start after it. A service
    // that was being stopped is spared, so that it can still shut down cleanly.
    if (this.#isInherited && this.#last === "cut" && instance !== undefined) {
      await killMarked(this.#config.id, instance, this.isStopInterrupted ? "other" : "any");
    }
    if (this.#last === "done") this.#record("begun", { isStopping: true });
    const result = await stop();
    this.#record("none");
    this.#isInherited = false;
    return result;
  }

  async #probe({ checkStatus: look }: Steps, signal: AbortSignal): Promise<Health> {
    if (this.#last === "cut" || this.#last === "begun" && look === undefined) {
      return { state: "failed", reason: "an earlier start or stop did not finish" };
    }
    if (look === undefined) return { state: this.#last === "done" ? "running" : "stopped" };
    const { monitorTimeout } = this.#config;
    try {
      return await withTimeout(monitorTimeout, (limit) => look(AbortSignal.any([signal, limit])));
    } catch (error) {
      if (signal.aborted) throw error;
      return { state: "failed", reason: errorMessage(error) };
    }
  }

  #record(last: "none" | "begun" | "done", more: Partial<Started> = {}): void {
    const started = { epoch: this.#context.epoch?.() ?? 0, seen: [], ...more };
    this.#last = last;
    this.#done.write(last === "done" ? started : null);
    this.#begun.write(last === "none" ? null : started);
  }
}
