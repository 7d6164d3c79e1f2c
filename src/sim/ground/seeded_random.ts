/** Seeded randomness. Every random value in a simulation derives from one seed. */
import { createRandom, nextRandom } from "../../protocol/random.ts";

/** A deterministic stream of pseudo-random numbers. */
export class SeededRandom {
  readonly #random;

  constructor(seed: number) {
    this.#random = createRandom(seed);
  }

  /** Returns a number in [0, 1). */
  next(): number {
    return nextRandom(this.#random);
  }

  /** A whole number in [0, n). */
  below(n: number): number {
    return Math.floor(this.next() * n);
  }

  /** True with probability `p`. */
  is(p: number): boolean {
    return this.next() < p;
  }

  /** Returns a number in [low, high). */
  between(low: number, high: number): number {
    return low + this.next() * (high - low);
  }

  /** Returns an exponentially distributed number with this mean, capped at ten times the mean. */
  around(mean: number): number {
    return Math.min(10 * mean, -mean * Math.log(1 - this.next()));
  }

  /** Returns a random item of a non-empty list. */
  pick<T>(list: readonly T[]): T {
    return list[this.below(list.length)]!;
  }

  /**
   * Derives a stream from a seed and a name. Adding or removing other streams does not affect it.
   */
  static named(seed: number, name: string): SeededRandom {
    let hash = seed >>> 0;
    for (let i = 0; i < name.length; i++) {
      hash = Math.imul(hash ^ name.charCodeAt(i), 0x0100_0193) >>> 0;
    }
    return new SeededRandom(hash).fork();
  }

  /** Creates an independent stream, so that one component's draws do not shift those of another. */
  fork(): SeededRandom {
    return new SeededRandom(this.below(2 ** 32));
  }
}
