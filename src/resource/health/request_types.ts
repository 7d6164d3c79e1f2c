/** What the requests of all protocols have in common. */

/** The settings of one request, and callbacks that tell more than its result. */
export interface RequestOptions {
  /** The milliseconds for the connection, and for the response. */
  readonly timeout?: number;
  /** Whether HTTP needs a status below 300, instead of one below 500. */
  readonly isStrict?: boolean;
  /** Called if the failure is an answer of the service. */
  declined?(): void;
  /**
   * Called if the failure shows a working service, which a restart would not help. It has answered that
   * it is busy, has answered in another protocol, or has accepted and closed the connection.
   */
  alive?(): void;
  /** Awaited if the time limit expires, while the connection from this port is still open. Not for UDP. */
  silent?(localPort: number | undefined): Promise<void>;
  /**
   * Receives the kind of answer, which is the same on all nodes that serve alike. It is not called for
   * an answer that means "try again later", or if the protocol has only one kind.
   */
  answered?(kind: string, isRefusal: boolean): void;
  /** Receives the response piece by piece, including the headers of HTTP. */
  received?(text: string): void;
}

export const CANCELLED = "the request was cancelled";
