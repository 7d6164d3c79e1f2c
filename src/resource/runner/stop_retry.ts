/** The timer for another attempt to stop a resource that could not be stopped. */

/** The first and the longest pause, in milliseconds. */
const PAUSE = { first: 60_000, most: 3_600_000 } as const;

/** Each pause is twice as long as the previous one. */
export class StopRetry {
  #timer: ReturnType<typeof setTimeout> | undefined;
  #pause: number = PAUSE.first;

  /** Calls `retry` after the next pause, in place of any earlier call that is still pending. */
  schedule(retry: () => void): void {
    this.cancel();
    this.#timer = setTimeout(retry, this.#pause);
    this.#pause = Math.min(2 * this.#pause, PAUSE.most);
  }

  /** Drops the pending call. */
  cancel(): void {
    clearTimeout(this.#timer);
  }

  /** Makes the next pause the shortest one. */
  reset(): void {
    this.#pause = PAUSE.first;
  }
}
