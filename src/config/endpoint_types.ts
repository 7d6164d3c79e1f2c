/** The type of a group's `endpoint`. */

/** The request that shows whether clients are served. */
export interface EndpointConfig {
  /** A `tcp:`, `http:` or `https:` URL. A host name in it is sent, but never resolved. */
  readonly url: string;
  /** The IP address to connect to. */
  readonly address: string;
  readonly port: number;
}
