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
  /** The number that `countWork` returns, and the counters that it last compared. */
  #work = 0;
  #compared: { reads: number; writes: number; device?: { all: number; writes: number } } = {
    reads: 0,
    writes: 0,
  };

  constructor(disk: DiskIo, path: string, note: Log, countersOf = ioCounters) {
    this.#disk = disk;
    this.#path = path;
    this.#note = note;
    this.#counters = countersOf(path);
    this.#writeCounters = countersOf(path, { withReads: false });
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

  /** See `VolumeIo.diskWork`. As in `check`, reads prove nothing while a write is outstanding. */
  countWork(): number {
    const { pendingSince, hasPendingWrite, completions, readCompletions: reads } = this.#disk;
    const before = this.#compared;
    const writes = completions - reads;
    // Without outstanding I/O, the work of other programs on the device is no progress.
    const device = pendingSince < Infinity &&
      { all: this.#counters(), writes: this.#writeCounters() };
    const kind = hasPendingWrite ? "writes" : "all";
    const hasWorked = writes !== before.writes || !hasPendingWrite && reads !== before.reads ||
      device && before.device && device[kind] !== before.device[kind];
    this.#compared = { reads, writes, ...(device && { device }) };
    return hasWorked ? ++this.#work : this.#work;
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
