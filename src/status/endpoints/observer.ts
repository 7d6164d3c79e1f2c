/**
 * Judges the endpoint of a group from the requests of all nodes. The result is part of the verdict and
 * gives the availability, but no decision of the cluster depends on it. This folder performs no I/O:
 * `agent/endpoints` makes the requests.
 *
 * @module
 */
import type { EndpointAnswer, EndpointReport } from "../../protocol/endpoint_reports.ts";
import { History, MAX_GAP_MS, type Span, stated } from "./history.ts";
import type { EndpointStatus } from "./types.ts";

/**
 * How long requests must fail before the endpoint counts as down (`down`), or before this node
 * counts as unable to reach it (`blind`).
 */
const FAILURE_THRESHOLD_MS = { down: 1500, blind: 10_000 } as const;
/** Every report repeats at most this many spans that have ended within this many milliseconds. */
const RECENT = { count: 3, time: 10_000 } as const;
/** A response that took more milliseconds than this shows a pause of the agent itself. */
const MAX_RESPONSE_MS = 6000;
/** The number of older spans in one report, and of outages in the status document. */
const [PAGE, LISTED] = [4, 20];

/** The state of an endpoint without its configuration. */
export type Judgement = Omit<EndpointStatus, "url" | "address" | "port" | "more">;

/** One node's view of one endpoint. All times are milliseconds on its monotonic clock. */
export class EndpointObserver {
  readonly history = new History();
  /**
   * Set while this node may have no route to the endpoint, as is common for a witness. A successful
   * request clears it.
   */
  isBlind = true;
  /** The answer to this node's last request, from which the active node derives its evidence. */
  answer: EndpointAnswer | undefined;
  readonly #node: string;
  /** The newest report of each reachable peer. */
  readonly #peers = new Map<string, EndpointReport>();
  #own: Omit<EndpointReport, "spans"> = {};
  #open: Span | undefined;
  #recordedAt = -Infinity;
  #failingSince: number | null = null;
  #failingAloneSince: number | null = null;
  #nextId: number;
  #page = 0;
  #anchors = 0;

  /** @param firstId exceeds the ids of earlier agents even if their history was lost */
  constructor(node: string, firstId: number) {
    this.#node = node;
    this.#nextId = firstId;
  }

  /** Whether this node's last request failed. */
  get isFailing(): boolean {
    return this.#failingSince !== null;
  }

  /** Whether another node has a result from across the network. */
  get isObservedByPeer(): boolean {
    return this.#peers.values().some((report) => counts(report) && !report.local);
  }

  /**
   * Records the result of the request that began at `at`. Results must be given in that order.
   * `servedAt` is the time of the first response to this request or a later one.
   */
  record(
    at: number,
    failure: string | null,
    local: boolean,
    { servedAt = at, isMeasured = true } = {},
  ): void {
    const up = failure === null;
    const isServed = this.#peers.values().some((each) => each.result === "up" && !each.local);
    this.#failingSince = up ? null : this.#failingSince ?? at;
    this.#failingAloneSince = up || !isServed ? null : this.#failingAloneSince ?? at;
    if (!local) {
      this.isBlind = !up &&
        (this.isBlind || at - (this.#failingAloneSince ?? at) >= FAILURE_THRESHOLD_MS.blind);
    }
    if (up) this.#own = { result: "up", local };
    else if (this.isBlind && !local) this.#own = { result: "blind", failure };
    else if (at - this.#failingSince! >= FAILURE_THRESHOLD_MS.down) {
      this.#own = { result: "down", failure, local };
    }
    // The measurement begins with the first success, so that setting up a service is no outage.
    if (!isMeasured || this.isBlind && !local || !up && this.history.spans.size === 0) {
      this.#open = undefined;
    } else this.#extend(at, up, local, up && servedAt - at < MAX_RESPONSE_MS ? servedAt : at);
  }

  /** Reports that this node's requests fail, and that the fault may be its own. */
  doubt(failure: string): void {
    this.#own = { result: "blind", failure };
    this.#failingSince = this.#failingAloneSince = null;
  }

  /** Withdraws this node's result, because it has stopped making requests. */
  rest(): void {
    this.#own = {};
    this.#open = undefined;
    this.#failingSince = this.#failingAloneSince = null;
  }

  /** Withdraws the results of the peers that are no longer reachable. Their history remains. */
  keepPeers(isReachable: (node: string) => boolean): void {
    for (const node of this.#peers.keys()) if (!isReachable(node)) this.#peers.delete(node);
  }

  /** Takes the report that a peer made at `statedAt`. Undefined withdraws the peer's result. */
  hear(node: string, report: EndpointReport | undefined, statedAt: number): void {
    if (report === undefined) return void this.#peers.delete(node);
    this.#peers.set(node, report);
    if (report.anchor) this.history.align(report.anchor, statedAt);
    for (const span of report.spans) this.history.put(node, span, statedAt);
  }

  /** Returns the report for the peers. With `withPage`, it includes the next few older spans. */
  report(now: number, withPage: boolean): EndpointReport {
    const all = this.history.dated(this.#node);
    const recent = all.slice(-RECENT.count).filter(({ end }) => now - end < RECENT.time);
    if (withPage) this.#page = this.#page > PAGE ? this.#page - PAGE : all.length;
    const older = withPage ? all.slice(Math.max(0, this.#page - PAGE), this.#page) : [];
    const spans = [...new Set([...older, ...recent])].map((span) => stated(span, now));
    const anchor = withPage && this.history.anchor(this.#anchors++, now);
    const { answer } = this;
    return { ...this.#own, spans, ...(anchor && { anchor }), ...(answer && { answer }) };
  }

  /** Combines the results of all nodes. `wallTime` is the time of day at `now`. */
  judge(now: number, wallTime: number): Judgement {
    const all = [...new Map([[this.#node, this.#own], ...this.#peers])];
    const counted = all.filter(([, report]) => counts(report));
    const remote = counted.filter(([, { local }]) => !local);
    const deciding = remote.length > 0 ? remote : counted;
    const served = deciding.filter(([, { result }]) => result === "up");
    const state = served.length > 0 ? "up" : deciding.length > 0 ? "down" : "unknown";
    this.history.maintain(now, wallTime);
    const { measuredMs: detailedMs, outages: found } = this.history.summary(now);
    const earlier = this.history.earlier(now);
    const measuredMs = earlier.measuredMs + detailedMs;
    // While the endpoint is up, omit a very recent outage, which a peer's next report may still
    // disprove.
    const outages = found.filter(({ isLast, end }) =>
      !isLast || state !== "up" || now - end >= RECENT.time
    );
    const downMs = outages.reduce((sum, { start, end }) => sum + end - start, earlier.downMs);
    return {
      state,
      observers: (state === "up" ? served : deciding).map(([node]) => node).sort(),
      blind: all.filter(([, { result }]) => result === "blind").map(([node]) => node).sort(),
      ...(state === "down" && { failure: deciding[0]![1].failure ?? "" }),
      measuredMs: Math.round(measuredMs),
      downMs: Math.round(downMs),
      availability: measuredMs > 0 ? 1 - downMs / measuredMs : null,
      outageCount: earlier.outageCount + outages.length,
      outages: outages.slice(-LISTED).reverse().map(({ start, end, isLast }) => ({
        at: new Date(wallTime - (now - start)).toISOString(),
        downMs: Math.round(end - start),
        ...(isLast && state === "down" && { ongoing: true }),
      })),
    };
  }

  #extend(at: number, up: boolean, local: boolean, seenAt: number): void {
    const gap = at - this.#recordedAt;
    this.#recordedAt = at;
    const open = gap <= MAX_GAP_MS ? this.#open : undefined;
    if (open?.up === up && open.local === local) return void (open.end = Math.max(open.end, at));
    // Date the change half an interval before this request. For a recovery, count from the response
    // instead, because a hang lasts until then.
    if (open !== undefined) open.end = Math.max(open.end, (open.up ? at : seenAt) - gap / 2);
    const start = open?.end ?? at;
    const id = Math.max(this.#nextId, (this.history.spans.get(this.#node)?.at(-1)?.id ?? 0) + 1);
    this.#nextId = id + 1;
    this.#open = { id, up, local, start, end: Math.max(start, at) };
    this.history.add(this.#node, this.#open);
  }
}

function counts({ result }: Pick<EndpointReport, "result">): boolean {
  return result === "up" || result === "down";
}
