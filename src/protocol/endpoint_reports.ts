/** The results of endpoint requests. The core only carries them: see `status/endpoints`. */

/** A period in which all requests of one node had the same result. */
export interface StatedSpan {
  /** Identifies the span among those of its node and group. */
  readonly id: number;
  /** The milliseconds since its start. Unlike a time of day, this does not depend on any clock. */
  readonly age: number;
  readonly length: number;
  readonly up: boolean;
  /** The active node made the requests itself, because no other node could. */
  readonly local: boolean;
}

/**
 * The current age of one span, which may be another node's. After a reboot, a node uses it to
 * compute the ages in its stored history.
 */
export interface Anchor extends Pick<StatedSpan, "id" | "age"> {
  readonly node: string;
}

/** `blind`: the node's requests fail, but the fault may be its own. */
export const ENDPOINT_RESULTS = ["up", "down", "blind"] as const;

/** The answer to a request that began while another node was running the group. */
export interface EndpointAnswer {
  /** The epoch in which that node was running the group. */
  readonly epoch: number;
  /** The kind of answer, such as `HTTP status 200`. Nodes compare these texts, so they must not change. */
  readonly text: string;
  /** Whether the endpoint counts as up with this answer. */
  readonly served: boolean;
  /** Set if the server has turned the client away, as with HTTP status 403. */
  readonly refused?: boolean;
}

/** What one node reports about one endpoint. */
export interface EndpointReport {
  /** Absent while the node makes no requests, or has no result yet. */
  readonly result?: typeof ENDPOINT_RESULTS[number];
  /** Why the last request failed. */
  readonly failure?: string;
  /** As in {@link StatedSpan}. */
  readonly local?: boolean;
  /** The newest spans, and a rotating selection of the older ones. */
  readonly spans: readonly StatedSpan[];
  readonly anchor?: Anchor;
  /** Absent if the last request got no answer, or only one that means "try again later". */
  readonly answer?: EndpointAnswer;
}

/** A node's reports, by group name. */
export type EndpointReports = Readonly<Record<string, EndpointReport>>;
