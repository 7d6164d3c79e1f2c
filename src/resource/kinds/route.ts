/** The `route` resource: a route that exists only while the node holds the group's lease. */

import { errorMessage } from "../../base/errors.ts";
import type { RouteResource } from "../../config/resource_types.ts";
import { addRoute, deleteRoute, routeDeletion } from "../../os/net/routes.ts";
import type { Health, ResourceContext, ResourceKind, StopResult } from "../kind.ts";
import { namedInterface } from "./ip.ts";
import { type Earlier, mayBringAnything } from "../preflight.ts";

/** The kernel drops a route with its source address or its interface, so it is renewed this often. */
const RENEWAL_MS = 1_000;

/** IPv4 routes have no lifetime, so the guard removes the route if the agent cannot. */
export class RouteKind implements ResourceKind {
  readonly #config: RouteResource;
  readonly #context: ResourceContext;
  #isStarted = false;
  /** Undefined while the route is stopped or suspended. */
  #renewal: ReturnType<typeof setInterval> | undefined;

  constructor(config: RouteResource, context: ResourceContext) {
    this.#config = config;
    this.#context = context;
  }

  inherit(): void {
    this.#context.guard?.addWithdrawal(this.#config.id, routeDeletion(this.#config));
    this.#isStarted = true;
    this.resume();
  }

  preflight(before: Earlier): void {
    if (!before.some(mayBringAnything)) namedInterface(this.#config, this.#context.node);
  }

  async start(): Promise<void> {
    this.inherit();
    const { reason } = await this.monitor();
    if (reason !== undefined) throw new Error(reason);
  }

  stop(): Promise<StopResult> {
    this.#isStarted = false;
    this.suspend();
    return Promise.resolve({ clean: true });
  }

  monitor(): Promise<Health> {
    if (!this.#isStarted) {
      return Promise.resolve({ state: "stopped", reason: "it was not started" });
    }
    return Promise.resolve(this.#put(true));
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
      const isNew = addRoute(this.#config, namedInterface(this.#config, node)?.index);
      if (isNew && isExpected) log("warning", `${this.#config.id} was missing and was added again`);
      return { state: "running" };
    } catch (error) {
      return { state: "failed", reason: errorMessage(error) };
    }
  }
}
