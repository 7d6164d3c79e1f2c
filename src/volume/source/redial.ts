/** Decides when a Primary tries to reconnect to its peer. */
import { PEER, type VolumeContext } from "../context.ts";
import type { OpTable } from "../requests/operations.ts";

/**
 * The delay between connection attempts doubles from the first of these values to the second, in
 * milliseconds.
 */
const MIN_DELAY_MS = 100;
const MAX_DELAY_MS = 1000;
/**
 * The longest delay for a diverged replica, in milliseconds. It is retried because an operator may have
 * discarded its data. The first attempts come sooner, because after a reunion its node may be about to
 * allow that.
 */
const DIVERGED_DELAY_MS = 10_000;
/**
 * Reconnecting is delayed after this many timeouts without any acknowledgement, counted across
 * sessions.
 */
const MAX_TIMEOUTS = 2;
/**
 * The same limit during a demotion. Waiting for a second session would make the stop time out, and
 * the node would be banned.
 */
const MAX_TIMEOUTS_WHILE_DEMOTING = 0.5;

/** Measures for how long the peer has acknowledged no frame of some kind, across reconnections. */
class Silence {
  #since = Infinity;
  #acknowledgedAt = 0;

  acknowledged(running: number): void {
    this.#acknowledgedAt = running;
    this.#since = Infinity;
  }

  /** Adds the oldest unanswered frame of a lost session, and returns when the silence began. */
  extend(sentAt: number): number {
    return this.#since = Math.min(this.#since, Math.max(sentAt, this.#acknowledgedAt));
  }
}

/** Computes the backoff between connection attempts. */
export class Redial {
  readonly #context: VolumeContext;
  #at = 0;
  #wait = MIN_DELAY_MS;
  readonly #frames = new Silence();
  /** Flushes count separately, because the page cache can serve other frames while the disk hangs. */
  readonly #flushes = new Silence();
  /**
   * The number of dirty blocks at the start of the session. The next field counts consecutive
   * sessions that did not reduce it.
   */
  #dirty = 0;
  #stuckSessions = 0;

  constructor(context: VolumeContext) {
    this.#context = context;
  }

  /** Whether the next attempt is due. */
  get due(): boolean {
    return this.#context.now >= this.#at;
  }

  /** Forgets all failures, and allows an immediate attempt. */
  begin(): void {
    this.retryNow();
    this.succeeded();
    this.acknowledged(true);
    this.#stuckSessions = 0;
  }

  /** Allows an immediate attempt. */
  retryNow(): void {
    this.#at = 0;
  }

  /** Resets the backoff when a session has started. */
  succeeded(): void {
    this.#wait = MIN_DELAY_MS;
    this.#dirty = this.#context.bitmap.count;
  }

  /** Records that the peer has acknowledged a frame. */
  acknowledged(hasFlushed = false): void {
    this.#frames.acknowledged(this.#context.running);
    if (hasFlushed) this.#flushes.acknowledged(this.#context.running);
  }

  /** Schedules the next attempt after a failed one or a lost session. */
  failed(): void {
    const { now, disconnection, init: { node, peers } } = this.#context;
    // The nodes use different delays, so that two Primaries do not keep replacing each other's
    // connection in lockstep.
    const longest = disconnection.split !== null ? DIVERGED_DELAY_MS : MAX_DELAY_MS;
    const wait = Math.min(this.#wait, longest);
    this.#at = now + Math.min(wait * (node < peers[PEER]! ? 1 : 1.37), DIVERGED_DELAY_MS);
    this.#wait = 2 * wait;
  }

  /**
   * Extends the delay after a lost session. A peer may connect but acknowledge nothing, for example
   * if large packets are dropped, or it may complete no flush. It must then stay disconnected long
   * enough to be removed from the in-sync set, or clients would wait forever.
   */
  lost(table: OpTable, isMember: boolean): void {
    const { now, running, bitmap, draining, init: { timeout } } = this.#context;
    const flushSentAt = table.unansweredSince((op) => op.isFlush);
    const since = Math.min(
      this.#frames.extend(table.unansweredSince()),
      // The volume does not repeat its own flushes, so an old one alone proves nothing.
      flushSentAt < Infinity ? this.#flushes.extend(flushSentAt) : Infinity,
    );
    const maxTimeouts = draining ? MAX_TIMEOUTS_WHILE_DEMOTING : MAX_TIMEOUTS;
    if (running - since > maxTimeouts * timeout) this.#at = now + timeout / 2;
    // Back off if the resync makes no progress, because its attempts would flood the event log.
    const stuck = !isMember && this.#dirty > 0 && bitmap.count >= this.#dirty;
    this.#stuckSessions = stuck ? this.#stuckSessions + 1 : 0;
    if (stuck) {
      this.#at = Math.max(
        this.#at,
        now + Math.min(MIN_DELAY_MS * 2 ** this.#stuckSessions, DIVERGED_DELAY_MS),
      );
    }
  }
}
