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

/** The kinds of requests that are told apart. */
export const IO_KINDS = ["read", "write", "flush", "trim", "zero"] as const;
/** One of them. */
export type IoKind = typeof IO_KINDS[number];

/** What is timed. */
export const IO_PHASES = ["total", "queue", "disk", "replica"] as const;
/**
 * `total`: from the whole request in memory to its answer. `queue`: the part of it before the disk
 * was asked, because of frozen I/O, overlapping requests or the activity log. `disk`: each operation
 * of the local disk, a resync's included. `replica`: from a frame sent to its acknowledgement.
 */
export type IoPhase = typeof IO_PHASES[number];

const BUCKETS = 28;
const KIND = { read: 0, write: 1, flush: 2, trim: 3, zero: 4 } as const;
const PHASE = { total: 0, queue: 1, disk: 2, replica: 3 } as const;
/** Requests, errors and bytes of each kind, then of each phase the histogram and the sum. */
const COUNTERS = 3;
const WORDS_PER_PHASE = BUCKETS + 1;
const WORDS_PER_KIND = COUNTERS + IO_PHASES.length * WORDS_PER_PHASE;
const WORDS = IO_KINDS.length * WORDS_PER_KIND + 2;
const CLIENTS = WORDS - 1;
const SIGNS = WORDS - 2;
/** Frames whose acknowledgement is timed at a time, a power of two. */
const FRAMES = 4096;
/** A turn that is late by more than these milliseconds follows a pause of the thread. */
const LONGEST_DELAY = 250;

/** What {@linkcode IoStats.snapshot} gives. */
export interface IoSnapshot {
  /** Clients connected. */
  readonly clients: number;
  readonly requests: Readonly<Record<IoKind, KindSnapshot>>;
}

/** Of one kind of request, since the Worker started. */
export interface KindSnapshot {
  readonly requests: number;
  /** Answered with an error. */
  readonly errors: number;
  /** Asked for by requests without an error. */
  readonly bytes: number;
  /** Counts by bucket, without the empty ones at the end: powers of two. */
  readonly microseconds: Readonly<Record<IoPhase, readonly number[]>>;
  /** Microseconds in all. */
  readonly sums: Readonly<Record<IoPhase, number>>;
}

/** One side's view of the shared memory. */
export class IoStats {
  readonly buffer: SharedArrayBuffer;
  /** The time as the Worker's event loop last read it, milliseconds; kept by the Worker. */
  now = 0;
  /** The same without pauses of the thread, for timeouts whose expiry counts as a failure. */
  running = 0;
  readonly #words: Float64Array;
  #last: { sum: number; requests: IoSnapshot["requests"] } | undefined;
  readonly #sentAt = new Float64Array(FRAMES);
  readonly #sentKind = new Uint8Array(FRAMES);

  /** Over the other side's buffer, or over a new one. */
  constructor(buffer: SharedArrayBuffer = new SharedArrayBuffer(8 * WORDS)) {
    this.buffer = buffer;
    this.#words = new Float64Array(buffer);
  }

  /** A request is answered. `since`: when it was whole. */
  answered(kind: RequestKind, since: number, bytes: number, failed: boolean): void {
    const at = kindIndex(kind) * WORDS_PER_KIND;
    this.#words[at]! += 1;
    if (failed) this.#words[at + 1]! += 1;
    else this.#words[at + 2]! += bytes;
    this.#time(kindIndex(kind), PHASE.total, since);
  }

  /** The disk is asked for the first time for a request that was whole at `since`. */
  started(kind: RequestKind, since: number): void {
    this.#time(kindIndex(kind), PHASE.queue, since);
  }

  /** An operation of the disk, begun at `since`, has ended. */
  disk(kind: RequestKind, since: number): void {
    this.#time(kindIndex(kind), PHASE.disk, since);
  }

  /** A frame with this number leaves for the replica. */
  sent(kind: RequestKind, seq: number): void {
    this.#sentAt[seq & (FRAMES - 1)] = this.now;
    this.#sentKind[seq & (FRAMES - 1)] = kindIndex(kind);
  }

  /** The replica has acknowledged the frame with this number. */
  acknowledged(seq: number): void {
    const at = seq & (FRAMES - 1);
    const since = this.#sentAt[at]!;
    if (since === 0) return;
    this.#sentAt[at] = 0;
    this.#time(this.#sentKind[at]!, PHASE.replica, since);
  }

  /** Sets both clocks after a wait that should have ended by `dueAt`. */
  woke(now: number, dueAt: number): void {
    this.running += Math.min(now, Math.max(dueAt, this.now) + LONGEST_DELAY) - this.now;
    this.now = now;
  }

  /** The Worker's event loop has come round; told now and then. */
  giveSign(): void {
    this.#words[SIGNS]! += 1;
  }

  /** How often it was told. */
  get signs(): number {
    return this.#words[SIGNS]!;
  }

  /** So many clients are connected. */
  set clients(count: number) {
    this.#words[CLIENTS] = count;
  }

  /** The numbers at this moment. */
  snapshot(): IoSnapshot {
    // The counters only increase, so their sum shows whether an idle volume's last result still holds.
    let sum = 0;
    for (let at = 0; at < SIGNS; at++) sum += this.#words[at]!;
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
        IO_PHASES.map((phase) => [phase, read(placeOf(kind, PHASE[phase]))]),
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
    // Of what takes longer than half an hour only that is of interest.
    const microseconds = Math.min((this.now - since) * 1000, 0x7fffffff) | 0;
    const bucket = Math.min(32 - Math.clz32(microseconds), BUCKETS - 1);
    const at = placeOf(kind, phase);
    this.#words[at + bucket]! += 1;
    this.#words[at + BUCKETS]! += microseconds;
  }
}

/**
 * The time, in microseconds, that a share of what a histogram counted did not exceed: the upper end of
 * its bucket; null if nothing was counted.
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

/** Where the histogram begins. */
function placeOf(kind: number, phase: number): number {
  return kind * WORDS_PER_KIND + COUNTERS + phase * WORDS_PER_PHASE;
}

function kindIndex(kind: RequestKind): number {
  return kind === RequestKind.ZeroAllocated ? KIND.zero : kind;
}
