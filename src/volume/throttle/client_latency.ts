/** Measures how much a resync or verification delays one kind of client request. */

/** The number of requests in a window from which their mean latency is used. */
const SAMPLES = 5;
/**
 * Fewer requests suffice if they took this many milliseconds together. They are then few because they
 * are slow, and not because the clients have little to do.
 */
const LONG_WAIT = 100;
/**
 * A lower baseline latency is rounded up to this many milliseconds, because it is within the noise.
 */
const LATENCY_NOISE = 0.1;
/**
 * A window counts as at most this multiple of the baseline. The loss of the peer delays requests for
 * seconds, and the resync that follows must not take that latency for normal.
 */
const MAX_OUTLIER = 3;

/** The latency of requests in the current window, and while nothing is copied, in milliseconds. */
export class ClientLatency {
  #requests = 0;
  #total = 0;
  #baseline = 0;

  /** The mean latency while nothing is copied, or 0 if it is not known yet. */
  get baseline(): number {
    return this.#baseline;
  }

  /** Whether a request has completed in this window. */
  get isActive(): boolean {
    return this.#requests > 0;
  }

  /** The sum of the latencies in this window. */
  get total(): number {
    return this.#total;
  }

  /** Whether the mean of this window is significant. */
  get isMeasured(): boolean {
    return this.#requests >= SAMPLES || this.#total >= LONG_WAIT;
  }

  /** The mean of a measured window, as a multiple of the baseline. */
  get slowdown(): number {
    return this.#total / this.#requests / Math.max(LATENCY_NOISE, this.#baseline);
  }

  record(latency: number): void {
    this.#requests++;
    this.#total += latency;
  }

  /** Adds this window to the baseline, which is a moving average because workloads change. */
  learnBaseline(): void {
    if (!this.isActive) return;
    const mean = this.#total / this.#requests;
    const highest = MAX_OUTLIER * Math.max(LATENCY_NOISE, this.#baseline);
    this.#baseline = this.#baseline === 0 ? mean : 0.5 * (this.#baseline + Math.min(mean, highest));
  }

  beginWindow(): void {
    this.#requests = 0;
    this.#total = 0;
  }
}
