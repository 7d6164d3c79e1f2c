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

/** Longest look, milliseconds, as KVM's. A wait this short is worth being met awake. */
const LONGEST_MS = 0.2;
/** Looks at the memory between two looks at the clock. */
const BURST = 64;
/** After a look in vain so many short waits must pass, at most. */
const MOST_PATIENCE = 1024;
/** A look in vain costs as much patience as three that found work give back. */
const DISAPPOINTMENT = 8;

/** Decides how long a thread looks for work before it sleeps. */
export class SpinWait {
  /** Short waits still to be slept through before the next look. */
  #sleeps = 1;
  #patience = 1;
  #sleptAt = 0;
  readonly #now: () => number;
  readonly #isAllowed: boolean;

  /** `now`: milliseconds, of a clock that only goes forward. */
  constructor(now: () => number = monotonicMs, processors = navigator.hardwareConcurrency) {
    this.#isAllowed = processors > 1;
    this.#now = now;
  }

  /**
   * Is a look worth while now? `eager`: somebody seems to wait for each answer. Otherwise {@linkcode slept}
   * is to be called after the sleep.
   */
  due(eager: boolean): boolean {
    if (!this.#isAllowed) return false;
    if (this.#sleeps === 0 && eager) return true;
    this.#sleptAt = this.#now();
    return false;
  }

  /** Looks until `ready` says true, or in vain. Then {@linkcode slept} is to be called after the sleep. */
  spin(ready: () => boolean): boolean {
    const began = this.#now();
    let now = began;
    do {
      for (let i = 0; i < BURST; i++) if (ready()) return this.#found();
      libc.sched_yield();
      now = this.#now();
    } while (now - began < LONGEST_MS);
    // Whoever got the processor last may have brought the work.
    if (ready()) return this.#found();
    this.#sleeps = this.#patience;
    this.#patience = Math.min(MOST_PATIENCE, this.#patience * DISAPPOINTMENT);
    this.#sleptAt = now;
    return false;
  }

  #found(): true {
    this.#patience = Math.max(1, this.#patience / 2);
    return true;
  }

  /** The thread slept and has work again. */
  slept(): void {
    if (!this.#isAllowed) return;
    if (this.#now() - this.#sleptAt < LONGEST_MS) {
      if (this.#sleeps > 0) this.#sleeps--;
    } else if (this.#sleeps === 0) this.#sleeps = 1;
  }
}
