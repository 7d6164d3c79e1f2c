/**
 * Errors and warnings about a file, with their positions. Parsing continues after a problem, so
 * that `bascule check` can report all problems at once.
 *
 * @module
 */

/** A position in a file, with the path of the key at that position. */
export interface Place {
  /** The line number, starting at 1. 0 refers to the whole file. */
  readonly line: number;
  /** The column number, starting at 1. 0 refers to the whole file. */
  readonly column: number;
  /** As in `nodes.node1.links[0]`; empty where no key is concerned. */
  readonly key: string;
}

/** An error makes the file unusable, a warning does not. */
export type Severity = "error" | "warning";

/** An error or a warning. Its message states what is wrong and how to fix it. */
export interface Problem extends Place {
  readonly severity: Severity;
  readonly message: string;
  /** Set if the file lacks a key, or has too few entries for it. */
  readonly isOmission?: true;
}

/** A valid setting that endangers data. `changes/review.ts` refuses a change that introduces one. */
export interface Hazard {
  readonly kind: "plain-repository" | "open-export" | "local-bind-source" | "early-service";
  /** Identifies the hazard across edits of the file. */
  readonly subject: string;
  /** Absent if the file accepts the hazard explicitly. */
  readonly warning?: Problem;
}

/** The position reported for problems that concern the whole file. */
export const WHOLE_FILE: Place = { line: 0, column: 0, key: "" };

/** Collects problems while a file is read. */
export class Problems {
  readonly hazards: Hazard[] = [];
  readonly #list: Problem[] = [];

  error(at: Place, message: string): void {
    this.#list.push(problemAt("error", at, message));
  }

  /** Records an error that is corrected by adding something. */
  omission(at: Place, message: string): void {
    this.#list.push({ ...problemAt("error", at, message), isOmission: true });
  }

  warning(at: Place, message: string): void {
    this.#list.push(problemAt("warning", at, message));
  }

  /** Records a hazard, and warns of it unless the file accepts it. */
  hazard(at: Place, hazard: Hazard, message: string, isAccepted = false): void {
    if (isAccepted) return void this.hazards.push(hazard);
    const warning = problemAt("warning", at, message);
    this.#list.push(warning);
    this.hazards.push({ ...hazard, warning });
  }

  /** Whether an error, not merely a warning, was recorded. */
  get failed(): boolean {
    return this.#list.some((problem) => problem.severity === "error");
  }

  /** Returns all recorded problems in file order. */
  list(): Problem[] {
    return this.#list.toSorted((a, b) => a.line - b.line || a.column - b.column);
  }
}

function problemAt(severity: Severity, { line, column, key }: Place, message: string): Problem {
  return { severity, line, column, key, message };
}

/**
 * Formats a problem as `FILE:LINE:COLUMN: KEY: MESSAGE`, omitting the parts that it does not have.
 * The message of a warning is prefixed with `warning: `.
 */
export function formatProblem(file: string, problem: Problem): string {
  const where = problem.line === 0 ? file : `${file}:${problem.line}:${problem.column}`;
  const key = problem.key === "" ? "" : `${problem.key}: `;
  const severity = problem.severity === "warning" ? "warning: " : "";
  return `${where}: ${key}${severity}${problem.message}`;
}

/** Refers to another line of the file within a message. */
export function lineReference({ line }: { readonly line: number }): string {
  return `(line ${line})`;
}

/** Removes the text of {@link lineReference} from a message. */
export function withoutLineReference(message: string): string {
  return message.replace(/ \(line \d+\)/g, "");
}
