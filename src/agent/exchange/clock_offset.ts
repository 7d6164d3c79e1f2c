/** Estimates the offset of another agent's steady clock from round trips, as NTP does. */

/** The number of round trips that an estimate needs, and the number that are kept. */
const LEAST = 3;
const MAX_SAMPLES = 16;
/** Clocks drift apart, so an older measurement is discarded, in milliseconds. */
const LIFETIME = 30_000;
/** Times are whole milliseconds, so each of two clocks adds an error. */
const ROUNDING = 2;

interface Measurement {
  readonly at: number;
  readonly offset: number;
  /** The true offset differs from `offset` by no more than this. */
  readonly error: number;
}

/** The measurements of one peer. */
export class ClockOffset {
  #measurements: Measurement[] = [];

  /**
   * Adds a round trip. A message left at `sent`, and its answer arrived at `received`, both on the
   * local clock. The peer answered at `answered` on its own clock, `held` after the message arrived.
   */
  add(sent: number, held: number, answered: number, received: number): void {
    const oneWay = Math.max(0, received - sent - held) / 2;
    const added = { at: received, offset: answered + oneWay - received, error: oneWay + ROUNDING };
    // A measurement that contradicts the new one was made before one of the clocks was paused.
    const valid = this.#measurements.filter(({ at, offset, error }) =>
      received - at < LIFETIME && Math.abs(offset - added.offset) <= error + added.error
    );
    this.#measurements = [...valid, added].slice(-MAX_SAMPLES);
  }

  /**
   * How far the peer's clock is ahead, or null if there are too few measurements.
   *
   * @param expected the offset if both wall clocks are right. It is returned unless the measurements
   *   rule it out, so that network delays do not disturb the times of synchronized nodes.
   */
  estimate(expected: number): number | null {
    if (this.#measurements.length < LEAST) return null;
    const { offset, error } = this.#measurements.reduce((a, b) => a.error < b.error ? a : b);
    return Math.abs(offset - expected) <= error ? expected : Math.round(offset);
  }
}
