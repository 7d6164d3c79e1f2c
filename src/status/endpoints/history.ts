/**
 * The results of all nodes for one endpoint over the last 30 days. A node that has crashed cannot have
 * seen the outage that it caused, so every node also keeps a copy of the other nodes' results.
 */
import type { Anchor, StatedSpan } from "../../protocol/endpoint_reports.ts";

const DAY = 86_400_000;
/** The period over which the availability is computed, in milliseconds. */
export const WINDOW = 30 * DAY;
/** The most spans of one node. Older spans are reduced to totals. */
export const MAX_SPANS = 1000;

/** The milliseconds between two results beyond which the time in between counts as not measured. */
export const MAX_GAP_MS = 3000;

/**
 * The reported end of a span is trusted if it is less than this many milliseconds ago, because it
 * then depends on neither a stored time nor clock drift.
 */
const FRESH = 60_000;
/** The milliseconds after a reboot in which a peer or NTP may still correct the time of the history. */
const ESTIMATED_FOR = 600_000;
/** Two correct nodes disagree on an age by at most these milliseconds plus this share of the age. */
const TOLERANCE = { fixed: 2000, drift: 1e-4 } as const;

/** A period on the local monotonic clock. */
export interface Period {
  start: number;
  end: number;
}

/** The measured time, the downtime and the number of outages in a period. */
export interface Totals {
  measuredMs: number;
  downMs: number;
  outageCount: number;
}

/** A span on the local monotonic clock. */
export type Span = Omit<StatedSpan, "age" | "length"> & Period;

/** The combined result. The outages are listed with the oldest first. */
export interface Summary {
  readonly measuredMs: number;
  readonly outages: readonly { readonly start: number; end: number; isLast: boolean }[];
}

/** Converts a period for another node, or for the next agent. */
export function stated<T extends Period>(
  { start, end, ...rest }: T,
  now: number,
): Omit<T, keyof Period> & Pick<StatedSpan, "age" | "length"> {
  return { ...rest, age: Math.max(0, Math.round(now - start)), length: Math.round(end - start) };
}

/** The spans of one endpoint. */
export class History {
  /** The spans (periods with an unchanged result) of each node, ordered by id. */
  readonly spans = new Map<string, Span[]>();
  /** The totals that replace discarded spans, oldest first. Each covers at most a day. */
  readonly totals: (Period & Totals)[] = [];
  /**
   * The restored periods whose times are estimated from the wall clock. `origin` is the wall-clock
   * time at monotonic time 0.
   */
  #estimate: { periods: Set<Period>; origin: number; until: number } | undefined;

  /** Whether the time of the restored history has yet to be confirmed. */
  get isEstimated(): boolean {
    return this.#estimate !== undefined;
  }

  /** Adds a span that is not known yet. */
  add(node: string, span: Span): void {
    const spans = this.spans.get(node) ?? [];
    this.spans.set(node, spans);
    spans.splice(spans.findLastIndex(({ id }) => id < span.id) + 1, 0, span);
  }

  /**
   * Records a span that a node reported at `statedAt`. If it is already known, only its end can
   * advance.
   */
  put(node: string, { id, age, length, up, local }: StatedSpan, statedAt: number): void {
    this.align({ node, id, age }, statedAt);
    const [known, start] = [this.#find(node, id), statedAt - age];
    if (known !== undefined) {
      const from = age - length < FRESH ? start : Math.min(start, known.start);
      known.end = Math.max(known.end, from + length);
    } else if (start + length > this.#horizon(statedAt)) {
      this.add(node, { id, up, local, start, end: start + length });
    }
  }

  /** Marks the whole history as dated by the time of day, which may be wrong after a reboot. */
  estimate(now: number, wallTime: number): void {
    const periods = new Set([...this.spans.values(), this.totals].flat());
    this.#estimate = { periods, origin: wallTime - now, until: now + ESTIMATED_FOR };
  }

  /** Returns the spans of a node whose times are reliable enough to be sent to other nodes. */
  dated(node: string): Span[] {
    return (this.spans.get(node) ?? []).filter((span) => !this.#estimate?.periods.has(span));
  }

  /**
   * Returns the age of one span, with which a peer can correct the times in its history. Each
   * `turn` selects a different span, because the peer may not know all of them.
   */
  anchor(turn: number, now: number): Anchor | undefined {
    const node = [...this.spans.keys()][turn % this.spans.size] ?? "";
    const spans = this.dated(node);
    const span = spans[Math.floor(turn / this.spans.size) % spans.length];
    return span && { node, id: span.id, age: stated(span, now).age };
  }

  /** Confirms or corrects an estimated history, if it has the span whose age a peer has stated. */
  align({ node, id, age }: Anchor, statedAt: number): void {
    const known = this.#estimate && this.#find(node, id);
    if (known === undefined || !this.#estimate?.periods.has(known)) return;
    const error = statedAt - age - known.start;
    if (Math.abs(error) > TOLERANCE.fixed + age * TOLERANCE.drift) this.#shift(error);
    this.#estimate = undefined;
  }

  /**
   * Limits the history in age and size. While its times are only estimated, nothing is dropped, and
   * they are shifted to follow changes of the wall clock.
   */
  maintain(now: number, wallTime: number): void {
    if (this.#estimate !== undefined && now < this.#estimate.until) {
      this.#estimate.origin -= this.#shift(this.#estimate.origin - (wallTime - now));
      return;
    }
    this.#estimate = undefined;
    while (this.totals.length > 0 && this.totals[0]!.end < now - WINDOW) this.totals.shift();
    for (const [node, spans] of this.spans) {
      if (spans.length > MAX_SPANS) {
        const ends = spans.map(({ end }) => end).sort((a, b) => b - a);
        this.#reduce(this.#horizon(now), ends[MAX_SPANS / 2]!);
      }
      const kept = spans.filter(({ end }) => end > this.#horizon(now));
      if (kept.length === 0) this.spans.delete(node);
      else this.spans.set(node, kept);
    }
  }

  /** Returns the totals for the older part of the window, which {@link summary} does not cover. */
  earlier(now: number): Totals {
    const sum = (key: keyof Totals) =>
      this.totals.reduce((sum, each) => {
        const share = (each.end - (now - WINDOW)) / Math.max(1, each.end - each.start);
        return sum + each[key] * Math.max(0, Math.min(1, share));
      }, 0);
    return {
      measuredMs: sum("measuredMs"),
      downMs: sum("downMs"),
      outageCount: Math.ceil(sum("outageCount")),
    };
  }

  /** Returns the measured time and the outages for the period whose spans are still kept. */
  summary(now: number): Summary {
    return this.#since(this.#horizon(now));
  }

  #find(node: string, id: number): Span | undefined {
    return this.spans.get(node)?.findLast((each) => each.id === id);
  }

  #horizon(now: number): number {
    return Math.max(now - WINDOW, this.totals.at(-1)?.end ?? -Infinity);
  }

  /** Moves the estimated periods, but never past the start of this agent. Returns the distance. */
  #shift(wanted: number): number {
    const { periods, until } = this.#estimate!;
    const distance = periods.values().reduce(
      (most, { end }) => Math.min(most, until - ESTIMATED_FOR - end),
      wanted,
    );
    for (const period of periods) {
      period.start += distance;
      period.end += distance;
    }
    return distance;
  }

  /** Adds the time from `start` to `until` to the totals. */
  #reduce(start: number, until: number): void {
    for (let before = totalsOf(this.#since(start)); start < until;) {
      if (start >= (this.totals.at(-1)?.start ?? -Infinity) + DAY) {
        this.totals.push({ start, end: start, measuredMs: 0, downMs: 0, outageCount: 0 });
      }
      const day = this.totals.at(-1)!;
      start = day.end = Math.min(until, day.start + DAY);
      const after = totalsOf(this.#since(start));
      for (const key of ["measuredMs", "downMs", "outageCount"] as const) {
        day[key] += Math.round(before[key] - after[key]);
      }
      before = after;
    }
  }

  /**
   * Combines the spans of all nodes since `from`. The endpoint was up whenever any request
   * succeeded. The active node's own requests count only while no other node has a result.
   */
  #since(from: number): Summary {
    const edges = [...this.spans.values()].flat().flatMap(({ start, end, up, local }) => {
      const rank = (local ? 2 : 0) + (up ? 0 : 1);
      return [{ at: start, rank, step: 1 }, { at: end, rank, step: -1 }];
    }).sort((a, b) => a.at - b.at);
    const open = [0, 0, 0, 0];
    const outages: Summary["outages"][number][] = [];
    let measuredMs = 0;
    for (const { at, rank, step } of edges) {
      const [best, last] = [open.findIndex((count) => count > 0), outages.at(-1)];
      if (best >= 0 && at > from) {
        // Without a success in between, an outage continues through a change of observers.
        const continues = best % 2 === 1 && last?.isLast && from - last.end < MAX_GAP_MS;
        measuredMs += at - (continues ? last.end : from);
        if (continues) last.end = at;
        else {
          if (last !== undefined) last.isLast = false;
          if (best % 2 === 1) outages.push({ start: from, end: at, isLast: true });
        }
      }
      from = Math.max(from, at);
      open[rank]! += step;
    }
    return { measuredMs, outages };
  }
}

function totalsOf({ measuredMs, outages }: Summary): Totals {
  const downMs = outages.reduce((sum, { start, end }) => sum + end - start, 0);
  return { measuredMs, downMs, outageCount: outages.length };
}
