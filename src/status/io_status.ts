/** The counters of a volume's requests in the status document. */

/** The kinds of I/O requests that are counted separately. */
export type IoKind = "read" | "write" | "flush" | "trim" | "zero";

/** The counters and latencies of one kind of request. */
export interface IoStatus {
  readonly requests: number;
  /** The number of requests that failed. */
  readonly errors: number;
  /** The total size of the successful requests. */
  readonly bytes: number;
  readonly latency: {
    /** The time from receiving the complete request to replying. */
    readonly total: LatencyStatus;
    /**
     * The time spent before disk I/O began, waiting for frozen I/O, overlapping requests or the
     * activity log.
     */
    readonly queue: LatencyStatus;
    /** The duration of local disk operations, including those of a resync. */
    readonly disk: LatencyStatus;
    /** The time from sending a frame to the other replica until its acknowledgement. */
    readonly replica: LatencyStatus;
  };
}

/** A latency distribution in microseconds. */
export interface LatencyStatus {
  readonly count: number;
  /** The median, rounded up to a power of two, or null if there are no samples. */
  readonly p50: number | null;
  /** The 99th percentile, rounded up to a power of two, or null if there are no samples. */
  readonly p99: number | null;
  /** The sum of all samples. */
  readonly sum: number;
  /**
   * Bucket 0 counts the samples below one microsecond, and bucket b those from 2^(b-1) up to 2^b.
   * Trailing empty buckets are omitted.
   */
  readonly histogram: readonly number[];
}
