/** Reports a hung disk on behalf of an I/O thread that the kernel has blocked in a write. */
import { UNRESPONSIVE_MS } from "../../volume/hung_disk.ts";
import { StallTimer } from "../../volume/stall_timer.ts";
import type { VolumeReport } from "../../volume/types.ts";

/** Runs on the main thread, and passes on the reports of one I/O thread. */
export class BlockedThread {
  readonly #silence: StallTimer;
  readonly #pass: (report: VolumeReport) => void;
  #report: VolumeReport | null = null;
  #isBlocked = false;

  /** @param interval the milliseconds between two calls of `check` */
  constructor(interval: number, pass: (report: VolumeReport) => void) {
    this.#silence = new StallTimer(2 * interval);
    this.#pass = pass;
  }

  /** Receives a report of the thread. */
  onReport(report: VolumeReport): void {
    this.#report = report;
    this.#pass(this.#isBlocked ? { ...report, unresponsive: true } : report);
  }

  /**
   * Reports when the thread becomes blocked or resumes. `activity` is a counter that changes
   * whenever the thread runs.
   */
  check(now: number, activity: number): void {
    const isBlocked = this.#silence.sample(now, this.#report !== null, activity) >= UNRESPONSIVE_MS;
    if (isBlocked === this.#isBlocked) return;
    this.#isBlocked = isBlocked;
    this.onReport(this.#report!);
  }
}
