/** Sums up the work of a disk without allocating memory for a request. */
import { RequestKind } from "../../volume/types.ts";
import type { DiskTime } from "../../wire/link_frames.ts";

/** The requests that a disk completed during an interval. */
export type DiskWork = Readonly<Record<"read" | "write" | "flush", DiskTime>>;

const KINDS = RequestKind.ZeroAllocated + 1;

/** Counts requests, their latencies, and the time for which they kept the disk busy. */
export class DiskMeter {
  readonly #requests = new Float64Array(KINDS);
  readonly #totalMs = new Float64Array(KINDS);
  readonly #busyMs = new Float64Array(KINDS);
  readonly #completedAt = new Float64Array(KINDS);

  /**
   * Counts a request that lasted from `since` until `now`. If requests overtake each other, the busy
   * time is underestimated, which cannot cause an alarm.
   */
  record(kind: RequestKind, since: number, now: number): void {
    this.#requests[kind]! += 1;
    this.#totalMs[kind]! += now - since;
    this.#busyMs[kind]! += now - Math.max(since, this.#completedAt[kind]!);
    this.#completedAt[kind] = now;
  }

  /** Returns the work since the previous call. */
  take(): DiskWork {
    const of = (kind: RequestKind): DiskTime => ({
      requests: this.#requests[kind]!,
      totalUs: Math.round(1000 * this.#totalMs[kind]!),
      busyUs: Math.round(1000 * this.#busyMs[kind]!),
    });
    const work = {
      read: of(RequestKind.Read),
      write: of(RequestKind.Write),
      flush: of(RequestKind.Flush),
    };
    for (const sums of [this.#requests, this.#totalMs, this.#busyMs]) sums.fill(0);
    return work;
  }
}
