/** The log of a soak test, its findings and its counts. */
import type { Finding, Result, Settings } from "./settings.ts";

/** Records what happens to one cluster. */
export class Report implements Result {
  lastRound: number;
  readonly findings: Finding[] = [];
  readonly counts: Record<string, number> = {};
  /** During sabotage, findings are expected. This set then collects the names of their checkers. */
  provoked: Set<string> | undefined;
  readonly #logs: string;

  constructor({ logs, firstRound }: Settings) {
    this.#logs = logs;
    this.lastRound = firstRound;
  }

  /** Appends a line to the log. */
  log(text: string): void {
    const line = `${new Date().toISOString()} round ${this.lastRound}: ${text}\n`;
    Deno.writeTextFileSync(`${this.#logs}/soak.log`, line, { append: true });
  }

  /** Logs a line and prints it. */
  print(text: string): void {
    this.log(text);
    // deno-lint-ignore no-console -- the progress of a long run
    console.log(`round ${this.lastRound}: ${text}`);
  }

  /** Adds one to a count. */
  count(what: string): void {
    this.counts[what] = (this.counts[what] ?? 0) + 1;
  }

  /** Records the first finding of a checker in a round, and returns whether this was the first. */
  find(checker: string, text: string): boolean {
    if (this.provoked !== undefined) {
      if (!this.provoked.has(checker)) this.log(`provoked ${checker}: ${text}`);
      this.provoked.add(checker);
      return false;
    }
    const round = this.lastRound;
    if (this.findings.some((it) => it.round === round && it.checker === checker)) return false;
    this.findings.push({ round, checker, text });
    this.print(`FINDING ${checker}: ${text}`);
    return true;
  }
}
