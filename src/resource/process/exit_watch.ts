/** Detects the exit of a service whose main process is a child of systemd or a container engine. */

import type { ResourceBase } from "../../config/types.ts";
import { identityOf, isRunning } from "../../os/process/process.ts";
import { withTimeout } from "../../os/process/timers.ts";
import type { ResourceContext, ResourceKind } from "../kind.ts";
import { maskSecrets } from "../output_secrets.ts";

/**
 * The interval at which the main process is polled, in milliseconds. A poll is one small read,
 * whereas a health check starts a program.
 */
const INTERVAL = 200;
/** The interval between the health checks of a service that is being restarted, in milliseconds. */
const TRANSITION_INTERVAL = 500;
/**
 * The maximum number of consecutive extra health checks that report "running" but name no live
 * process.
 */
const MAX_EXTRA_CHECKS = 10;

/** Runs a health check as soon as a resource's main process exits, and reports a failure. */
export class ExitWatch {
  readonly #kind: ResourceKind;
  readonly #config: ResourceBase;
  readonly #context: ResourceContext;
  /** Exists from a start until the next stop, which aborts it. */
  #life: AbortController | null = null;
  #timer: ReturnType<typeof setInterval> | undefined;
  #extraChecks = 0;

  constructor(kind: ResourceKind, config: ResourceBase, context: ResourceContext) {
    this.#kind = kind;
    this.#config = config;
    this.#context = context;
  }

  /**
   * Starts watching the main processes of a started resource. A pid of 0 means that it has none.
   */
  begin(...pids: number[]): void {
    this.end();
    if (this.#config.monitorInterval === 0) return;
    this.#life = new AbortController();
    this.#extraChecks = 0;
    this.follow(...pids);
  }

  /**
   * Watches the main processes that a health check has reported. They may have exited without their
   * parent having noticed yet.
   */
  follow(...pids: number[]): void {
    clearInterval(this.#timer);
    const life = this.#life?.signal;
    if (life === undefined || !pids.some((pid) => pid > 0)) return;
    const mains = pids.map((pid) => identityOf(pid));
    const lives = () => mains.every((main) => main !== undefined && isRunning(main));
    this.#extraChecks = lives() ? 0 : this.#extraChecks + 1;
    if (this.#extraChecks > MAX_EXTRA_CHECKS) return;
    this.#timer = setInterval(() => lives() || this.#check(life), INTERVAL);
    Deno.unrefTimer(this.#timer);
  }

  /** Runs an extra health check shortly, because the service is between two main processes. */
  checkSoon(): void {
    clearInterval(this.#timer);
    const life = this.#life?.signal;
    if (life === undefined) return;
    this.#timer = setInterval(() => this.#check(life), TRANSITION_INTERVAL);
    Deno.unrefTimer(this.#timer);
  }

  /** Stops watching, because the resource is about to be stopped. */
  end(): void {
    clearInterval(this.#timer);
    this.#life?.abort("it is being stopped");
    this.#life = null;
  }

  /** Runs an extra health check. If it throws or times out, the next regular check decides. */
  async #check(life: AbortSignal): Promise<void> {
    clearInterval(this.#timer);
    const monitor = (limit: AbortSignal) => this.#kind.monitor(AbortSignal.any([life, limit]));
    const health = await withTimeout(this.#config.monitorTimeout, monitor).catch(() => null);
    if (health === null || health.state === "running" || life.aborted) return;
    this.#context.died?.(maskSecrets(health.reason ?? `it is ${health.state}`, this.#config));
  }
}
