/** Selects the lines of a program's output that are most likely to show why it has failed. */

/** The limits of a selection. `characters` also limits all the output in one part of a heartbeat. */
export const OUTPUT_LIMITS = { lines: 6, line: 240, characters: 600 } as const;

/** Many programs report the error first, and then print a stack trace or shut down verbosely. */
const ERROR = /emerg|fatal|panic|error|exception|fail|cannot|could not|denied|invalid/i;

/** Returns the first errors and the last lines, in their order, with at most `room` characters. */
export function causeLines(
  output: readonly string[],
  room: number = OUTPUT_LIMITS.characters,
): string[] {
  const all = output.map(printable).filter((line) => line !== "");
  const lines = [...new Map(all.map((line) => [withoutFigures(line), line])).values()];
  const errors = lines.filter((line) => ERROR.test(line)).slice(0, OUTPUT_LIMITS.lines / 2);
  const chosen = new Set<string>();
  for (const line of new Set([...lines.slice(-1), ...errors, ...lines.toReversed()])) {
    if (line.length > room || chosen.size === OUTPUT_LIMITS.lines) continue;
    room -= line.length;
    chosen.add(line);
  }
  return lines.filter((line) => chosen.has(line));
}

/** Makes texts equal that differ only in their times, process ids or other numbers. */
export function withoutFigures(text: string): string {
  return text.replace(/\d+/g, "0");
}

function printable(line: string): string {
  const text = line.replace(/\p{Cc}\[[\d;]*m/gu, "").replace(/\p{Cc}+/gu, " ").trim();
  if (text.length <= OUTPUT_LIMITS.line) return text;
  return `${text.slice(0, OUTPUT_LIMITS.line - 1).toWellFormed()}…`;
}
