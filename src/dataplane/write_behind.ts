/**
 * Writes the cached data of a replica to its disk in small pieces while a switchover is prepared.
 *
 * A single flush of all cached data would stall the clients for its whole length. The epoll engine
 * waits for the flush, and with either engine, a durable write waits in the disk's queue behind it.
 * Every write to a new extent needs such a durable write for the activity log.
 *
 * No guarantee depends on this module, because a complete flush always follows.
 */

/** The number of written bytes that one piece covers. A durable write waits for about one piece. */
export const PIECE_BYTES = 4 << 20;
/** The longest range of one piece. The engine's lengths have 32 bits. */
const MAX_SPAN_BYTES = 1 << 30;
/** A pass must begin with less than this share of the previous one, or the clients outrun the disk. */
const PROGRESS = 0.75;
/** How long the writing lasts, in milliseconds. The active node waits no longer for its flush. */
export const WRITE_BEHIND_MS = 5000;

/** The interface to the disk and to the volume. Errors are positive, and 0 means success. */
export interface WriteBehindHost {
  flushRange(offset: number, length: number, done: (errno: number) => void): void;
  /** Reports the result of a flush or of a durable write. */
  report(tag: number, errno: number): void;
}

interface Result {
  readonly tag: number;
  readonly errno: number;
  readonly isFlush: boolean;
}

/** Tracks which regions of the disk have cached writes, and flushes them on request. */
export class WriteBehind {
  readonly #host: WriteBehindHost;
  /** The number of bytes written since the last flush, for each region of `PIECE_BYTES`. */
  readonly #written = new Map<number, number>();
  /** The sum of `#written`. */
  #backlog = 0;
  /** The regions that remain in the current pass, in descending order. */
  #pass: number[] = [];
  #backlogOfPass = Infinity;
  #until = 0;
  #caughtUp: (() => void) | null = null;
  /** While a piece is in progress, the results that wait for it. */
  #held: Result[] | null = null;
  /** The error of a piece, until a flush has reported it. */
  #errno = 0;

  constructor(host: WriteBehindHost) {
    this.#host = host;
  }

  /** Records a write to the page cache. */
  written(offset: number, length: number): void {
    for (const end = offset + length; offset < end;) {
      const region = Math.floor(offset / PIECE_BYTES);
      const bytes = Math.min(end, (region + 1) * PIECE_BYTES) - offset;
      const before = this.#written.get(region) ?? 0;
      const after = Math.min(PIECE_BYTES, before + bytes);
      this.#written.set(region, after);
      this.#backlog += after - before;
      offset += bytes;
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
    const isDue = now < this.#until && this.#backlog >= PIECE_BYTES && this.#errno === 0;
    if (!isDue) return this.#release();
    if (this.#held !== null) return;
    if (this.#pass.length === 0) {
      const isOutrun = this.#backlog > PROGRESS * this.#backlogOfPass;
      if (isOutrun && this.#caughtUp !== null) return this.#release();
      this.#backlogOfPass = this.#backlog;
      this.#pass = [...this.#written.keys()].sort((one, other) => other - one);
    }
    this.#flushPiece();
  }

  /**
   * Reports the result of a flush or of a durable write. The kernel reports a failed writeback only
   * once for each descriptor, so a piece can receive the error that was meant for such an operation.
   * The result therefore waits for the piece in progress, and includes the errors of all pieces.
   */
  synced(tag: number, errno: number, isFlush: boolean): void {
    if (this.#held !== null) return void this.#held.push({ tag, errno, isFlush });
    const result = errno || this.#errno;
    if (isFlush) this.#errno = 0;
    this.#host.report(tag, result);
  }

  #flushPiece(): void {
    const start = this.#pass.at(-1)! * PIECE_BYTES;
    let [end, bytes] = [start, 0];
    while (bytes < PIECE_BYTES && this.#pass.length > 0) {
      const region = this.#pass.at(-1)!;
      if ((region + 1) * PIECE_BYTES - start > MAX_SPAN_BYTES) break;
      this.#pass.pop();
      bytes += this.#written.get(region)!;
      this.#written.delete(region);
      end = (region + 1) * PIECE_BYTES;
    }
    this.#backlog -= bytes;
    const held: Result[] = this.#held = [];
    this.#host.flushRange(start, end - start, (errno) => {
      this.#errno = errno;
      this.#held = null;
      for (const one of held) this.synced(one.tag, one.errno || errno, one.isFlush);
    });
  }

  #release(): void {
    const caughtUp = this.#caughtUp;
    this.#caughtUp = null;
    caughtUp?.();
  }
}
