/** Distinguishes a hung disk from a slow one. */
import { ioCounters } from "../disk/block_device.ts";
import { LONG_SILENCE } from "../volume/hung_disk.ts";
import { Silence } from "../volume/silence.ts";
import type { DiskIo } from "./disk_io.ts";
import type { Rule } from "../journal/rules.ts";

/** It is looked at once a second; milliseconds that one look may count for. */
const MOST_BETWEEN = 2000;

type Tell = (level: "info" | "warning", rule: Rule, text: string) => void;

/** Watches how long one volume's disk has owed answers. */
export class DiskWatch {
  readonly #disk: DiskIo;
  readonly #path: string;
  readonly #note: Tell;
  readonly #silence = new Silence(MOST_BETWEEN);
  /** What the device has done, by the kernel's count: a long flush is one answer and much work. */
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

  /** It owes an answer for long, and works all the while. */
  get slow(): boolean {
    return this.#owedFor >= LONG_SILENCE && this.#silent < LONG_SILENCE;
  }

  /** Now and then. Gives for how long it has owed answers and done nothing, milliseconds. */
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
