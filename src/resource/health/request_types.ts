/** What the requests of all protocols have in common. */

/** The settings of one request, and callbacks that tell more than its result. */
export interface RequestOptions {
  /** The milliseconds for the connection, and for the response. */
  readonly timeout?: number;
  /** Whether HTTP needs a status below 300, instead of one below 500. */
  readonly isStrict?: boolean;
  /** Called if the failure is an answer of the service. */
  declined?(): void;
  /** Also called if that answer shows a working service, which a restart would not help. */
  busy?(): void;
  /** Receives the response piece by piece, including the headers of HTTP. */
  received?(text: string): void;
}

export const CANCELLED = "the request was cancelled";
