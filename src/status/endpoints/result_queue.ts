/**
 * Passes the results of this node's requests to its observer, in the order of the requests. If nothing
 * answers a request, the fault may be at either end, so that result waits for evidence.
 */
import { LATE, UNANSWERED } from "../../base/request_failures.ts";
import type { EndpointObserver } from "./observer.ts";

/** The milliseconds for which requests may still fail after a network has recovered, as in ARP. */
const AFTERMATH = 1000;
/** After this many milliseconds of doubt, the node withdraws its previous result. */
const WITHDRAW_AFTER = 1500;

/**
 * - `remote`: the request crosses the network.
 * - `local`: this node is the active node.
 * - `uncertain`: it is the active node, and clients may not reach it.
 * - `disconnected`: it is the active node, and no client can reach it.
 */
export type Vantage = "remote" | "local" | "uncertain" | "disconnected";

/** The state of the requesting node and the active node, used to interpret an endpoint check. */
export interface Evidence {
  /** When this node's own connection last proved to work. Null if that proof is overdue. */
  readonly connectedAt: number | null;
  /** The active node is known to be down or disconnected, or has been replaced. */
  readonly blamesActive: boolean;
  readonly hasQuorum: boolean;
  /** The milliseconds within which the cluster would blame the active node. */
  readonly patience: number;
}

interface Request {
  readonly at: number;
  readonly vantage: Vantage;
  /**
   * Whether this node lacked quorum during the request, in which case all others may have been
   * down.
   */
  readonly isAlone: boolean;
  result?: { readonly failure: string | null; readonly at: number; readonly text: string | null };
}

/** The requests to one endpoint that have not been recorded yet. */
export class ResultQueue {
  readonly #observer: EndpointObserver;
  readonly #requests: Request[] = [];
  #doubtedAt = -Infinity;
  #isConnected = true;
  #cutAt = -Infinity;
  #blamedAt = -Infinity;
  #quorumAt = Infinity;

  constructor(observer: EndpointObserver) {
    this.#observer = observer;
  }

  /**
   * Adds a request. Returns the function that takes its result, the time of that result, and the words
   * that precede a failure in reports.
   */
  begin(
    at: number,
    vantage: Vantage,
  ): (failure: string | null, endedAt: number, label?: string) => void {
    const request: Request = { at, vantage, isAlone: at - this.#quorumAt > AFTERMATH };
    this.#requests.push(request);
    return (failure, endedAt, label) => {
      request.result = { failure, at: endedAt, text: label ? `${label}: ${failure}` : failure };
    };
  }

  /** Records or discards each result whose meaning has become clear. */
  settle(now: number, evidence: Evidence): void {
    if (this.#isConnected && evidence.connectedAt === null) this.#cutAt = now;
    this.#isConnected = evidence.connectedAt !== null;
    if (!this.#isConnected) this.#doubtedAt = now;
    if (evidence.blamesActive) this.#blamedAt = now;
    if (evidence.hasQuorum) this.#quorumAt = now;
    const [observer, requests] = [this.#observer, this.#requests];
    for (; requests[0]?.result !== undefined; requests.shift()) {
      const { at, vantage, isAlone, result: { text: failure } } = requests[0];
      const meaning = this.#meaning(requests[0], evidence);
      if (meaning === "pending") return;
      if (meaning === "valid") {
        observer.record(at, failure, vantage !== "remote", {
          servedAt: Math.min(...requests.map(servedAt)),
          isMeasured: vantage !== "uncertain" || failure !== null,
        });
        continue;
      }
      const isOver = requests.some((each) => this.#meaning(each, evidence) === "valid");
      if (!isOver && now - at < evidence.patience) {
        if (now - at >= WITHDRAW_AFTER) observer.doubt(failure!);
        return;
      }
      // As a local failure, the result counts only if no other node has any result for that time.
      if (isAlone) observer.record(at, failure, true);
    }
  }

  /** Discards all requests, and withdraws this node's result. */
  rest(): void {
    this.#requests.length = 0;
    this.#observer.rest();
  }

  #meaning({ at, vantage, result }: Request, { connectedAt }: Evidence) {
    if (result === undefined) return "pending";
    const { failure } = result;
    const isBroken = failure === LATE && at < this.#cutAt && this.#cutAt < result.at;
    const isAnswered = !isBroken && !Object.values<string | null>(UNANSWERED).includes(failure);
    if (isAnswered || vantage !== "remote" || at < this.#blamedAt + AFTERMATH) return "valid";
    const isUnsent = failure === UNANSWERED.ENETUNREACH || failure === UNANSWERED.other;
    if (isUnsent || at < this.#doubtedAt + AFTERMATH) return "doubtful";
    return connectedAt! > at ? "valid" : "pending";
  }
}

function servedAt({ result }: Request): number {
  return result?.failure === null ? result.at : Infinity;
}
