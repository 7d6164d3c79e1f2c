/** The timer that wakes the cluster core. */
import { boottimeMs } from "../os/clock.ts";

/** A timer for an absolute time. Setting the same time again costs nothing. */
export class Alarm {
  readonly #ring: () => void;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #at = NaN;
  #isClosed = false;

  constructor(ring: () => void) {
    this.#ring = ring;
  }

  /** Rings at this time of CLOCK_BOOTTIME, instead of any time that was set before. */
  set(at: number): void {
    if (at === this.#at || this.#isClosed) return;
    this.#at = at;
    clearTimeout(this.#timer);
    // Round the delay up, because no deadline would be due yet if the timer fired early.
    this.#timer = setTimeout(() => {
      this.#at = NaN;
      this.#ring();
    }, Math.max(0, Math.ceil(at - boottimeMs())));
  }

  /** Never rings again. */
  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#timer);
  }
}
