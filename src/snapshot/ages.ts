/**
 * Measures the ages of snapshots with the time since boot. The time in a snapshot's label comes from
 * the active node's wall clock, which may be wrong. It identifies the snapshot, but it determines the
 * age only once, and only if this node did not see the snapshot being taken.
 */

/** The number of snapshots whose age is remembered, which is more than two full stores hold. */
const REMEMBERED = 160;

/** One reading of the wall clock and of the time since boot, in milliseconds. */
export interface Moment {
  readonly wall: number;
  readonly uptime: number;
}

/** The time in a label, and the time since boot at which its snapshot was taken. */
export type Birth = readonly [at: number, uptime: number];

/** The ages of one volume's snapshots, and thus of the copies that were made from them. */
export class Ages {
  readonly #births: Map<number, number>;
  readonly #save: (births: Birth[]) => void;
  #observedAt = -Infinity;

  /** `births` is what `save` last received during this boot. */
  constructor(births: readonly Birth[] = [], save: (births: Birth[]) => void = () => {}) {
    this.#births = new Map(births);
    this.#save = save;
  }

  /**
   * Records the snapshots in the open local store. An unknown one is assumed to have been taken
   * since the previous call.
   */
  observe(snapshots: readonly { readonly at: number }[], now: Moment): void {
    for (const { at } of snapshots) this.of(at, now, now.uptime - this.#observedAt);
    this.#observedAt = now.uptime;
  }

  /**
   * Returns the age in milliseconds of the snapshot with the time `at`. If it is not known yet, its
   * age is capped at `atMost`.
   */
  of(at: number, now: Moment, atMost = Infinity): number {
    // A time in the distant future must not suspend the schedule.
    const birth = this.#births.get(at) ?? now.uptime - Math.min(Math.abs(now.wall - at), atMost);
    // The entry moves to the end, so the first one is the least recently used.
    const isKnown = this.#births.delete(at);
    this.#births.set(at, birth);
    if (this.#births.size > REMEMBERED) this.#births.delete(this.#births.keys().next().value!);
    if (!isKnown) this.#save([...this.#births]);
    return now.uptime - birth;
  }
}
