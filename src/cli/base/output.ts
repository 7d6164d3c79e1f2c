/**
 * Writes lines and tables. Writing is synchronous, so that no output is lost when the process exits
 * immediately afterwards.
 *
 * @module
 */

import { errorMessage, hasErrorCode } from "../../base/errors.ts";
import { CommandError } from "../../base/exit.ts";

/** An output stream, such as `Deno.stdout` or `Deno.stderr`. */
export interface Sink {
  /** Returns the number of bytes written, which may be fewer than requested. */
  writeSync(bytes: Uint8Array): number;
}

/** A write fails if the reader accepts no data for this long. */
const WRITE_TIMEOUT_MS = 10_000;
const RETRY_DELAY_MS = 5;

/** Writes a line to standard output. */
export function printLine(line: string): void {
  writeText(Deno.stdout, line + "\n");
}

/** Writes a line to standard error. A write error is ignored, because it could not be reported. */
export function printError(line: string): void {
  try {
    writeText(Deno.stderr, line + "\n");
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
  }
}

/**
 * Prompts on the terminal, and returns the trimmed answer, or "" at the end of the input. The
 * global `prompt` is avoided because Workers load the same main module and do not have it.
 */
export function askLine(question: string): string {
  writeText(Deno.stderr, question);
  const line = new Uint8Array(256);
  return new TextDecoder().decode(line.subarray(0, Deno.stdin.readSync(line) ?? 0)).trim();
}

/**
 * Writes all of the text. It is not an error if the reader has exited, as in `bascule status | head
 * -1`. If a non-blocking pipe is full, the function waits.
 */
export function writeText(sink: Sink, text: string | Uint8Array): void {
  const bytes = typeof text === "string" ? new TextEncoder().encode(text) : text;
  let written = 0;
  let waited = 0;
  while (written < bytes.length) {
    try {
      written += sink.writeSync(bytes.subarray(written));
      waited = 0;
    } catch (error) {
      // EIO means that the terminal was closed.
      if (error instanceof Deno.errors.BrokenPipe || hasErrorCode(error, "EIO")) return;
      if (!(error instanceof Deno.errors.WouldBlock) || waited >= WRITE_TIMEOUT_MS) {
        const why = errorMessage(error);
        throw new CommandError(`bascule: cannot write the output: ${why}`);
      }
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, RETRY_DELAY_MS);
      waited += RETRY_DELAY_MS;
    }
  }
}

/**
 * Formats a table as a header line and one line per row. Columns are left-aligned and two spaces
 * apart, and trailing spaces are removed. Rows may have fewer cells than the header.
 */
export function formatTable(
  header: readonly string[],
  rows: readonly (readonly string[])[],
): string[] {
  const all = [header, ...rows];
  const widths = header.map((_, column) => Math.max(...all.map((row) => width(row[column] ?? ""))));
  return all.map((row) => {
    const cells = widths.map((columnWidth, column) => {
      const cell = row[column] ?? "";
      return cell + " ".repeat(columnWidth - width(cell));
    });
    return cells.join("  ").trimEnd();
  });
}

function width(cell: string): number {
  return [...cell].length;
}
