/** The `process` resource: a child process that the agent supervises itself. */

import { errorMessage } from "../../base/errors.ts";
import { SIGNAL, signalText } from "../../config/values/signals.ts";
import type { ProcessResource } from "../../config/types.ts";
import { isRunning } from "../../os/process/process.ts";
import { pause } from "../../os/process/timers.ts";
import { findAccount } from "../process/account.ts";
import { checkPresence } from "../process/program.ts";
import { Child, runCommand } from "../process/child.ts";
import { askMarked, endMarked } from "../process/marked.ts";
import { childEnvironment } from "../kind.ts";
import type { Health, ResourceContext, ResourceKind, StopResult } from "../kind.ts";
import { outletsOf, readOn } from "../process/output/outlet.ts";
import { PidNote } from "../process/pid_note.ts";
import type { Earlier } from "../preflight.ts";
import { checkPrograms } from "../process/program_needs.ts";

/** A process without health command has started when it lives for so long, in milliseconds. */
const SETTLE = 100;
/** How often the health command is tried while the process starts, in milliseconds. */
const HEALTH_INTERVAL = 250;

/**
 * `{ kind = "process", … }`. The process stays in the foreground, in a process group of its own;
 * whatever remains of the group when it ends is ended too, as is what left the group. A stop is TERM, or the
 * signal that the process wants, a forced stop is KILL, of the whole group. Once it runs, its end is told at
 * once; the runner decides about restarts. What an earlier run has left is treated as if this one had started it.
 */
export class ProcessKind implements ResourceKind {
  readonly #config: ProcessResource;
  readonly #context: ResourceContext;
  readonly #note: PidNote;
  /** Something of it may run, with or without a child. */
  #begun = false;
  #child: Child | null = null;
  /** `exited with code 3`, once it did. */
  #end: string | null = null;
  #watched = false;

  constructor(config: ProcessResource, context: ResourceContext) {
    this.#config = config;
    this.#context = context;
    this.#note = new PidNote(config.id, context);
  }

  async preflight(before: Earlier): Promise<void> {
    await checkPrograms([this.#config.command, this.#config.health], before, this.#config);
  }

  async start(signal: AbortSignal): Promise<void> {
    this.#adopt();
    const identity = this.#child?.identity;
    const isNew = identity === undefined || !isRunning(identity);
    // It is over, but what it left behind may hold its port.
    if (isNew && this.#begun) await this.#finish();
    try {
      if (isNew) await this.#spawn();
      if (isNew || this.#config.health !== undefined) await this.#settle(signal);
    } catch (error) {
      // One that has served is left to the stop that follows, which asks first.
      if (isNew) await this.#finish();
      throw error;
    }
    this.#watched = true;
    // It may have ended between the last look and the line above.
    if (this.#end !== null) this.#context.died?.(this.#end);
  }

  async ready(): Promise<void> {
    const { user } = this.#config;
    if (user !== undefined) await findAccount(user);
    await checkPresence(this.#config, this.#context.mounts);
  }

  async stop(signal: AbortSignal, forced: boolean): Promise<StopResult> {
    this.#watched = false;
    this.#adopt();
    if (!this.#begun) return { clean: true };
    if (!forced) {
      const { stopSignal = SIGNAL.SIGTERM } = this.#config;
      const left = await this.#ask(stopSignal, signal);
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
    const why = await this.#askHealth(signal);
    return why === null ? { state: "running" } : { state: "failed", reason: why };
  }

  #adopt(): void {
    const left = this.#begun ? null : this.#note.read();
    if (left === null) return;
    this.#begun = true;
    const outlets = readOn(this.#context, this.#config.id);
    const child = left === "unknown" ? null : Child.adopt(left, outlets);
    if (child === null) return;
    void this.#watch(child);
    if (child.identity === undefined || !isRunning(child.identity)) this.#end = "exited";
  }

  async #spawn(): Promise<void> {
    const { id, command, environment, directory, user } = this.#config;
    this.#begun = true;
    this.#note.write("unknown");
    const child = await Child.spawn({
      command,
      environment: { ...childEnvironment(this.#context, id), ...environment },
      ...(directory !== undefined && { directory }),
      ...(user !== undefined && { user }),
      enclosure: this.#context.guard?.enclosure(),
      outlets: outletsOf(this.#context, id),
      onLine: (line) => this.#context.output(`${id}: ${line}`, id),
    });
    this.#note.write(child.identity ?? "unknown");
    void this.#watch(child);
  }

  /** Waits for the end of the child, and tells it if nobody asked for it. */
  async #watch(child: Child): Promise<void> {
    this.#child = child;
    this.#end = null;
    const { code, text } = await child.exited;
    await child.outputEnded();
    if (this.#child !== child) return;
    const said = child.lastLine === "" ? "" : `: ${child.lastLine}`;
    const hint = code === 0 ? "; a supervised process must stay in the foreground" : "";
    this.#end = `${text}${said}${hint}`;
    if (!this.#watched) return;
    this.#watched = false;
    this.#context.died?.(this.#end);
  }

  /** Waits until the process serves, as far as one can tell. */
  async #settle(signal: AbortSignal): Promise<void> {
    if (this.#config.health === undefined) {
      await pause(SETTLE, signal);
      if (this.#end !== null) throw new Error(this.#end);
      return;
    }
    for (;;) {
      const why = await this.#askHealth(signal);
      if (this.#end !== null) throw new Error(this.#end);
      if (signal.aborted) throw new Error(`its health check did not pass: ${why ?? signal.reason}`);
      if (why === null) return;
      await pause(HEALTH_INTERVAL, signal);
    }
  }

  /** Null when it is healthy, else why not. */
  async #askHealth(signal: AbortSignal): Promise<string | null> {
    const { id, health, directory, user, environment } = this.#config;
    if (health === undefined) return null;
    try {
      const { code, text } = await runCommand({
        command: health,
        environment: { ...childEnvironment(this.#context, id), ...environment },
        ...(directory !== undefined && { directory }),
        ...(user !== undefined && { user }),
        onLine: (line) => this.#context.log("debug", `${id} health: ${line}`),
      }, signal);
      return code === 0 ? null : text;
    } catch (error) {
      return errorMessage(error);
    }
  }

  /** A search of /proc prolongs a switchover. A health command runs outside the reaper's view. */
  get #needsSearch(): boolean {
    return this.#child?.leftNothing !== true || this.#config.health !== undefined;
  }

  /** Pids of those that run on after this signal: of the group, or of what made a session of its own. */
  async #ask(stopSignal: number, signal: AbortSignal): Promise<readonly number[]> {
    const child = this.#child;
    child?.signal(stopSignal);
    if (child !== null && !await child.ended(signal)) return child.members();
    const { instance } = this.#context;
    if (instance === undefined || !this.#needsSearch) return [];
    return await askMarked(this.#config.id, instance, stopSignal, signal);
  }

  /** Ends whatever is left of the group, and what made a session of its own. */
  async #finish(): Promise<void> {
    const child = this.#child;
    await child?.kill();
    const { instance } = this.#context;
    if (instance !== undefined && this.#needsSearch) await endMarked(this.#config.id, instance);
    if (this.#child !== child) return;
    this.#child = null;
    this.#begun = false;
    this.#note.write(null);
  }
}
