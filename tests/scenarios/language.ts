/**
 * Parses transcripts, which are text files that record the behaviour of a simulated cluster.
 *
 * A transcript has comments (`# …`), and blocks of a command, perhaps some lines of input, a line
 * `----`, and the output of the command. Blank lines separate blocks.
 *
 *     cut node1
 *     ----
 *
 *     run 3s
 *     ----
 *       4.2  node2  peer-dead   Node node1 is down: …
 */

/** One command of a transcript, with its input and output. */
export interface Block {
  /** The line number of the command, starting at 1. */
  readonly line: number;
  readonly command: string;
  readonly input: readonly string[];
  readonly output: readonly string[];
}

/** One element of a transcript: a comment, a blank line or a command block. */
export type Piece = { readonly text: string } | Block;

const SEPARATOR = "----";

/** Parses a transcript. A syntax error throws with its line number. */
export function parseTranscript(text: string): Piece[] {
  const pieces: Piece[] = [];
  const lines = text.replace(/\n$/, "").split("\n");
  for (let at = 0; at < lines.length; at++) {
    const line = lines[at]!;
    if (line === "" || line.startsWith("#")) {
      pieces.push({ text: line });
      continue;
    }
    const first = at;
    const input: string[] = [];
    for (at++; at < lines.length && lines[at] !== SEPARATOR; at++) {
      if (lines[at] === "") throw new Error(`line ${at + 1}: "${line}" has no ${SEPARATOR} below`);
      input.push(lines[at]!);
    }
    if (at === lines.length) throw new Error(`line ${at}: "${line}" has no ${SEPARATOR} below`);
    const output: string[] = [];
    while (at + 1 < lines.length && lines[at + 1] !== "") output.push(lines[++at]!);
    pieces.push({ line: first + 1, command: line, input, output });
  }
  return pieces;
}

/** The inverse of {@linkcode parseTranscript}. */
export function formatTranscript(pieces: readonly Piece[]): string {
  const lines = pieces.flatMap((piece) =>
    "text" in piece ? [piece.text] : [piece.command, ...piece.input, SEPARATOR, ...piece.output]
  );
  return lines.join("\n") + "\n";
}

/** Converts a duration such as `200ms`, `3s` or `2m` to milliseconds. */
export function parseDuration(text: string): number {
  const [, value, unit] = /^(\d+(?:\.\d+)?)(ms|s|m)$/.exec(text) ?? [];
  if (value === undefined) throw new Error(`"${text}" is not a duration such as 200ms, 3s or 2m`);
  return Number(value) * ({ ms: 1, s: 1000, m: 60_000 } as const)[unit as "ms" | "s" | "m"];
}
