/**
 * Checks the status of a scripted service before starting it, because few scripts tolerate being
 * started twice.
 */

import { errorMessage } from "../../base/errors.ts";
import type { ResourceBase } from "../../config/types.ts";
import { withTimeout } from "../../os/process/timers.ts";
import type { Health, ResourceContext } from "../kind.ts";
import { endMarked } from "./marked.ts";
import { StartMark } from "./start_mark.ts";

/** How a service is asked, ended and started. */
export interface Steps {
  /** Undefined: it has no status that can be trusted. */
  readonly look: ((signal: AbortSignal) => Promise<Health>) | undefined;
  /** Ends what may be left. `own`: of a start by this agent, in this run or an earlier one. */
  clear(own: boolean): Promise<unknown>;
  /** Starts it. */
  start(): Promise<void>;
}

/** The starts of one service, through all runs of the agent since the boot. */
export class AskFirst {
  readonly #config: ResourceBase;
  readonly #context: ResourceContext;
  readonly #begun: StartMark;
  readonly #done: StartMark;
  /** Of the last start that no stop has followed. `cut`: its agent ended in the middle of it, or of that stop. */
  #last: "none" | "cut" | "begun" | "done";

  constructor(config: ResourceBase, context: ResourceContext) {
    this.#config = config;
    this.#context = context;
    this.#begun = new StartMark(`begun.${config.id}`, context.runtimeDir);
    this.#done = new StartMark(`done.${config.id}`, context.runtimeDir);
    this.#last = this.#done.read() ? "done" : this.#begun.read() ? "cut" : "none";
  }

  /** Whether there was a start that no stop has followed. */
  get isOpen(): boolean {
    return this.#last !== "none";
  }

  /** Adopts what runs; ends what neither runs nor is stopped; starts the rest. Gives whether it has adopted. */
  async start(steps: Steps, signal: AbortSignal): Promise<boolean> {
    const { id } = this.#config;
    const { log, instance } = this.#context;
    const { state, dead, reason } = await this.#ask(steps, signal);
    const own = this.isOpen;
    // 1 is also how test and pgrep say no.
    if (state === "failed" && (own || dead !== true)) {
      log("info", `${id} may be running and is stopped before it is started: ${reason}`);
      // Its script may still be at work.
      if (this.#last === "cut" && instance !== undefined) await endMarked(id, instance);
      await steps.clear(own);
    }
    if (state === "running") log("info", `${id} is already running and is not started again`);
    else {
      this.#note("begun");
      await steps.start();
    }
    this.#note("done");
    return state === "running";
  }

  /** Carries a stop out. */
  async stop<T>(stop: () => Promise<T>): Promise<T> {
    if (this.#last === "done") this.#note("begun");
    const result = await stop();
    this.#note("none");
    return result;
  }

  async #ask({ look }: Steps, signal: AbortSignal): Promise<Health> {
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

  #note(last: "none" | "begun" | "done"): void {
    const started = { epoch: this.#context.epoch?.() ?? 0, seen: [] };
    this.#last = last;
    this.#done.write(last === "done" ? started : null);
    this.#begun.write(last === "none" ? null : started);
  }
}
