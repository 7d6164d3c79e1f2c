/** A clock for ordering events that is not affected when the system clock is set. */
import { boottimeMs } from "../../os/clock.ts";

/** A smaller difference between two readings is caused by rounding or scheduling, in milliseconds. */
const TOLERANCE = 50;

/** Starts at the wall-clock time, and then advances with the time since boot. */
export class SteadyClock {
  readonly #wall: () => number;
  readonly #elapsed: () => number;
  readonly #origin: number;
  #step = 0;

  constructor(wall = Date.now, elapsed = boottimeMs) {
    this.#wall = wall;
    this.#elapsed = elapsed;
    this.#origin = wall() - elapsed();
  }

  /** Milliseconds since 1970, according to the wall clock as it was at the start. */
  now(): number {
    return Math.round(this.#origin + this.#elapsed());
  }

  /** How far the wall clock has been set forward since the start, in milliseconds. */
  step(): number {
    const step = this.#wall() - this.now();
    if (Math.abs(step - this.#step) > TOLERANCE) this.#step = step;
    return this.#step;
  }
}
