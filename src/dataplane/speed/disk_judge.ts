/**
 * Decides whether the local disk is slow. Both replicas perform the same writes and flushes, so the
 * peer's disk is the baseline.
 *
 * Latency alone would mislead, because the whole queue of a client waits at the slower disk, however
 * small the difference is. The disk must therefore also be busy for much longer than the peer's, and
 * for longer than a healthy hard disk would need for all of its work.
 */
import type { SlowDisk } from "../../protocol/slow_parts.ts";
import type { DiskTime } from "../../wire/link_frames.ts";
import type { DiskWork } from "./disk_meter.ts";

/** A slow disk exceeds both limits. It has recovered below half of either. */
const SLOW = { latencyMs: 50, factor: 10 } as const;
/** The time that a healthy hard disk may need for one request of up to 1 MiB. */
const HEALTHY_REQUEST_US = 15_000;
/** The numbers of consecutive intervals that raise and clear the finding. */
const INTERVALS = { raise: 6, clear: 3 } as const;
/** Evidence expires if nothing confirms it for this long, as on an idle volume. */
const EXPIRY_MS = 600_000;
const NONE: DiskTime = { requests: 0, totalUs: 0, busyUs: 0 };

export type Slowness = Omit<SlowDisk, "disk" | "peer">;

export class DiskJudge {
  /** The kinds are separate, because the page cache hides a slow disk from plain writes. */
  readonly #comparisons = [new Comparison("write"), new Comparison("flush")];

  get finding(): Slowness | undefined {
    return this.#comparisons.find(({ finding }) => finding)?.finding;
  }

  /** Adds work that the peer has reported. */
  addPeerWork(work: Omit<DiskWork, "read">): void {
    for (const each of this.#comparisons) each.addPeerTime(work[each.kind]);
  }

  /** Ends an interval, in which the device completed `deviceRequests` for all of its users. */
  review(now: number, work: DiskWork, deviceRequests: number): void {
    const { read, write, flush } = work;
    // Reads from the page cache take no time, so their number alone justifies nothing.
    const ownUs = Math.min(read.busyUs, read.requests * HEALTHY_REQUEST_US) +
      (write.requests + flush.requests) * HEALTHY_REQUEST_US;
    const justifiedUs = Math.max(ownUs, deviceRequests * HEALTHY_REQUEST_US);
    for (const each of this.#comparisons) each.review(now, work[each.kind], justifiedUs);
  }
}

/** Compares one kind of request, whenever both disks have completed some. */
class Comparison {
  readonly kind: Slowness["kind"];
  finding: Slowness | undefined;
  #own = NONE;
  #peer = NONE;
  #justifiedUs = 0;
  #slowIntervals = 0;
  #fastIntervals = 0;
  #slowAt = -Infinity;

  constructor(kind: Slowness["kind"]) {
    this.kind = kind;
  }

  addPeerTime(time: DiskTime): void {
    this.#peer = sum(this.#peer, time);
  }

  review(now: number, time: DiskTime, justifiedUs: number): void {
    if (now - this.#slowAt > EXPIRY_MS) {
      this.finding = undefined;
      this.#slowIntervals = 0;
    }
    this.#own = sum(this.#own, time);
    this.#justifiedUs += justifiedUs;
    if (this.#own.requests === 0 || this.#peer.requests === 0) return;
    this.#compare(now, this.#own, this.#peer);
    this.#own = this.#peer = NONE;
    this.#justifiedUs = 0;
  }

  #compare(now: number, own: DiskTime, peer: DiskTime): void {
    const [latencyMs, peerLatencyMs] = [meanMs(own), meanMs(peer)];
    const limitMs = Math.max(SLOW.latencyMs, SLOW.factor * peerLatencyMs);
    const isSlow = latencyMs > limitMs && own.busyUs > this.#justifiedUs &&
      own.busyUs / own.requests > SLOW.factor * peer.busyUs / peer.requests;
    if (isSlow) this.#slowAt = now;
    this.#slowIntervals = isSlow ? this.#slowIntervals + 1 : 0;
    this.#fastIntervals = latencyMs < limitMs / 2 ? this.#fastIntervals + 1 : 0;
    if (this.#fastIntervals >= INTERVALS.clear) this.finding = undefined;
    if (this.#slowIntervals >= INTERVALS.raise) {
      this.finding = { kind: this.kind, latencyMs, peerLatencyMs };
    }
  }
}

function meanMs({ totalUs, requests }: DiskTime): number {
  return Math.round(totalUs / requests) / 1000;
}

function sum(a: DiskTime, b: DiskTime): DiskTime {
  return {
    requests: a.requests + b.requests,
    totalUs: a.totalUs + b.totalUs,
    busyUs: a.busyUs + b.busyUs,
  };
}
