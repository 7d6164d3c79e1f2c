/**
 * The results of all nodes for one endpoint over the last 30 days. A node that has crashed cannot have
 * seen the outage that it caused, so every node also keeps a copy of the other nodes' results.
 */
import type { StatedSpan } from "../../cluster/protocol/endpoint_reports.ts";

/** The period of the availability, in milliseconds. */
export const WINDOW = 30 * 86_400_000;
/** The most spans of one node. An endpoint that flaps therefore has a shorter history. */
export const MOST_SPANS = 1000;

/** The milliseconds between two results beyond which the time in between counts as not measured. */
export const LONGEST_GAP = 3000;

/** A span on the local monotonic clock. */
export interface Span extends Omit<StatedSpan, "age" | "length"> {
  readonly start: number;
  end: number;
}

/** The combined result. The outages are listed with the oldest first. */
export interface Summary {
  readonly measuredMs: number;
  readonly outages: readonly { readonly start: number; end: number; isLast: boolean }[];
}

/** Converts a span for another node, or for the next agent. */
export function stated({ start, end, ...rest }: Span, now: number): StatedSpan {
  return { ...rest, age: Math.max(0, Math.round(now - start)), length: Math.round(end - start) };
}

/** The spans of one endpoint. */
export class History {
  /** By node, ordered by id. */
  readonly spans = new Map<string, Span[]>();

  /** Adds a span that a node stated at this time, or updates the copy of it. */
  put(node: string, { id, age, length, up, local }: StatedSpan, statedAt: number): Span {
    const spans = this.spans.get(node) ?? [];
    this.spans.set(node, spans);
    const at = spans.findLastIndex((each) => each.id < id) + 1;
    const known = spans[at]?.id === id ? spans[at] : undefined;
    // A node that has crashed remembers less of its last span than it had reported.
    if (known !== undefined && known.end - known.start > length + 1) return known;
    const span = { id, up, local, start: statedAt - age, end: statedAt - age + length };
    spans.splice(at, known === undefined ? 0 : 1, span);
    if (spans.length > MOST_SPANS) spans.shift();
    return span;
  }

  /** Drops the spans that have left the window. */
  expire(now: number): void {
    for (const [node, spans] of this.spans) {
      while (spans.length > 0 && spans[0]!.end < now - WINDOW) spans.shift();
      if (spans.length === 0) this.spans.delete(node);
    }
  }

  /** One success proves that the endpoint was up. Local requests count only in the absence of others. */
  summary(now: number): Summary {
    const edges = [...this.spans.values()].flat().flatMap(({ start, end, up, local }) => {
      const rank = (local ? 2 : 0) + (up ? 0 : 1);
      return [{ at: start, rank, step: 1 }, { at: end, rank, step: -1 }];
    }).sort((a, b) => a.at - b.at);
    const open = [0, 0, 0, 0];
    const outages: Summary["outages"][number][] = [];
    let [measuredMs, from] = [0, now - WINDOW];
    for (const { at, rank, step } of edges) {
      const [best, last] = [open.findIndex((count) => count > 0), outages.at(-1)];
      if (best >= 0 && at > from) {
        // Without a success in between, an outage continues through a change of observers.
        const continues = best % 2 === 1 && last?.isLast && from - last.end < LONGEST_GAP;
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
