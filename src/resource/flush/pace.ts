/**
 * Decides when a file system is flushed next. This is pure, and all times are milliseconds.
 *
 * New data must be written in any case, so flushing them early costs little. The costs are the time
 * for which a flush occupies the disk, and the data that are written again because a program keeps
 * changing them. Each flush is therefore charged the larger of the two, and the flusher rests until
 * the charge is paid. Unused time accumulates as a credit, so an occasional large file causes no rest.
 */

/** A flush is charged this multiple of its duration. */
const TIME_FACTOR = 4;
/** Rewritten data are charged one second for every 5 MiB. */
const REWRITTEN_BYTES_PER_MS = 5 * 2 ** 20 / 1000;
const CREDIT = 5000;
const REST = { least: 50, most: 5000 } as const;
/** Files that stay open or mapped cause no event, and are flushed at this interval. */
const PERIOD = 1000;
/**
 * After this many flushes without a lull, further ones begin at this interval. SQLite, for example,
 * creates a journal for each commit, and each flush delays those commits.
 */
const STREAM = { flushes: 4, interval: 125 } as const;

/** The measurements of one flush. */
export interface Flush {
  readonly began: number;
  readonly ended: number;
  /** The bytes that were written to the device meanwhile. */
  readonly written: number;
  /** The bytes by which the used space has grown since the previous flush. */
  readonly growth: number;
}

/** The next flush begins at the first event after `earliest`, or at `latest` if there is none. */
export interface NextFlush {
  readonly earliest: number;
  readonly latest: number;
}

/** The pace of one file system. */
export class Pace {
  #paidAt = -Infinity;
  /** New data take up their space when they are cached, which may be one flush before they are written. */
  #unwrittenGrowth = 0;
  #lastBegan = -Infinity;
  #flushesInStream = 0;

  after({ began, ended, written, growth }: Flush): NextFlush {
    const fresh = Math.max(0, this.#unwrittenGrowth + growth);
    this.#unwrittenGrowth = Math.max(0, Math.min(growth, fresh - written));
    const charge = Math.max(
      TIME_FACTOR * (ended - began),
      (written - fresh) / REWRITTEN_BYTES_PER_MS,
    );
    // A full credit pays for any one flush, such as one that has waited for a failed replica.
    const hasFullCredit = this.#paidAt <= began - CREDIT;
    const paidAt = Math.max(this.#paidAt, began - CREDIT) + charge;
    this.#paidAt = Math.min(paidAt, hasFullCredit ? ended : ended + REST.most);

    const followsLull = began - this.#lastBegan > 2 * STREAM.interval;
    this.#flushesInStream = followsLull ? 1 : this.#flushesInStream + 1;
    this.#lastBegan = began;
    const interval = this.#flushesInStream < STREAM.flushes ? 0 : STREAM.interval;

    const earliest = Math.max(this.#paidAt, ended + REST.least, began + interval);
    return { earliest, latest: Math.max(earliest, began + PERIOD) };
  }
}
