/**
 * Records the completed rounds in a file. The lab takes hours, and can be resumed over several
 * invocations.
 *
 * @module
 */
import type { Figures, Trial } from "./trial.ts";

/** One round of a trial, as a line of JSON. */
export interface Entry {
  readonly trial: string;
  readonly round: number;
  readonly figures: Figures;
  /** The first line of the error, if the round failed. */
  readonly failure?: string;
}

/** The results of all rounds that have run with one executable. */
export class Ledger {
  readonly #path: string;
  readonly #long: boolean;
  readonly #entries: Entry[];

  constructor(path: string, long: boolean) {
    this.#path = path;
    this.#long = long;
    Deno.writeTextFileSync(path, "", { append: true });
    const lines = Deno.readTextFileSync(path).split("\n").filter((line) => line !== "");
    this.#entries = lines.map((line) => JSON.parse(line));
  }

  /** Records the result of a round. */
  add(entry: Entry): void {
    this.#entries.push(entry);
    Deno.writeTextFileSync(this.#path, `${JSON.stringify(entry)}\n`, { append: true });
  }

  /** The rounds that have not passed yet. */
  remainingRounds(trial: Trial): number[] {
    const passed = new Set(this.#passed(trial).map(({ round }) => round));
    const length = trial.rounds?.[this.#long ? 1 : 0] ?? 1;
    return Array.from({ length }, (_, index) => index + 1).filter((round) => !passed.has(round));
  }

  /** Returns the failed attempts, including those of rounds that passed later. */
  failures({ name }: Trial): Entry[] {
    return this.#entries.filter(({ trial, failure }) => trial === name && failure !== undefined);
  }

  /** Formats a summary of a trial's results. */
  report(trial: Trial): string[] {
    const [passed, failures] = [this.#passed(trial), this.failures(trial)];
    const names = new Set(passed.flatMap(({ figures }) => Object.keys(figures)));
    return [
      `${trial.name}: ${trial.about}`,
      `  ${passed.length} passed, ${failures.length} failed, ${
        this.remainingRounds(trial).length
      } to go`,
      ...[...names].map((name) => {
        const all = passed.flatMap(({ figures }) => figures[name] ?? []).sort((a, b) => a - b);
        const median = (all[(all.length - 1) >> 1]! + all[all.length >> 1]!) / 2;
        return `  ${name}: median ${median.toFixed(1)} s, at most ${all.at(-1)!.toFixed(1)} s`;
      }),
      ...failures.map(({ round, failure }) => `  round ${round}: ${failure}`),
    ];
  }

  #passed({ name }: Trial): Entry[] {
    return this.#entries.filter(({ trial, failure }) => trial === name && failure === undefined);
  }
}
