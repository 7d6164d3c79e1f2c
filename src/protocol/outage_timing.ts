/**
 * One node's measurement of the time in which a group did not serve. It is part of an event, and
 * holds only durations on that node's monotonic clock. See `status/phases`.
 */

/** A period in which the reporting node did or awaited one thing. */
export interface Span {
  /** A kind of phase. A newer agent may report additional kinds. */
  readonly kind: string;
  readonly ms: number;
  /** The resource that was started or stopped, or the groups that were awaited. */
  readonly subject?: string;
  /** The epoch in which `peer`, or otherwise the reporting node, owned the group. */
  readonly epoch?: number;
  /** The owner for which the reporting node waited. Only that owner knows what took the time. */
  readonly peer?: string;
  /** The resource failed to start, or `peer` lost the group without releasing it. */
  readonly failed?: boolean;
}

/** A node, and the epoch in which it served the group. */
export interface ServingNode {
  readonly node: string;
  readonly epoch: number;
}

/** The spans of one outage, without gaps. */
export interface OutageTiming {
  readonly from: ServingNode;
  /** Absent if the reporting agent stopped before the outage ended. */
  readonly to?: ServingNode;
  /** The reporting node has missed the beginning of the outage, or one of the owners. */
  readonly approximate?: boolean;
  readonly spans: readonly Span[];
}
