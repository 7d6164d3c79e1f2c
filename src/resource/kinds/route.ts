/** The `route` resource: a route that exists only while the node holds the group's lease. */

import { errorMessage } from "../../base/errors.ts";
import type { ResourceConfig, RouteResource } from "../../config/resource_types.ts";
import { listAddresses } from "../../os/net/netlink.ts";
import { addRoute, deleteRoute, routeDeletion } from "../../os/net/routes.ts";
import { pause } from "../../os/process/timers.ts";
import type { Health, ResourceContext, ResourceKind, StopResult } from "../kind.ts";
import { namedInterface } from "./ip.ts";
import { type Earlier, mayBringAnything } from "../preflight.ts";

/** The kernel drops a route with its source address or its interface, so it is renewed this often. */
const RENEWAL_MS = 1_000;
/**
 * How often and at which interval a health check tries to add the route. A network manager that
 * reloads removes the address that the route needs, and that address returns only a moment later.
 */
const ATTEMPTS = { count: 10, spacing: 100 } as const;

/** IPv4 routes have no lifetime, so the guard removes the route if the agent cannot. */
export class RouteKind implements ResourceKind {
  readonly quotesNoProgram = true;
  #config: RouteResource;
  readonly #context: ResourceContext;
  #isStarted = false;
  /** Undefined while the route is stopped or suspended. */
  #renewal: ReturnType<typeof setInterval> | undefined;
  /** The creation time of the IPv6 source address with which the route was added. */
  #sourceCreated: number | undefined;

  constructor(config: RouteResource, context: ResourceContext) {
    this.#config = config;
    this.#context = context;
  }

  inherit(): void {
    this.#context.guard?.addWithdrawal(this.#config.id, routeDeletion(this.#config));
    this.#isStarted = true;
    this.resume();
  }

  /** Changes the route's protocol, before a new group's cleanup can delete the route with its own. */
  follow(config: ResourceConfig): void {
    const former = this.#config;
    if (config.kind !== "route" || config.isBehindZero === former.isBehindZero) return;
    this.#config = config;
    if (!this.#isStarted) return;
    this.#context.guard?.addWithdrawal(config.id, routeDeletion(config));
    this.#put(false);
    try {
      deleteRoute(former);
    } catch (error) {
      this.#context.log("warning", `${config.id}: ${errorMessage(error)}`);
    }
  }

  preflight(before: Earlier): void {
    if (!before.some(mayBringAnything)) namedInterface(this.#config, this.#context.node);
  }

  async start(signal: AbortSignal): Promise<void> {
    this.inherit();
    const { reason } = await this.monitor(signal);
    if (reason !== undefined) throw new Error(reason);
  }

  stop(): Promise<StopResult> {
    this.#isStarted = false;
    this.suspend();
    return Promise.resolve({ clean: true });
  }

  async monitor(signal: AbortSignal): Promise<Health> {
    if (!this.#isStarted) return { state: "stopped", reason: "it was not started" };
    for (let attempt = 1;; attempt++) {
      const health = this.#put(true);
      const isLast = attempt === ATTEMPTS.count || signal.aborted;
      if (health.state === "running" || isLast) return health;
      await pause(ATTEMPTS.spacing, signal);
    }
  }

  suspend(): void {
    clearInterval(this.#renewal);
    this.#renewal = undefined;
    deleteRoute(this.#config);
  }

  /** A failure is left to the next health check, because the source address may follow shortly. */
  resume(): void {
    this.#renewal ??= setInterval(() => this.#put(true), RENEWAL_MS);
    this.#put(false);
  }

  #put(isExpected: boolean): Health {
    const { node, log, leaseHolds } = this.#context;
    if (this.#renewal === undefined || leaseHolds?.() === false) return { state: "running" };
    try {
      const index = namedInterface(this.#config, node)?.index;
      const isRemoved = this.#removeIfSourceChanged();
      const isNew = addRoute(this.#config, index);
      if (isRemoved && !isNew) {
        log(
          "warning",
          `${this.#config.id} has no effect, because ${node} has its own route with the same next ` +
            "hop and metric. Set a lower metric",
        );
      }
      if (isNew && isExpected) log("warning", `${this.#config.id} was missing and was added again`);
      return { state: "running" };
    } catch (error) {
      return { state: "failed", reason: errorMessage(error) };
    }
  }

  /**
   * An IPv6 route survives the removal of its source address, but no longer has a source. The
   * kernel would then reject the renewal as a duplicate. The creation time cannot reveal an address
   * that is replaced within its first 10 ms.
   */
  #removeIfSourceChanged(): boolean {
    const { source } = this.#config;
    if (!source?.includes(":")) return false;
    const created = listAddresses(source)[0]?.created;
    if (created !== undefined && created === this.#sourceCreated) return false;
    deleteRoute(this.#config);
    this.#sourceCreated = created;
    return true;
  }
}
