/**
 * Adds up the output of several `deno test` processes, and writes the summary of a run: the failures,
 * the tests that did not run, the command that installs what they need, and the totals.
 *
 * @module
 */
import { stripVTControlCharacters as plain } from "node:util";
import { packagesFor } from "./packages.ts";

const TOTALS = /^(?:ok|FAILED) \| (\d+) passed[^|]*\| (\d+) failed/;
/** A test or a step that was skipped. The first group is the reason, if the name gives one. */
const SKIPPED = /^\s*(?:not run here \((.*?)\): )?.* \.\.\. ignored \(/;
/** Deno prints the details of all failures below this heading. */
const ERRORS = /^ ERRORS $/;

/** The results of a run so far. */
export class Report {
  #passed = 0;
  #failed = 0;
  readonly #failures: string[] = [];
  #skipped = 0;
  /** For each thing that is missing, the number of skipped tests that need it. */
  readonly #needs = new Map<string, number>();

  /** Whether no test has failed. */
  get passes(): boolean {
    return this.#failed === 0;
  }

  /** Counts the results of a process that has ended, and returns its output without the totals. */
  add(name: string, output: string, exitCode: number): string {
    const lines = output.split("\n");
    const texts = lines.map((line) => plain(line));
    const end = texts.findLastIndex((text) => TOTALS.test(text));
    const [, passed = 0, failed = 0] = TOTALS.exec(texts[end] ?? "") ?? [];
    this.#passed += Number(passed);
    this.#failed += Number(failed);
    for (const text of texts) {
      const [skipped, reason = "an unnamed property of the machine"] = SKIPPED.exec(text) ?? [];
      if (skipped === undefined) continue;
      this.#skipped++;
      for (const need of reason.replace(/^needs /, "").split(", ")) {
        this.#needs.set(need, (this.#needs.get(need) ?? 0) + 1);
      }
    }
    if (end < 0 || (exitCode !== 0 && Number(failed) === 0)) {
      this.#failed++;
      const last = lines.filter((_, index) => index !== end).slice(-30).join("\n");
      this.#failures.push(`${name}: the test process ended with exit code ${exitCode}:\n${last}`);
    } else if (Number(failed) > 0) {
      const errors = texts.findIndex((text) => ERRORS.test(text));
      this.#failures.push(lines.slice(Math.max(errors, 0), end).join("\n"));
    }
    return `${(end < 0 ? lines : lines.slice(0, end)).join("\n").trimEnd()}\n`;
  }

  /** The text that ends a run. Its last line has the form of Deno's own, which `.ci/run` reads. */
  summary(seconds: number): string {
    const skipped = this.#skipped;
    const totals = [
      this.passes ? "ok" : "FAILED",
      `${this.#passed} passed`,
      `${this.#failed} failed`,
      ...skipped > 0 ? [`${skipped} ignored`] : [],
    ].join(" | ");
    const time = `${Math.floor(seconds / 60)}m${Math.floor(seconds % 60)}s`;
    const parts = [...this.#failures, ...skipped > 0 ? [this.#notRun()] : []];
    return `\n${[...parts, `${totals} (${time})`].join("\n\n")}\n`;
  }

  #notRun(): string {
    const needs = [...this.#needs].sort(([, one], [, other]) => other - one);
    const packages = packagesFor([...this.#needs.keys()]);
    const list = needs.map(([need, count]) => `${need} (${count})`).join(", ");
    const lines = [
      `Tests that did not run: ${this.#skipped}. They need the following (number of tests):`,
      ...list.match(/\S.{0,96}(?:,(?= )|$)|\S.*/g)!.map((line) => `  ${line}`),
    ];
    if (packages.length > 0) {
      lines.push(
        "To install the missing programs on Debian, run as root:",
        `  apt-get install --no-install-recommends ${packages.join(" ")}`,
      );
    }
    return lines.join("\n");
  }
}
