/**
 * Keeps a resync from running ahead of the peer's disk.
 *
 * The peer acknowledges blocks when they are in its page cache. If the link is faster than the disk,
 * each checkpoint would therefore cover more data than the previous one, until a checkpoint exceeds
 * its timeout and ends the session.
 */

/** The bounds of the data that may be sent during one checkpoint: 8 MiB and 64 MiB. */
const MIN_BLOCKS = 2048;
const MAX_BLOCKS = 16_384;
/** A checkpoint should take no more than this fraction of the replication timeout. */
const SHARE_OF_TIMEOUT = 0.5;

/** Counts the blocks that were sent since the last checkpoint began. Times are milliseconds. */
export class Backlog {
  #blocks = 0;
  #limit = MIN_BLOCKS;
  /** The blocks that the running checkpoint flushes, or null if none is running. */
  #flushing: number | null = null;
  #flushingSince = 0;

  /** Whether further batches must wait for the running checkpoint. */
  get isFull(): boolean {
    return this.#flushing !== null && this.#blocks >= this.#limit;
  }

  /** The age of the running checkpoint if it exceeds `timeout`, and otherwise 0. */
  stalledFor(now: number, timeout: number): number {
    const age = this.#flushing === null ? 0 : now - this.#flushingSince;
    return age > timeout ? age : 0;
  }

  add(blocks: number): void {
    this.#blocks += blocks;
  }

  beginCheckpoint(now: number): void {
    this.#flushingSince = now;
    this.#flushing = this.#blocks;
    this.#blocks = 0;
  }

  /** Adapts the limit to the speed of the disk. */
  endCheckpoint(now: number, timeout: number): void {
    const duration = Math.max(1, now - this.#flushingSince);
    const affordable = (this.#flushing ?? 0) * SHARE_OF_TIMEOUT * timeout / duration;
    this.#limit = Math.max(MIN_BLOCKS, Math.min(MAX_BLOCKS, affordable));
    this.#flushing = null;
  }
}
