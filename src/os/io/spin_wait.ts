/**
 * Polls for work for a few microseconds before a thread sleeps. In a virtual machine, sleeping and
 * waking cost more than a whole request, so it pays to stay awake for a client that responds
 * immediately.
 *
 * The polling time adapts, like the kernel's halt polling. The thread does not poll while the waits
 * are long, so an idle volume uses no processor time. It polls less and less often while polling
 * finds nothing. Between two polls, it yields the processor to other threads. It never polls on
 * a single processor, which the client needs to produce the next request.
 *
 * @module
 */
import { monotonicMs } from "../clock.ts";
import { libc } from "../libc.ts";

/**
 * The maximum duration of a spin, which is the same as in KVM. A wait below this counts as short.
 */
const MAX_SPIN_MS = 0.2;
/** The number of polls between two readings of the clock. */
const BURST = 64;
/** The maximum number of short waits that the thread sleeps through after an unsuccessful spin. */
const MAX_BACKOFF = 1024;
/** An unsuccessful spin multiplies the backoff by this factor, and a successful one halves it. */
const BACKOFF_FACTOR = 8;

/** Decides whether a thread spins before it sleeps. */
export class SpinWait {
  /** The number of short waits to sleep through before spinning again. */
  #sleeps = 1;
  #backoff = 1;
  #sleptAt = 0;
  readonly #now: () => number;
  readonly #isAllowed: boolean;

  /** `now` is a monotonic clock in milliseconds. */
  constructor(now: () => number = monotonicMs, processors = navigator.hardwareConcurrency) {
    this.#isAllowed = processors > 1;
    this.#now = now;
  }

  /**
   * Whether the thread should spin now. `eager` means that a client appears to wait for each reply.
   * If the result is false, the caller sleeps and then calls {@linkcode slept}.
   */
  due(eager: boolean): boolean {
    if (!this.#isAllowed) return false;
    if (this.#sleeps === 0 && eager) return true;
    this.#sleptAt = this.#now();
    return false;
  }

  /**
   * Polls `ready` for a limited time. If the result is false, the caller sleeps and then calls
   * {@linkcode slept}.
   */
  spin(ready: () => boolean): boolean {
    const began = this.#now();
    let now = began;
    do {
      for (let i = 0; i < BURST; i++) if (ready()) return this.#found();
      libc.sched_yield();
      now = this.#now();
    } while (now - began < MAX_SPIN_MS);
    // Another thread may have produced work during the last yield.
    if (ready()) return this.#found();
    this.#sleeps = this.#backoff;
    this.#backoff = Math.min(MAX_BACKOFF, this.#backoff * BACKOFF_FACTOR);
    this.#sleptAt = now;
    return false;
  }

  #found(): true {
    this.#backoff = Math.max(1, this.#backoff / 2);
    return true;
  }

  /** Records the end of a sleep, whose duration influences when the thread spins again. */
  slept(): void {
    if (!this.#isAllowed) return;
    if (this.#now() - this.#sleptAt < MAX_SPIN_MS) {
      if (this.#sleeps > 0) this.#sleeps--;
    } else if (this.#sleeps === 0) this.#sleeps = 1;
  }
}
