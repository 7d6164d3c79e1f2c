/**
 * Predicts after which write the clients will send their next FLUSH. No guarantee depends on it.
 *
 * A *burst* is a series of writes that overlap in time, and a *commit* is the bursts between two
 * FLUSH requests. A database log has one burst per commit, a journal has two, and SQLite repeats
 * the sequence two, one, one. The length of a commit is therefore predicted from the previous two.
 * Its last burst counts as complete after a *lull*, which is longer than the usual gap within a
 * burst.
 *
 * A wrong guess costs the clients at most the time of one flush, and is paid from a budget. The
 * budget receives the time that right guesses have saved, and a small share of each commit. That
 * share bounds the loss for any client on any disk.
 */

/** Commits of this many bursts or more are not predicted, because one round trip hardly matters. */
const MANY_BURSTS = 15;
/** A prediction gains a point when it is right and loses one otherwise. It is used from `enough`. */
const CONFIDENCE = { enough: 2, most: 3 } as const;
/** The budget is counted in flushes. */
const BUDGET = { perCommit: 1 / 32, most: 4 } as const;
/** The lull is a multiple of the second longest gap in the last bursts of recent commits. */
const LULL = { commits: 24, factor: 1.25 } as const;
/** The gap between writes that arrive in the same turn of the event loop, in milliseconds. */
const SHORTEST_GAP_MS = 0.001;
/** A write that is slow for its size or its place raises the estimate of a round trip by this factor. */
const ROUND_TRIP_GROWTH = 1.1;

/** The habits of the clients of one volume. Times are milliseconds. */
export class FlushForecast {
  /** The number of bursts in the current commit. */
  #bursts = 0;
  /** The lengths of the two previous commits, in four bits each. It is the index of the next tables. */
  #history = 0;
  readonly #expected = new Uint8Array(256);
  readonly #confidence = new Uint8Array(256);
  #hasGuessed = false;
  #budget = 0;
  #wroteAt = 0;
  /** The longest gap between two writes of the current burst. */
  #gap = 0;
  readonly #gaps = new Float64Array(LULL.commits);
  #commits = 0;
  #lull = 0;
  #roundTrip = Infinity;

  /**
   * Counts a write that needs a flush. Returns the time at which to flush unless another write
   * arrives, or Infinity.
   */
  wrote(now: number, continuesBurst: boolean): number {
    if (continuesBurst && this.#bursts > 0) {
      this.#gap = Math.max(this.#gap, now - this.#wroteAt, SHORTEST_GAP_MS);
    } else {
      this.#bursts = Math.min(this.#bursts + 1, MANY_BURSTS);
      this.#gap = 0;
    }
    this.#wroteAt = now;
    const [bursts, at] = [this.#bursts, this.#history];
    const isLast = bursts === this.#expected[at] && bursts < MANY_BURSTS &&
      this.#confidence[at]! >= CONFIDENCE.enough;
    return isLast && !this.#hasGuessed && this.#budget >= 1 ? now + this.#lull : Infinity;
  }

  /** Learns the length of a round trip from a write that needs a flush. */
  acknowledged(latency: number): void {
    // Some disks complete a write only after the flush that follows it.
    if (this.#hasGuessed) return;
    const most = Math.max(this.#roundTrip, SHORTEST_GAP_MS) * ROUND_TRIP_GROWTH;
    this.#roundTrip = Math.min(latency, most);
  }

  /** Pays for a flush that no client has requested yet. */
  guessed(): void {
    this.#hasGuessed = true;
    this.#budget--;
  }

  /** Refunds a guess whose flush began `lead` before the FLUSH, and took `duration`. */
  wasRight(lead: number, duration: number): void {
    const saved = Math.min(lead, duration, this.#roundTrip);
    this.#earn(1 + (saved > 0 ? saved / duration : 0));
  }

  /** Ends the current commit at a FLUSH. */
  flushed(): void {
    const [bursts, at] = [this.#bursts, this.#history];
    if (bursts === 0) return;
    const points = this.#confidence[at]! + (bursts === this.#expected[at] ? 1 : -1);
    if (points <= 0) this.#expected[at] = bursts;
    this.#confidence[at] = Math.max(1, Math.min(CONFIDENCE.most, points));
    this.#history = (at << 4 | bursts) & 0xff;
    this.#bursts = 0;
    this.#hasGuessed = false;
    this.#earn(BUDGET.perCommit);
    this.#learnLull();
  }

  #earn(flushes: number): void {
    this.#budget = Math.min(BUDGET.most, this.#budget + flushes);
  }

  #learnLull(): void {
    this.#gaps[this.#commits++ % LULL.commits] = this.#gap;
    let longest = 0;
    let second = 0;
    for (const gap of this.#gaps) {
      second = Math.max(second, Math.min(longest, gap));
      longest = Math.max(longest, gap);
    }
    this.#lull = LULL.factor * second;
  }
}
