/** Detects the exit of a service whose main process is a child of systemd or a container engine. */

import type { ResourceBase } from "../../config/types.ts";
import { identityOf, isRunning } from "../../os/process/process.ts";
import { withTimeout } from "../../os/process/timers.ts";
import type { ResourceContext, ResourceKind } from "../kind.ts";

/** How often the process is looked for, in milliseconds: one small read, where a monitor starts a program. */
const INTERVAL = 200;
/** So often in a row a monitor is asked out of turn while it says "running" and names no process that lives. */
const DOUBTS = 10;

/** Asks the monitor of a resource as soon as its main process has ended, and tells what that finds. */
export class EndWatch {
  readonly #kind: ResourceKind;
  readonly #config: ResourceBase;
  readonly #context: ResourceContext;
  /** From a start to the next stop. */
  #life: AbortController | null = null;
  #timer: ReturnType<typeof setInterval> | undefined;
  #doubts = 0;

  constructor(kind: ResourceKind, config: ResourceBase, context: ResourceContext) {
    this.#kind = kind;
    this.#config = config;
    this.#context = context;
  }

  /** It has started. 0: it has no main process. */
  begin(...pids: number[]): void {
    this.end();
    if (this.#config.monitorInterval === 0) return;
    this.#life = new AbortController();
    this.#doubts = 0;
    this.follow(...pids);
  }

  /** A monitor has found it running with these processes, of whose end the parent may not have heard yet. */
  follow(...pids: number[]): void {
    clearInterval(this.#timer);
    const life = this.#life?.signal;
    if (life === undefined || !pids.some((pid) => pid > 0)) return;
    const mains = pids.map((pid) => identityOf(pid));
    const lives = () => mains.every((main) => main !== undefined && isRunning(main));
    this.#doubts = lives() ? 0 : this.#doubts + 1;
    if (this.#doubts > DOUBTS) return;
    this.#timer = setInterval(() => lives() || this.#ask(life), INTERVAL);
    Deno.unrefTimer(this.#timer);
  }

  /** It is about to be stopped. */
  end(): void {
    clearInterval(this.#timer);
    this.#life?.abort("it is being stopped");
    this.#life = null;
  }

  /** A question that fails is left to the next monitor in turn. */
  async #ask(life: AbortSignal): Promise<void> {
    clearInterval(this.#timer);
    const monitor = (limit: AbortSignal) => this.#kind.monitor(AbortSignal.any([life, limit]));
    const health = await withTimeout(this.#config.monitorTimeout, monitor).catch(() => null);
    if (health === null || health.state === "running" || life.aborted) return;
    this.#context.died?.(health.reason ?? `it is ${health.state}`);
  }
}
