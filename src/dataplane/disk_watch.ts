/** Distinguishes a hung disk from a slow one. */
import { ioCounters } from "../disk/block_device.ts";
import { LONG_SILENCE } from "../volume/hung_disk.ts";
import { Silence } from "../volume/silence.ts";
import type { DiskIo } from "./disk_io.ts";
import type { Rule } from "../journal/rules.ts";

/**
 * Checks run once a second. A gap of more milliseconds than this is a pause of the process, and is
 * not counted in full.
 */
const MOST_BETWEEN = 2000;

type Tell = (level: "info" | "warning", rule: Rule, text: string) => void;

/** Measures how long a volume's disk has made no progress on its outstanding I/O. */
export class DiskWatch {
  readonly #disk: DiskIo;
  readonly #path: string;
  readonly #note: Tell;
  readonly #silence = new Silence(MOST_BETWEEN);
  /**
   * Reads the kernel's I/O counters for the device, which show progress even during one long flush.
   */
  readonly #counters: () => number;
  /** A frozen file system or a full thin pool completes reads while all writes hang. */
  readonly #writeSilence = new Silence(MOST_BETWEEN);
  readonly #writeCounters: () => number;
  #owedFor = 0;
  #silent = 0;
  #told = false;

  constructor(disk: DiskIo, path: string, note: Tell) {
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
    return this.#owedFor >= LONG_SILENCE && this.#silent < LONG_SILENCE;
  }

  /**
   * Returns the milliseconds for which the disk has had outstanding I/O without making progress.
   * Called periodically.
   */
  look(now: number): number {
    const { owesSince, owesWrite, answers, readAnswers } = this.#disk;
    const owes = owesSince < Infinity;
    this.#owedFor = owes ? now - owesSince : 0;
    const signs = answers + (owes ? this.#counters() : 0);
    const writeSigns = answers - readAnswers + (owesWrite ? this.#writeCounters() : 0);
    this.#silent = Math.max(
      this.#silence.look(now, owes, signs),
      this.#writeSilence.look(now, owesWrite, writeSigns),
    );
    const told = this.#silent >= LONG_SILENCE;
    if (told !== this.#told) this.#tell(told);
    return this.#silent;
  }

  #tell(silent: boolean): void {
    this.#told = silent;
    if (!silent) return this.#note("info", "disk-answers", `${this.#path} is responding again`);
    const text =
      `${this.#path} has not completed any I/O for ${
        LONG_SILENCE / 1000
      } s, so requests that need ` +
      "it are waiting. Check the kernel log";
    this.#note("warning", "disk-silent", text);
  }
}
