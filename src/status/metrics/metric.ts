/** The definition of a metric, and the functions with which the tables of metrics are written. */
import type { StatusDocument } from "../types.ts";

/** One series. It is omitted if its value is unknown. */
export interface Sample {
  /** In the order of the metric's labels. The buckets of a histogram have `le` at the end. */
  readonly labels: readonly string[];
  readonly value: number | boolean | undefined;
  /** The suffix of the metric's name, if the series belongs to a histogram. */
  readonly suffix?: "_bucket" | "_sum" | "_count";
}

/** A metric, with the function that derives its series from the status document. */
export interface Metric {
  readonly type: "gauge" | "counter" | "histogram";
  readonly help: string;
  readonly labels: readonly string[];
  readonly samples: (document: StatusDocument) => readonly Sample[];
}

/** Metrics by their names, without the prefix `bascule_`. */
export type Metrics = Readonly<Record<string, Metric>>;

/** The things that a metric describes, such as links, and the labels that identify each one. */
export interface Scope<T> {
  readonly labels: readonly string[];
  readonly items: (
    document: StatusDocument,
  ) => readonly (readonly [labels: readonly string[], item: T])[];
}

/** The scope of a metric that has a single series. */
export const AGENT: Scope<StatusDocument> = { labels: [], items: (document) => [[[], document]] };

/** A gauge with one series for each item of the scope. */
export function gauge<T>(
  scope: Scope<T>,
  help: string,
  value: (item: T) => Sample["value"],
): Metric {
  const samples = (document: StatusDocument) =>
    scope.items(document).map(([labels, item]) => ({ labels, value: value(item) }));
  return { type: "gauge", help, labels: scope.labels, samples };
}

/** A counter with one series for each item of the scope. */
export function counter<T>(
  scope: Scope<T>,
  help: string,
  value: (item: T) => number | undefined,
): Metric {
  return { ...gauge(scope, help, value), type: "counter" };
}

/**
 * A gauge with a series for every possible state, of which the current one is 1. Because the other
 * series exist too, a query needs no `absent()`.
 *
 * @param states a record, so that the compiler reports a missing state
 */
export function stateSet<T, State extends string>(
  scope: Scope<T>,
  help: string,
  [label, states]: readonly [label: string, states: Readonly<Record<State, 0>>],
  current: (item: T) => NoInfer<State> | undefined,
): Metric {
  const samples = (document: StatusDocument) =>
    scope.items(document).flatMap(([labels, item]) => {
      const now = current(item);
      if (now === undefined) return [];
      return Object.keys(states).map((state) => ({
        labels: [...labels, state],
        value: state === now,
      }));
    });
  return { type: "gauge", help, labels: [...scope.labels, label], samples };
}

/** Converts a time that may be unknown from milliseconds to seconds. */
export function seconds(milliseconds: number | null | undefined): number | undefined {
  return typeof milliseconds === "number" ? Math.round(milliseconds * 1000) / 1e6 : undefined;
}
