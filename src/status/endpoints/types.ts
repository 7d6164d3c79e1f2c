/** The endpoint of a group in the status document. Keys may be added but not renamed or removed. */

/** A period in which no node's requests were served. */
export interface EndpointOutage {
  /** The start of the outage, in ISO 8601 format. */
  readonly at: string;
  readonly downMs: number;
  readonly ongoing?: true;
}

/** The present state and the last 30 days of an endpoint. */
export interface EndpointStatus {
  readonly url: string;
  readonly address: string;
  readonly port: number;
  /** The group's further endpoints, if any. The state is `up` only if all of them are served. */
  readonly more?: readonly Pick<EndpointStatus, "url" | "address" | "port">[];
  readonly state: "up" | "down" | "unknown";
  /** The nodes on whose requests the state rests. */
  readonly observers: readonly string[];
  /** The nodes whose failures are disregarded, because the fault may be their own. */
  readonly blind: readonly string[];
  /** Why the requests fail, if the state is `down`. */
  readonly failure?: string;
  /** The time for which any node has a result. */
  readonly measuredMs: number;
  readonly downMs: number;
  /** The share of the measured time in which the endpoint was up, or null if there is none. */
  readonly availability: number | null;
  readonly outageCount: number;
  /** The most recent outages, with the newest first. */
  readonly outages: readonly EndpointOutage[];
}
