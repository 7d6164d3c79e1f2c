/** Decides when this node requests one endpoint, and passes the results to its observer in order. */
import type { EndpointConfig } from "../../config/endpoint_types.ts";
import type { EndpointObserver } from "../../status/endpoints/observer.ts";
import { requestEndpoint } from "./request.ts";

/** The milliseconds between two requests, and for how long they are frequent after a disturbance. */
export const PACE = { usual: 1000, hurried: 250, hurryFor: 20_000 } as const;

/**
 * `local`: this node is the active node. `disconnected`: it is, and it knows that no client can reach
 * it. `none`: this node makes no requests.
 */
export type Vantage = "remote" | "local" | "disconnected" | "none";

/** The requests to one endpoint. They overlap, so that a timeout does not delay the next one. */
export class Prober {
  readonly #observer: EndpointObserver;
  #pending = new AbortController();
  #recorded = Promise.resolve();
  #requestedAt = -Infinity;
  #disturbedAt: number | null = null;

  constructor(observer: EndpointObserver) {
    this.#observer = observer;
  }

  /** Begins a request if one is due. `isSteady`: the cluster has no reason to expect an outage. */
  tick(now: number, endpoint: EndpointConfig, vantage: Vantage, isSteady: boolean): void {
    if (vantage === "none") return this.rest();
    this.#disturbedAt = isSteady && !this.#observer.isFailing ? null : this.#disturbedAt ?? now;
    const isHurried = this.#disturbedAt !== null && now - this.#disturbedAt < PACE.hurryFor;
    if (!isHurried && now - this.#requestedAt < PACE.usual - PACE.hurried / 2) return;
    this.#requestedAt = now;
    const { signal } = this.#pending;
    const result = vantage === "disconnected"
      ? "the active node is disconnected"
      : requestEndpoint(endpoint, signal).catch(() => "the request could not be made");
    this.#recorded = this.#recorded.then(() => result).then((failure) => {
      if (!signal.aborted) this.#observer.record(now, failure, vantage !== "remote");
    });
  }

  /** Cancels the requests that are in progress, and withdraws the result. */
  rest(): void {
    if (this.#requestedAt === -Infinity) return;
    this.#requestedAt = -Infinity;
    this.#pending.abort();
    this.#pending = new AbortController();
    this.#observer.rest();
  }
}
