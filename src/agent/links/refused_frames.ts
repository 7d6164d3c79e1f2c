/**
 * Counts the datagrams on the heartbeat links that do not belong to this cluster. A port scanner or
 * a machine with a different key may send them for months, so the interval between two entries in
 * the event log grows.
 */
import type { FrameError } from "../../wire/frame.ts";

/** The initial and the maximum interval between two log entries, in milliseconds. */
const PAUSES = { first: 10_000, most: 12 * 3_600_000 } as const;
/**
 * The interval is reset after this many quiet milliseconds. This exceeds the period of recurring
 * traffic, such as monitoring probes.
 */
const QUIET_PERIOD_MS = 3_600_000;
/** A sender with a different key is reported for this many milliseconds after its last datagram. */
const RECENT = 30_000;

/** Counts refused datagrams, and decides when to log them. Times are monotonic milliseconds. */
export class RefusedFrames {
  readonly #counts = new Map<FrameError, number>();
  #pause: number = PAUSES.first;
  #loggedAt = -Infinity;
  #refusedAt = -Infinity;
  #otherKeyAt = -Infinity;
  /** When the last heartbeat with a different key named each configured node as its sender. */
  readonly #suspects = new Map<string, number>();

  /** The number of refused datagrams since the agent started, by cause. */
  get counts(): Readonly<Record<string, number>> {
    return Object.fromEntries(this.#counts);
  }

  /** Counts a datagram, and returns whether to log it. `sender` is the peer that it names. */
  add(error: FrameError, now: number, sender?: string): boolean {
    this.#counts.set(error, (this.#counts.get(error) ?? 0) + 1);
    if (sender !== undefined) this.#suspects.set(sender, now);
    else if (error === "key" || error === "hmac") this.#otherKeyAt = now;
    // After a quiet period, return to the shortest interval between log entries.
    if (now - this.#refusedAt >= QUIET_PERIOD_MS && now - this.#loggedAt >= this.#pause) {
      this.#pause = PAUSES.first;
    }
    this.#refusedAt = now;
    if (now - this.#loggedAt < this.#pause) return false;
    if (this.#loggedAt > -Infinity) this.#pause = Math.min(PAUSES.most, 4 * this.#pause);
    this.#loggedAt = now;
    return true;
  }

  /** Returns the peers that recently used a different key and have not been heard since. */
  suspects(now: number, lastHeard: (node: string) => number): string[] {
    return [...this.#suspects].filter(([node, at]) => now - at < RECENT && lastHeard(node) < at)
      .map(([node]) => node);
  }

  /** Whether a machine that names no peer has recently used a different key for this cluster. */
  hasOtherKey(now: number): boolean {
    return now - this.#otherKeyAt < RECENT;
  }
}
