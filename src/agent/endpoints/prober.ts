/** Decides when this node requests the endpoints of one group. */
import { UNANSWERED } from "../../base/request_failures.ts";
import {
  isRejectedLogin,
  LOGGED_INTERVAL,
  protocolOf,
  withoutLogin,
} from "../../base/service_protocols.ts";
import { type EndpointConfig, endpointsOf } from "../../config/endpoint_types.ts";
import type { GroupConfig } from "../../config/types.ts";
import type { EndpointAnswer } from "../../protocol/endpoint_reports.ts";
import type { EndpointObserver } from "../../status/endpoints/observer.ts";
import { type Evidence, ResultQueue, type Vantage } from "../../status/endpoints/result_queue.ts";
import { boottimeMs } from "../../os/clock.ts";
import { requestEndpoint } from "../../resource/health/request.ts";
import type { RequestOptions } from "../../resource/health/request_types.ts";

/** The milliseconds between two results, and for how long they are frequent after a disturbance. */
export const PACE = { usual: 1000, hurried: 250, hurryFor: 20_000 } as const;

/** The combined result of the endpoints. `label` names the one that has failed, if there are several. */
interface Result {
  readonly failure: string | null;
  readonly label?: string;
}

/** The result of one endpoint. `kind` is absent if there was no answer that can be compared. */
interface Reply {
  readonly failure: string | null;
  readonly kind?: string;
  readonly isRefusal?: boolean;
}

/** The kind of a successful answer that its protocol does not distinguish further. */
const NORMAL = "a normal answer";

interface Request {
  readonly at: number;
  readonly vantage: Vantage;
  readonly done: Promise<Result>;
  result?: Result;
}

/** The requests for one group. Frequent ones overlap, so that a timeout does not delay the next one. */
export class Prober {
  readonly #observer: EndpointObserver;
  readonly #results: ResultQueue;
  readonly #endpoints: readonly EndpointConfig[];
  readonly #interval: number;
  /** When and how the server last rejected the login of each endpoint, which counts as an answer. */
  readonly #rejections = new Map<EndpointConfig, Reply & { readonly at: number }>();
  #epoch: number | null = null;
  /** When the request began whose answer the observer has. */
  #answeredAt = -Infinity;
  #pending = new AbortController();
  #recordedAt = -Infinity;
  #latest: Request | undefined;
  #disturbedAt: number | null = null;

  constructor(
    observer: EndpointObserver,
    { endpoint, endpointInterval }: Pick<GroupConfig, "endpoint" | "endpointInterval">,
  ) {
    this.#observer = observer;
    observer.answer = undefined;
    this.#results = new ResultQueue(observer);
    this.#endpoints = endpointsOf(endpoint);
    const isLogged = this.#endpoints.some(({ url }) => protocolOf(url)!.isLogged);
    this.#interval = endpointInterval ?? (isLogged ? LOGGED_INTERVAL : PACE.usual);
  }

  /** Takes the epoch in which another node is running the group. An earlier answer proves nothing about it. */
  follow(epoch: number | null): void {
    if (epoch === this.#epoch) return;
    this.#epoch = epoch;
    this.#observer.answer = undefined;
    if (epoch === null) return;
    this.#latest = undefined;
    this.#rejections.clear();
  }

  /** Passes the results that have arrived to the observer. */
  settle(now: number, evidence: Evidence): void {
    this.#results.settle(now, evidence);
  }

  /**
   * Begins a request if one is due. `isSteady` is true if the cluster does not expect an outage.
   */
  tick(now: number, vantage: Vantage | null, isSteady: boolean): void {
    if (vantage === null) return this.rest();
    this.#disturbedAt = isSteady && !this.#observer.isFailing ? null : this.#disturbedAt ?? now;
    const isHurried = this.#disturbedAt !== null && now - this.#disturbedAt < PACE.hurryFor;
    const isSparse = this.#interval > PACE.usual;
    const pause = isHurried && !isSparse ? 0 : PACE.usual - PACE.hurried / 2;
    if (now - this.#recordedAt < pause) return;
    this.#recordedAt = now;
    const finish = this.#results.begin(now, vantage);
    if (vantage === "disconnected") return finish("the active node is disconnected", now);
    // The history needs a result every second, so sparse requests share theirs: while one is open, and
    // after a success. A failure is requested again, so that the end of an outage is noticed at once.
    const old = isSparse && this.#latest?.vantage === vantage ? this.#latest : undefined;
    const isFresh = old && !isHurried && now - old.at < this.#interval - PACE.hurried / 2;
    if (isFresh && old.result?.failure === null) return finish(null, now);
    const request = old && !old.result ? old : this.#latest = this.#begin(now, vantage);
    void request.done.then(({ failure, label }) => finish(failure, boottimeMs(), label));
  }

  /** Cancels the requests that are in progress, and withdraws the result. */
  rest(): void {
    if (this.#recordedAt === -Infinity) return;
    [this.#recordedAt, this.#latest] = [-Infinity, undefined];
    this.#pending.abort();
    this.#pending = new AbortController();
    this.#results.rest();
    this.#observer.answer = undefined;
  }

  #begin(at: number, vantage: Vantage): Request {
    const request: Request = {
      at,
      vantage,
      done: this.#request(at).then((it) => request.result = it),
    };
    return request;
  }

  async #request(now: number): Promise<Result> {
    const epoch = this.#epoch;
    const results = await Promise.all(this.#endpoints.map(async (endpoint) => ({
      ...await this.#ask(endpoint, now).catch((): Reply => ({ failure: UNANSWERED.other })),
      ...(this.#endpoints.length > 1 && { label: `port ${endpoint.port}` }),
    })));
    // A request that has timed out may end after a later one.
    if (epoch !== null && epoch === this.#epoch && now > this.#answeredAt) {
      this.#answeredAt = now;
      this.#observer.answer = answerOf(epoch, results);
    }
    // A failure that the service has caused is conclusive, whereas silence may be this node's fault.
    const silences: readonly (string | null)[] = [null, ...Object.values(UNANSWERED)];
    return results.find(({ failure }) => !silences.includes(failure)) ??
      results.find(({ failure }) => failure !== null) ?? { failure: null };
  }

  /** PostgreSQL logs each login that it rejects, so the requests that follow one begin no login. */
  async #ask(endpoint: EndpointConfig, now: number): Promise<Reply> {
    const quiet = withoutLogin(endpoint.url);
    if (quiet === endpoint.url) return await this.#send(endpoint);
    const rejection = this.#rejections.get(endpoint);
    const isQuiet = rejection !== undefined && now - rejection.at < LOGGED_INTERVAL;
    let text = "";
    const asked = isQuiet ? { ...endpoint, url: quiet } : endpoint;
    const reply = await this.#send(asked, { received: (more) => text += more });
    // A recovery may follow an outage, and only a login shows it.
    if (reply.failure !== null) this.#rejections.delete(endpoint);
    else if (isQuiet) return rejection;
    else if (isRejectedLogin(text)) this.#rejections.set(endpoint, { ...reply, at: now });
    return reply;
  }

  async #send(endpoint: EndpointConfig, options: RequestOptions = {}): Promise<Reply> {
    let answer: Omit<Reply, "failure"> | undefined;
    const answered = (kind: string, isRefusal: boolean) => answer = { kind, isRefusal };
    const failure = await requestEndpoint(endpoint, this.#pending.signal, { ...options, answered });
    return { failure, ...(failure === null && { kind: NORMAL }), ...answer };
  }
}

/** Combines the replies of all endpoints of a group, unless one of them has not answered. */
function answerOf(epoch: number, replies: readonly (Reply & Result)[]): EndpointAnswer | undefined {
  if (replies.some(({ kind }) => kind === undefined)) return undefined;
  const text = replies.map(({ kind, label }) => label ? `${kind} on ${label}` : kind).join(", ");
  const served = replies.every(({ failure }) => failure === null);
  const refused = replies.some(({ isRefusal }) => isRefusal);
  return { epoch, text, served, ...(refused && { refused }) };
}
