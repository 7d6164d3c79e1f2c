/**
 * Adds up the output of several `deno test` processes, and writes the summary of a run: the failures,
 * the tests that did not run, the command that installs what they need, and the totals.
 *
 * @module
 */
import { stripVTControlCharacters as plain } from "node:util";
import { packagesFor } from "./packages.ts";
import type { Job } from "./plan.ts";
import { longTestsIn, skipsIn } from "./skipped.ts";

const TOTALS = /^(?:ok|FAILED) \| (\d+) passed[^|]*\| (\d+) failed/;
/** The line of a test or a step that did not fail. */
const NOT_FAILED = / \.\.\. (ok|ignored) \(/;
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
  #long = 0;
  readonly #shortened: number;

  /** @param shortened the number of files that run more seeds or rounds in the full set */
  constructor(shortened = 0) {
    this.#shortened = shortened;
  }

  /** Whether no test has failed. */
  get passes(): boolean {
    return this.#failed === 0;
  }

  /** The totals so far, for a line of progress. */
  get progress(): string {
    return `passed: ${this.#passed}, failed: ${this.#failed}`;
  }

  /** Counts the results of a process that has ended. Returns its output only if something failed. */
  add(job: Pick<Job, "files" | "tests" | "visible">, output: string, exitCode: number): string {
    const lines = output.split("\n");
    const texts = lines.map((line) => plain(line));
    const end = texts.findLastIndex((text) => TOTALS.test(text));
    const [, passed = 0, failed = 0] = TOTALS.exec(texts[end] ?? "")?.map(Number) ?? [];
    const skips = skipsIn(output);
    this.#passed += passed;
    this.#long += longTestsIn(output);
    // A test that was skipped while programs were hidden is counted by the job that repeats it.
    for (const { needs } of job.visible === undefined ? skips : []) {
      this.#skipped++;
      for (const need of needs) this.#needs.set(need, (this.#needs.get(need) ?? 0) + 1);
    }
    const name = job.files.join(" ");
    let failure: string;
    if (end < 0 || (exitCode !== 0 && failed === 0)) {
      const last = lines.filter((_, index) => index !== end).slice(-30).join("\n");
      failure = `${name}: the test process ended with exit code ${exitCode}:\n${last}`;
    } else if (failed > 0) {
      const errors = texts.findIndex((text) => ERRORS.test(text));
      failure = lines.slice(Math.max(errors, 0), end).join("\n");
    } else if (job.tests && passed + skips.length < job.tests.length) {
      failure = `${name}: one of these skipped tests has another name when it runs, so it was ` +
        `not found:\n${job.tests.join("\n")}`;
    } else {
      const repeated = skips.filter(({ isStep }) => isStep && job.visible !== undefined);
      this.#passed -= new Set(repeated.map(({ test }) => test)).size;
      return "";
    }
    this.#failed += Math.max(failed, 1);
    this.#failures.push(failure);
    if (job.visible !== undefined) {
      const packages = ["a minimal Debian system", ...job.visible].join(", ");
      this.#failures.push(`Only the programs of these were visible to the test: ${packages}.`);
    }
    const shown = lines.filter((_, at) => (end < 0 || at < end) && !NOT_FAILED.test(texts[at]!));
    return `${shown.join("\n").trimEnd()}\n`;
  }

  /** The text that ends a run. Its last line has the form of Deno's own, which `.ci/run` reads. */
  summary(seconds: number): string {
    const skipped = this.#skipped;
    const totals = [
      this.passes ? "ok" : "FAILED",
      `${this.#passed} passed`,
      `${this.#failed} failed`,
      ...skipped > 0 ? [`${skipped} ignored`] : [],
      ...this.#long > 0 ? [`${this.#long} long left out`] : [],
    ].join(" | ");
    const time = `${Math.floor(seconds / 60)}m${Math.floor(seconds % 60)}s`;
    const parts = [...this.#failures, ...skipped > 0 ? [this.#notRun()] : []];
    if (this.#long + this.#shortened > 0) {
      parts.push(
        `Long tests left out: ${this.#long}. Test files with fewer seeds or rounds: ` +
          `${this.#shortened}.\nTo run them: npx -y deno@2 task test --long`,
      );
    }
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
