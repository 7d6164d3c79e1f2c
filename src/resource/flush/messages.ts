/** The lines of JSON between the agent and its flusher. Both are the same executable. */

/** A file system to flush. The agent sends the list of all of them, once a second and at each change. */
export interface FlushOrder {
  /** Differs for each start of a mount. */
  readonly id: number;
  readonly path: string;
  /** MAJOR:MINOR of the block device. */
  readonly device: string;
  /** The name with which the device was mounted. */
  readonly source: string;
  /** See `permit.ts`. */
  readonly permit: string;
}

/** The state of one order. The flusher answers each list of orders with a list of these. */
export interface FlushReport {
  readonly id: number;
  /** The milliseconds since the last successful flush began. It is absent before the first one. */
  readonly age?: number | undefined;
  /** Why the latest flush has failed. */
  readonly error?: string | undefined;
  /** The flushes since the previous report at which the kernel has reported a write error. */
  readonly writeErrors: number;
  /** Whether the kernel reports no events for the file system. */
  readonly isTimerOnly: boolean;
}
