/**
 * Decides from the efforts of a service's processes whether it works. A service that works may be
 * saving or recovering its data, so every decision to cut it short uses this one measure. Pure.
 */
import type { Effort, Efforts } from "../../os/process/effort.ts";

/** The least effort in each millisecond that counts as work. A daemon that only waits needs far less. */
const WORK = { processorMs: 0.02, storageBytes: 64 } as const;

/** The least milliseconds over which effort is averaged, so that a few clock ticks are no work. */
const SPAN = 5_000;

/** A start that has shown no work for these milliseconds, or for half of its time, has stalled. */
const LONGEST_PAUSE = 30_000;

const NO_EFFORT = { processorMs: 0, storageBytes: 0, waitsForDisk: false } as const;

/** Follows the work of one service during one start or stop. */
export class WorkMeter {
  readonly #began: number;
  #workedAt: number;
  #previous: Efforts | null = null;
  #hasFindings = false;
  /** The effort that has not yet amounted to work. */
  #sum = { since: 0, processorMs: 0, storageBytes: 0 };

  constructor(began: number) {
    this.#began = this.#workedAt = began;
  }

  /**
   * Adds a reading. Null means that the work could not be measured, which is not idleness.
   *
   * @param isHelper whether a process may only be polling for the service, as a stop script does. Such
   * a loop uses the processor, and is in the state D whenever it starts a program. Only the storage
   * traffic and the lasting waits of a helper therefore count.
   */
  observe(now: number, efforts: Efforts | null, isHelper = (_pid: number) => false): void {
    const previous = this.#previous;
    this.#previous = efforts;
    this.#hasFindings ||= efforts === null || previous !== null;
    let waits = false;
    for (const [pid, effort] of efforts ?? []) {
      // Each process is compared with itself, or the exit of one would hide the work of the others.
      const old = previous?.get(pid) ?? NO_EFFORT;
      const growth = (key: keyof Effort & keyof typeof WORK) => Math.max(0, effort[key] - old[key]);
      if (!isHelper(pid)) this.#sum.processorMs += growth("processorMs");
      this.#sum.storageBytes += growth("storageBytes");
      waits ||= effort.waitsForDisk && (old.waitsForDisk || !isHelper(pid));
    }
    const span = Math.max(SPAN, now - this.#sum.since);
    const hasGrown = previous !== null &&
      (this.#sum.processorMs > WORK.processorMs * span ||
        this.#sum.storageBytes > WORK.storageBytes * span);
    if (efforts === null || waits || hasGrown) this.#workedAt = now;
    if (previous === null || hasGrown || now - this.#sum.since >= SPAN) {
      this.#sum = { since: now, processorMs: 0, storageBytes: 0 };
    }
  }

  /** The milliseconds since the last sign of work. */
  idleTime(now: number): number {
    return now - this.#workedAt;
  }

  /** Whether a start that ends now may have been making progress. One reading proves no idleness. */
  isStillWorking(now: number): boolean {
    const pause = Math.min(LONGEST_PAUSE, (now - this.#began) / 2);
    return this.#hasFindings ? this.idleTime(now) < pause : this.#previous !== null;
  }
}

/** The given processes that still exist, and their descendants. */
export function familyOf(founders: Iterable<number>, efforts: Efforts): Set<number> {
  const children = Map.groupBy(efforts.keys(), (pid) => efforts.get(pid)!.parent);
  const family = new Set([...founders].filter((pid) => efforts.has(pid)));
  // The loop also visits the members that it adds.
  for (const pid of family) for (const child of children.get(pid) ?? []) family.add(child);
  return family;
}
