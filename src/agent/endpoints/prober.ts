/** Decides when this node requests one endpoint. */
import type { EndpointConfig } from "../../config/endpoint_types.ts";
import type { EndpointObserver } from "../../status/endpoints/observer.ts";
import {
  type Evidence,
  ResultQueue,
  UNANSWERED,
  type Vantage,
} from "../../status/endpoints/result_queue.ts";
import { boottimeMs } from "../../os/clock.ts";
import { requestEndpoint } from "./request.ts";

/** The milliseconds between two requests, and for how long they are frequent after a disturbance. */
export const PACE = { usual: 1000, hurried: 250, hurryFor: 20_000 } as const;

/** The requests to one endpoint. They overlap, so that a timeout does not delay the next one. */
export class Prober {
  readonly #observer: EndpointObserver;
  readonly #results: ResultQueue;
  #pending = new AbortController();
  #requestedAt = -Infinity;
  #disturbedAt: number | null = null;

  constructor(observer: EndpointObserver) {
    this.#observer = observer;
    this.#results = new ResultQueue(observer);
  }

  /** Passes the results that have arrived to the observer. */
  settle(now: number, evidence: Evidence): void {
    this.#results.settle(now, evidence);
  }

  /**
   * Begins a request if one is due. `isSteady` is true if the cluster does not expect an outage.
   */
  tick(now: number, endpoint: EndpointConfig, vantage: Vantage | null, isSteady: boolean): void {
    if (vantage === null) return this.rest();
    this.#disturbedAt = isSteady && !this.#observer.isFailing ? null : this.#disturbedAt ?? now;
    const isHurried = this.#disturbedAt !== null && now - this.#disturbedAt < PACE.hurryFor;
    if (!isHurried && now - this.#requestedAt < PACE.usual - PACE.hurried / 2) return;
    this.#requestedAt = now;
    const finish = this.#results.begin(now, vantage);
    if (vantage === "disconnected") return finish("the active node is disconnected", now);
    void requestEndpoint(endpoint, this.#pending.signal).catch(() => UNANSWERED.other)
      .then((failure) => finish(failure, boottimeMs()));
  }

  /** Cancels the requests that are in progress, and withdraws the result. */
  rest(): void {
    if (this.#requestedAt === -Infinity) return;
    this.#requestedAt = -Infinity;
    this.#pending.abort();
    this.#pending = new AbortController();
    this.#results.rest();
  }
}
