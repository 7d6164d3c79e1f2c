/**
 * Writes the cached data of a replica to its disk in small pieces while a switchover is prepared.
 *
 * A single flush of all cached data would stall the clients for its whole length, because a durable
 * write waits in the disk's queue behind it. Every write to a new extent needs such a durable write
 * for the activity log.
 *
 * Durability does not depend on the pieces, because a complete flush always follows. The error of a
 * piece must reach the volume, however. See `synced`.
 */

/** The number of written bytes that one piece covers. A durable write waits for about one piece. */
export const PIECE_BYTES = 4 << 20;
/** The longest range of one piece. The engine's lengths have 32 bits. */
const MAX_SPAN_BYTES = 1 << 30;
/** A pass must begin with less than this share of the previous one, or the clients outrun the disk. */
const PROGRESS = 0.75;
/** How long the writing lasts, in milliseconds. The active node waits no longer for its flush. */
export const WRITE_BEHIND_MS = 5000;

/** The most regions that one piece examines, because the clients wait meanwhile. */
const MAX_REGIONS = 256;
/** By default, the kernel has written data back after this many milliseconds. */
const EXPIRY_MS = 35_000;

/** The interface to the disk. A negative result is an errno. */
export interface WriteBehindHost {
  flushRange(offset: number, length: number, done: (result: number) => void): void;
  /** How much of a range has not reached the disk, or null if the kernel cannot tell. */
  dirtyBytes(offset: number, length: number): number | null;
}

/** A flush or a durable write. */
export interface Sync {
  readonly isFlush: boolean;
  settle(result: number): void;
}

/** The writes to one region of `PIECE_BYTES` since the last flush. */
interface Region {
  bytes: number;
  writtenAt: number;
}

/** Tracks which regions of the disk have cached writes, and flushes them on request. */
export class WriteBehind {
  readonly #host: WriteBehindHost;
  readonly #written = new Map<number, Region>();
  /** The sum of the bytes in `#written`. */
  #backlog = 0;
  /** The regions that remain in the current pass, in descending order. */
  #pass: number[] = [];
  #backlogOfPass = Infinity;
  #until = 0;
  #caughtUp: (() => void) | null = null;
  /** While a piece is in progress, the results that wait for it. */
  #held: [Sync, number][] | null = null;
  /** The negative result of a piece until a flush has reported it, and otherwise 0. */
  #failure = 0;

  constructor(host: WriteBehindHost) {
    this.#host = host;
  }

  /** Records a write to the page cache. */
  written(offset: number, length: number, now: number): void {
    for (const end = offset + length; offset < end;) {
      const index = Math.floor(offset / PIECE_BYTES);
      let region = this.#written.get(index);
      if (region === undefined) this.#written.set(index, region = { bytes: 0, writtenAt: now });
      const next = Math.min(end, (index + 1) * PIECE_BYTES);
      const added = Math.min(next - offset, PIECE_BYTES - region.bytes);
      region.bytes += added;
      region.writtenAt = now;
      this.#backlog += added;
      offset = next;
    }
  }

  /** Forgets all writes, because a complete flush has begun or the disk is no longer used. */
  forget(): void {
    if (this.#backlog === 0) return;
    this.#written.clear();
    this.#backlog = 0;
    this.#pass.length = 0;
  }

  /**
   * Keeps the cache nearly clean until `end` is called or the time is up. `caughtUp` is called once
   * a complete flush would be short, or more pieces would not shorten it. It replaces an earlier
   * callback.
   */
  begin(now: number, caughtUp?: () => void): void {
    this.#until = now + WRITE_BEHIND_MS;
    if (caughtUp === undefined) return;
    this.#caughtUp = caughtUp;
    this.#backlogOfPass = Infinity;
  }

  end(): void {
    this.#until = 0;
  }

  /** Starts the next piece if one is due. */
  turn(now: number): void {
    const isDue = now < this.#until && this.#backlog >= PIECE_BYTES && this.#failure === 0;
    if (!isDue) return this.#release();
    if (this.#held !== null) return;
    if (this.#pass.length === 0) {
      const isOutrun = this.#backlog > PROGRESS * this.#backlogOfPass;
      if (isOutrun && this.#caughtUp !== null) return this.#release();
      this.#backlogOfPass = this.#backlog;
      this.#pass = [...this.#written.keys()].sort((one, other) => other - one);
    }
    this.#flushPiece(now);
  }

  /**
   * Reports the result of a flush or of a durable write. The kernel reports a failed writeback only
   * once for each descriptor, so a piece can receive the error that was meant for such an operation.
   * The result therefore waits for the piece in progress, and includes the errors of all pieces.
   */
  synced(sync: Sync, result: number): void {
    if (this.#held !== null) return void this.#held.push([sync, result]);
    const failure = this.#failure;
    if (sync.isFlush) this.#failure = 0;
    sync.settle(failure || result);
  }

  #flushPiece(now: number): void {
    let [start, end, dirty] = [0, 0, 0];
    for (let left = MAX_REGIONS; left > 0 && dirty < PIECE_BYTES && this.#pass.length > 0; left--) {
      const offset = this.#pass.at(-1)! * PIECE_BYTES;
      if (dirty === 0) start = offset;
      if (offset + PIECE_BYTES - start > MAX_SPAN_BYTES) break;
      end = offset + PIECE_BYTES;
      dirty += this.#take(this.#pass.pop()!, now);
    }
    const held: [Sync, number][] = this.#held = [];
    this.#host.flushRange(start, end - start, (failure) => {
      this.#failure = failure;
      this.#held = null;
      for (const [sync, result] of held) this.synced(sync, failure || result);
    });
  }

  /** Removes a region from the backlog, and returns how many of its bytes are still dirty. */
  #take(index: number, now: number): number {
    const { bytes, writtenAt } = this.#written.get(index)!;
    this.#written.delete(index);
    this.#backlog -= bytes;
    return this.#host.dirtyBytes(index * PIECE_BYTES, PIECE_BYTES) ??
      (now - writtenAt < EXPIRY_MS ? bytes : 0);
  }

  #release(): void {
    const caughtUp = this.#caughtUp;
    this.#caughtUp = null;
    caughtUp?.();
  }
}
