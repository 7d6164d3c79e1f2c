/**
 * Measures the work that the disks have accepted but not flushed, and learns how much of it they can
 * flush in a short time.
 *
 * A replica acknowledges a write when it is in its page cache. Without a bound, a burst of a client or
 * a fast link would therefore leave so much work that the next flush takes minutes. The work is
 * flushed in *portions* instead: while one portion is being flushed, only the next one may be sent.
 *
 * Work has two measures, because a hard disk needs as long for one scattered block as for a megabyte
 * of consecutive ones.
 */

/** An amount of unflushed work. */
interface Work {
  /** The number of separate ranges, each of which costs the disk a request. */
  ranges: number;
  bytes: number;
}

/** The size of a page of the cache. Writes to the same page or to adjacent ones form one range. */
const PAGE_BYTES = 4096;
const MIB = 1024 * 1024;
/**
 * The bounds of a portion. A hard disk flushes the first one in about a second. It also flushes two of
 * the largest within `MAX_LAG`, so a speed that was learned wrongly does not end the session.
 */
const SMALLEST: Readonly<Work> = { ranges: 32, bytes: 8 * MIB };
const FIRST: Readonly<Work> = { ranges: 128, bytes: 16 * MIB };
const LARGEST: Readonly<Work> = { ranges: 2048, bytes: 256 * MIB };
/** A portion should take this fraction of the replication timeout, up to a limit in milliseconds. */
const FLUSH_TIME = { shareOfTimeout: 0.25, longest: 2500 } as const;
/** One flush proves the speed of the disks only for this multiple of its work. */
const MAX_GROWTH = 8;
/** The kernel may already have written older work, whose flush then proves no speed. */
const MAX_AGE_MS = 10_000;
/** The part of each portion that clients must leave to a resync, so that it always gains on them. */
const RESYNC_SHARE = 1 / 3;
/** The number of written blocks that are remembered, to recognize rewrites and continuations. */
const RECENT_BLOCKS = 1024;

/** The unflushed work of one session. Times are milliseconds. */
export class Backlog {
  readonly #portion: Work = { ...FIRST };
  /** The work that was sent since the last flush began. */
  readonly #clients: Work = { ranges: 0, bytes: 0 };
  readonly #resync: Work = { ranges: 0, bytes: 0 };
  /** The part of `#clients` that zeroes or discards. */
  readonly #cleared: Work = { ranges: 0, bytes: 0 };
  /** When the oldest of that work was sent. */
  #oldestAt = Infinity;
  /** The sequence numbers of the flushes in progress. */
  readonly #flushes: number[] = [];
  /** The flush that is being timed, if `seq` is not -1. One that follows another cannot be timed. */
  readonly #timed = { seq: -1, beganAt: 0, ranges: 0, bytes: 0 };
  /** The part of the timed work that the flush certainly has to write. */
  readonly #proven: Work = { ranges: 0, bytes: 0 };
  /** The time of a flush that has almost no work. Smaller portions would not save any of it. */
  #latency: number | undefined;
  /** A direct-mapped table of blocks. An entry counts only while it has the current `#round`. */
  readonly #recent = new Float64Array(RECENT_BLOCKS);
  readonly #recentRound = new Uint32Array(RECENT_BLOCKS);
  #round = 1;

  get isFlushing(): boolean {
    return this.#flushes.length > 0;
  }

  /** The number of separate ranges in a portion. */
  get ranges(): number {
    return this.#portion.ranges;
  }

  /** Whether the resync has used its part of the next portion. */
  get isFullForResync(): boolean {
    return this.#load(this.#resync) >= Math.max(RESYNC_SHARE, 1 - this.#load(this.#clients));
  }

  /** Whether the clients have used their part of the next portion. */
  isFullForClients(isResyncing: boolean): boolean {
    return this.#load(this.#clients) >= (isResyncing ? 1 - RESYNC_SHARE : 1);
  }

  /** Counts a client's write that only a later flush makes durable. */
  addWrite(now: number, offset: number, length: number): void {
    const first = Math.floor(offset / PAGE_BYTES);
    const last = Math.floor((offset + Math.max(1, length) - 1) / PAGE_BYTES);
    const isRewrite = this.#isRecent(first);
    if (!isRewrite && !this.#isRecent(first - 1)) this.#clients.ranges++;
    if (!isRewrite || !this.#isRecent(last)) this.#clients.bytes += length;
    this.#remember(first);
    this.#remember(last);
    this.#oldestAt = Math.min(this.#oldestAt, now);
  }

  /**
   * Counts a range that is zeroed or discarded. A disk may have to write all of it or nothing, so it
   * fills the portion like a write, but its flush proves no speed.
   */
  addCleared(length: number): void {
    this.#clients.ranges++;
    this.#clients.bytes += length;
    this.#cleared.ranges++;
    this.#cleared.bytes += length;
  }

  /** Counts a batch of the resync. */
  addCopy(now: number, ranges: number, bytes: number): void {
    this.#resync.ranges += ranges;
    this.#resync.bytes += bytes;
    this.#oldestAt = Math.min(this.#oldestAt, now);
  }

  /** Starts the next portion, because a flush has been sent. */
  beginFlush(now: number, seq: number): void {
    const timed = this.#timed;
    if (!this.isFlushing) {
      timed.seq = seq;
      timed.beganAt = now;
      timed.ranges = this.#clients.ranges + this.#resync.ranges;
      timed.bytes = this.#clients.bytes + this.#resync.bytes;
      const isRecent = now - this.#oldestAt <= MAX_AGE_MS;
      this.#proven.ranges = isRecent ? timed.ranges - this.#cleared.ranges : 0;
      this.#proven.bytes = isRecent ? timed.bytes - this.#cleared.bytes : 0;
    }
    this.#flushes.push(seq);
    this.#beginPortion();
  }

  /** Forgets the flushes that have finished, and learns from their duration. Returns true if any has. */
  endFlushes(now: number, timeout: number, hasFinished: (seq: number) => boolean): boolean {
    const flushes = this.#flushes;
    const before = flushes.length;
    for (let i = before - 1; i >= 0; i--) {
      if (!hasFinished(flushes[i]!)) continue;
      if (flushes[i] === this.#timed.seq) this.#learn(now - this.#timed.beganAt, timeout);
      flushes[i] = flushes.at(-1)!;
      flushes.pop();
    }
    return flushes.length < before;
  }

  /** Forgets the work of a session that has ended, but not the speed of the disks. */
  reset(): void {
    this.#flushes.length = 0;
    this.#timed.seq = -1;
    this.#beginPortion();
  }

  #learn(duration: number, timeout: number): void {
    const [portion, work] = [this.#portion, this.#timed];
    work.seq = -1;
    const allowance = Math.min(FLUSH_TIME.shareOfTimeout * timeout, FLUSH_TIME.longest);
    // Until a small flush has shown the latency, it is assumed to be at most the allowance.
    const isMinimal = isSmallest(work) || isSmallest(portion);
    this.#latency = isMinimal ? duration : Math.min(this.#latency ?? allowance, duration);
    const factor = Math.min(MAX_GROWTH, (this.#latency + allowance) / Math.max(1, duration));
    if (factor < 1) {
      // Either measure may have caused the delay, so both are reduced.
      const scale = factor * Math.min(1, this.#load(work));
      this.#resize(scale * portion.ranges, scale * portion.bytes);
    } else {
      const { ranges, bytes } = this.#proven;
      this.#resize(
        Math.max(portion.ranges, factor * ranges),
        Math.max(portion.bytes, factor * bytes),
      );
    }
  }

  #resize(ranges: number, bytes: number): void {
    this.#portion.ranges = Math.max(SMALLEST.ranges, Math.min(LARGEST.ranges, ranges));
    this.#portion.bytes = Math.max(SMALLEST.bytes, Math.min(LARGEST.bytes, bytes));
  }

  /** The size of some work in portions. */
  #load({ ranges, bytes }: Work): number {
    return Math.max(ranges / this.#portion.ranges, bytes / this.#portion.bytes);
  }

  #beginPortion(): void {
    this.#clients.ranges = this.#clients.bytes = 0;
    this.#resync.ranges = this.#resync.bytes = 0;
    this.#cleared.ranges = this.#cleared.bytes = 0;
    this.#oldestAt = Infinity;
    this.#round = (this.#round + 1) >>> 0;
  }

  #isRecent(block: number): boolean {
    const index = block & (RECENT_BLOCKS - 1);
    return this.#recentRound[index] === this.#round && this.#recent[index] === block;
  }

  #remember(block: number): void {
    const index = block & (RECENT_BLOCKS - 1);
    this.#recent[index] = block;
    this.#recentRound[index] = this.#round;
  }
}

function isSmallest({ ranges, bytes }: Work): boolean {
  return ranges <= SMALLEST.ranges && bytes <= SMALLEST.bytes;
}
