/** Converts the output of a program to lines of plain text. */
import { pause } from "../../../os/process/timers.ts";

/** Longest line of output that is passed on, in UTF-16 units; the rest of it is dropped. */
const LINE_MAX = 2_000;
/**
 * The number of lines that are processed before yielding, so that a flood of output does not delay
 * heartbeats.
 */
export const LINES_AT_ONCE = 100;

/**
 * Escape sequences for colours, cursor movements and titles, which a terminal would execute when
 * showing the log.
 */
// deno-lint-ignore no-control-regex
const ESCAPES = /\x1b(?:\[[0-?]*[ -/]*[@-~]|\][^\x07\x1b]*(?:\x07|\x1b\\)|[ -/]*[0-~])/g;
// deno-lint-ignore no-control-regex
const CONTROLS = /[\x00-\x08\x0b-\x1f\x7f-\x9f]+/g;

/** A line as text, without control characters. */
function plain(line: string, longest: number): string {
  return line.replace(ESCAPES, "").replace(CONTROLS, " ").trimEnd().slice(0, longest);
}

/** Splits a byte stream into lines, and omits empty ones. */
export class Lines {
  readonly #decoder = new TextDecoder();
  readonly #longest: number;
  #rest = "";

  constructor(longest = LINE_MAX) {
    this.#longest = longest;
  }

  /** Appends bytes to the buffered text, and returns the non-empty lines that are now complete. */
  add(bytes: Uint8Array): string[] {
    const lines = (this.#rest + this.#decoder.decode(bytes, { stream: true })).split("\n");
    this.#rest = (lines.pop() ?? "").slice(0, this.#longest);
    return lines.map((line) => plain(line, this.#longest)).filter((line) => line !== "");
  }

  /** Returns and clears the unterminated last line, if there is one. */
  takeRest(): string[] {
    return this.add(Uint8Array.of(0x0a));
  }
}

/** Passes on the lines of a stream until it ends. */
export async function forEachLine(
  stream: ReadableStream<Uint8Array>,
  onLine: (line: string) => void,
  longest?: number,
): Promise<void> {
  const lines = new Lines(longest);
  let passed = 0;
  for await (const bytes of stream) {
    for (const line of lines.add(bytes)) {
      if (++passed % LINES_AT_ONCE === 0) await pause(0);
      onLine(line);
    }
    // Yield after a large chunk too, because a flood of output may contain no newline.
    if (bytes.length > LINE_MAX) await pause(0);
  }
  for (const line of lines.takeRest()) onLine(line);
}
