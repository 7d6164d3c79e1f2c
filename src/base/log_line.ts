/** Makes text from other programs safe for a log or a terminal. */

/**
 * Replaces control characters with spaces, so that the text stays on one line and cannot control a
 * terminal.
 */
export function sanitizeLogLine(text: string): string {
  // deno-lint-ignore no-control-regex
  return text.replace(/[\x00-\x1f\x7f-\x9f]+/g, " ");
}
