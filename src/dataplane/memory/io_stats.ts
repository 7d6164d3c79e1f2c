/**
 * The counters and latencies of one volume, in shared memory that its Worker writes and the main
 * thread reads.
 *
 * The Worker is the only writer and uses plain stores, so the hot path never waits for a reader. A
 * reader may see one counter of a pair updated before the other. This is harmless, because the
 * counters only increase.
 *
 * Latencies are histograms with fixed buckets. Bucket `b` counts durations from 2^(b-1) to 2^b
 * microseconds. The first counts those below one microsecond, and the last counts all longer ones.
 * Times are taken when the event loop sees an event, so events that arrive together share a time.
 *
 * @module
 */
import { RequestKind } from "../../volume/types.ts";
import { DiskMeter } from "../speed/disk_meter.ts";

/** The kinds of requests that have separate statistics. */
export const IO_KINDS = ["read", "write", "flush", "trim", "zero"] as const;
/** One of {@linkcode IO_KINDS}. */
export type IoKind = typeof IO_KINDS[number];

/** The phases of a request whose latencies are measured. See {@linkcode IoPhase}. */
export const IO_PHASES = ["total", "queue", "disk", "replica"] as const;
/**
 * `total` lasts from the complete arrival of a request to its answer. `queue` is the part before it
 * reaches the disk, spent waiting for the lease, overlapping requests or the activity log. `disk`
 * times each local disk operation, including those of a resync. `replica` lasts from sending a
 * frame to its acknowledgement.
 */
export type IoPhase = typeof IO_PHASES[number];

const BUCKETS = 28;
const KIND = { read: 0, write: 1, flush: 2, trim: 3, zero: 4 } as const;
const PHASE = { total: 0, queue: 1, disk: 2, replica: 3 } as const;
/**
 * Each kind has three counters (requests, errors and bytes), followed by a histogram and a sum for
 * each phase.
 */
const COUNTERS = 3;
const WORDS_PER_PHASE = BUCKETS + 1;
const WORDS_PER_KIND = COUNTERS + IO_PHASES.length * WORDS_PER_PHASE;
const WORDS = IO_KINDS.length * WORDS_PER_KIND + 2;
const CLIENTS = WORDS - 1;
const ITERATIONS = WORDS - 2;
/** The number of frames that can be timed concurrently. It must be a power of two. */
const FRAMES = 4096;
/** A turn that is late by more than these milliseconds follows a pause of the thread. */
const MAX_DELAY_MS = 250;

/** A copy of the statistics of one volume. */
export interface IoSnapshot {
  /** The number of connected clients. */
  readonly clients: number;
  readonly requests: Readonly<Record<IoKind, KindSnapshot>>;
}

/** The statistics for one kind of request since the Worker started. */
export interface KindSnapshot {
  readonly requests: number;
  /** The number of requests that failed. */
  readonly errors: number;
  /** The total length of the successful requests. */
  readonly bytes: number;
  /**
   * The latency histogram of each phase, with power-of-two buckets. Trailing empty buckets are
   * omitted.
   */
  readonly microseconds: Readonly<Record<IoPhase, readonly number[]>>;
  /** The total time spent in each phase, in microseconds. */
  readonly sums: Readonly<Record<IoPhase, number>>;
}

/** One thread's view of the statistics in shared memory. */
export class IoStats {
  readonly buffer: SharedArrayBuffer;
  /**
   * The time that the Worker's event loop last read, in milliseconds. It is valid only in the
   * Worker.
   */
  now = 0;
  /**
   * Like `now`, but excludes pauses of the thread. Used for timeouts whose expiry counts as a
   * failure.
   */
  running = 0;
  /** Valid only in the Worker. */
  readonly diskMeter: DiskMeter = new DiskMeter();
  readonly #words: Float64Array;
  #last: { sum: number; requests: IoSnapshot["requests"] } | undefined;
  readonly #sentAt = new Float64Array(FRAMES);
  readonly #sentKind = new Uint8Array(FRAMES);

  constructor(buffer: SharedArrayBuffer = new SharedArrayBuffer(8 * WORDS)) {
    this.buffer = buffer;
    this.#words = new Float64Array(buffer);
  }

  /** Counts an answered request that had arrived completely at the time `since`. */
  answered(kind: RequestKind, since: number, bytes: number, failed: boolean): void {
    const at = kindIndex(kind) * WORDS_PER_KIND;
    this.#words[at]! += 1;
    if (failed) this.#words[at + 1]! += 1;
    else this.#words[at + 2]! += bytes;
    this.#time(kindIndex(kind), PHASE.total, since);
  }

  /**
   * Records the queue time of a request that arrived at `since` and is now submitted to the disk.
   */
  started(kind: RequestKind, since: number): void {
    this.#time(kindIndex(kind), PHASE.queue, since);
  }

  /** Records the latency of a disk operation that began at `since`. */
  disk(kind: RequestKind, since: number): void {
    this.#time(kindIndex(kind), PHASE.disk, since);
    this.diskMeter.record(kind, since, this.now);
  }

  /** Starts timing a frame that is being sent to the peer. */
  sent(kind: RequestKind, seq: number): void {
    this.#sentAt[seq & (FRAMES - 1)] = this.now;
    this.#sentKind[seq & (FRAMES - 1)] = kindIndex(kind);
  }

  /** Records the latency of a frame that the peer has acknowledged. */
  acknowledged(seq: number): void {
    const at = seq & (FRAMES - 1);
    const since = this.#sentAt[at]!;
    if (since === 0) return;
    this.#sentAt[at] = 0;
    this.#time(this.#sentKind[at]!, PHASE.replica, since);
  }

  /** Sets both clocks after a wait that should have ended by `dueAt`. */
  woke(now: number, dueAt: number): void {
    this.running += Math.min(now, Math.max(dueAt, this.now) + MAX_DELAY_MS) - this.now;
    this.now = now;
  }

  /**
   * Counts an iteration of the Worker's event loop, which shows the main thread that it is not
   * blocked.
   */
  countIteration(): void {
    this.#words[ITERATIONS]! += 1;
  }

  /** The number of iterations of the Worker's event loop. */
  get iterations(): number {
    return this.#words[ITERATIONS]!;
  }

  set clients(count: number) {
    this.#words[CLIENTS] = count;
  }

  /** Returns a copy of the current statistics. */
  snapshot(): IoSnapshot {
    // The counters only increase, so their sum shows whether an idle volume's last result still holds.
    let sum = 0;
    for (let at = 0; at < ITERATIONS; at++) sum += this.#words[at]!;
    if (this.#last?.sum !== sum || !Number.isSafeInteger(sum)) {
      const kinds = IO_KINDS.map((kind) => [kind, this.#kind(KIND[kind])]);
      this.#last = { sum, requests: Object.fromEntries(kinds) };
    }
    return { clients: this.#words[CLIENTS]!, requests: this.#last.requests };
  }

  #kind(kind: number): KindSnapshot {
    const at = kind * WORDS_PER_KIND;
    const byPhase = <Value>(read: (at: number) => Value) =>
      Object.fromEntries(
        IO_PHASES.map((phase) => [phase, read(histogramIndex(kind, PHASE[phase]))]),
      ) as Record<IoPhase, Value>;
    return {
      requests: this.#words[at]!,
      errors: this.#words[at + 1]!,
      bytes: this.#words[at + 2]!,
      microseconds: byPhase((from) => this.#histogram(from)),
      sums: byPhase((from) => Math.round(this.#words[from + BUCKETS]!)),
    };
  }

  #histogram(from: number): number[] {
    const counts = Array.from(this.#words.subarray(from, from + BUCKETS));
    return counts.slice(0, counts.findLastIndex((count) => count > 0) + 1);
  }

  #time(kind: number, phase: number, since: number): void {
    // Cap the latency at 2^31 microseconds, about 36 minutes, so that it fits a 32-bit integer.
    const microseconds = Math.min((this.now - since) * 1000, 0x7fffffff) | 0;
    const bucket = Math.min(32 - Math.clz32(microseconds), BUCKETS - 1);
    const at = histogramIndex(kind, phase);
    this.#words[at + bucket]! += 1;
    this.#words[at + BUCKETS]! += microseconds;
  }
}

/**
 * Estimates the quantile `share` (0 to 1) of a histogram as the upper bound of its bucket, in
 * microseconds. Returns null if the histogram is empty.
 */
export function quantile(histogram: readonly number[], share: number): number | null {
  const total = histogram.reduce((sum, count) => sum + count, 0);
  if (total === 0) return null;
  let left = share * total;
  for (const [bucket, count] of histogram.entries()) {
    left -= count;
    if (left <= 0) return 2 ** bucket;
  }
  return 2 ** (histogram.length - 1);
}

/** The index of the first word of a histogram. */
function histogramIndex(kind: number, phase: number): number {
  return kind * WORDS_PER_KIND + COUNTERS + phase * WORDS_PER_PHASE;
}

function kindIndex(kind: RequestKind): number {
  return kind === RequestKind.ZeroAllocated ? KIND.zero : kind;
}
