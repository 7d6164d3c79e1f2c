/** Distinguishes a hung disk from a slow one. */
import { ioCounters } from "../disk/block_device.ts";
import { UNRESPONSIVE_MS } from "../volume/hung_disk.ts";
import { StallTimer } from "../volume/stall_timer.ts";
import type { DiskIo } from "./disk_io.ts";
import type { Rule } from "../explanations/rules.ts";

/**
 * Checks run once a second. A gap of more milliseconds than this is a pause of the process, and is
 * not counted in full.
 */
const MAX_STEP_MS = 2000;

type Log = (level: "info" | "warning", rule: Rule, text: string) => void;

/** Measures how long a volume's disk has made no progress on its outstanding I/O. */
export class DiskWatch {
  readonly #disk: DiskIo;
  readonly #path: string;
  readonly #note: Log;
  readonly #timer = new StallTimer(MAX_STEP_MS);
  /**
   * Reads the kernel's I/O counters for the device, which show progress even during one long flush.
   */
  readonly #counters: () => number;
  /**
   * Writes are timed separately, because a frozen file system or a full thin pool completes reads
   * while all writes hang.
   */
  readonly #writeTimer = new StallTimer(MAX_STEP_MS);
  readonly #writeCounters: () => number;
  #pendingFor = 0;
  #stalledFor = 0;
  #isReported = false;

  constructor(disk: DiskIo, path: string, note: Log) {
    this.#disk = disk;
    this.#path = path;
    this.#note = note;
    this.#counters = ioCounters(path);
    this.#writeCounters = ioCounters(path, { withReads: false });
  }

  /**
   * Whether a request has been outstanding for a long time although the disk is making progress.
   */
  get slow(): boolean {
    return this.#pendingFor >= UNRESPONSIVE_MS && this.#stalledFor < UNRESPONSIVE_MS;
  }

  /**
   * Returns the milliseconds for which the disk has had outstanding I/O without making progress.
   * Called periodically. It also reports a failed writeback that no request has noticed.
   */
  check(now: number): number {
    this.#disk.writeback.check();
    const { pendingSince, hasPendingWrite, completions, readCompletions } = this.#disk;
    const isPending = pendingSince < Infinity;
    this.#pendingFor = isPending ? now - pendingSince : 0;
    const progress = completions + (isPending ? this.#counters() : 0);
    const writeProgress = completions - readCompletions +
      (hasPendingWrite ? this.#writeCounters() : 0);
    this.#stalledFor = Math.max(
      this.#timer.sample(now, isPending, progress),
      this.#writeTimer.sample(now, hasPendingWrite, writeProgress),
    );
    const isStalled = this.#stalledFor >= UNRESPONSIVE_MS;
    if (isStalled !== this.#isReported) this.#report(isStalled);
    return this.#stalledFor;
  }

  #report(silent: boolean): void {
    this.#isReported = silent;
    if (!silent) return this.#note("info", "disk-answers", `${this.#path} is responding again`);
    const text =
      `${this.#path} has not completed any I/O for ${
        UNRESPONSIVE_MS / 1000
      } s, so requests that need ` +
      "it are waiting. Check the kernel log";
    this.#note("warning", "disk-silent", text);
  }
}
