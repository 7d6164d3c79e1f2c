/**
 * Locates missing brackets and commas in TOML text. The parser detects them only at the next token,
 * which is often several lines below the actual error.
 */

/** An error message with its offset in the text. */
export interface ErrorAtOffset {
  readonly index: number;
  readonly message: string;
}

const TEXTS_AND_COMMENTS = /"""[^]*?"""|'''[^]*?'''|"(?:\\.|[^"\\\n])*"|'[^'\n]*'|#.*/g;
const CLOSING: Readonly<Record<string, string>> = { "[": "]", "{": "}" };

/** Finds an array or inline table that begins before `index` and is never closed. */
export function unclosedBefore(text: string, index: number): ErrorAtOffset | undefined {
  const code = codeOf(text);
  const count = (sign: string) => code.split(sign).length;
  const lacking = ["[", "{"].filter((sign) => count(sign) > count(CLOSING[sign]!));
  const open: number[] = [];
  for (const { 0: sign, index: at } of code.matchAll(/[[\]{}]/g)) {
    if (sign in CLOSING) open.push(at);
    else if (CLOSING[code[open.at(-1) ?? -1] ?? ""] === sign) open.pop();
    else break;
  }
  const at = open.findLast((at) => at < index && lacking.includes(code[at]!));
  // An outermost bracket that does not follow "=" begins a table header, not a value.
  if (at === undefined || at === open[0] && !code.slice(0, at).trimEnd().endsWith("=")) return;
  const what = code[at] === "[" ? "array" : "inline table";
  return { index: at, message: `this ${what} has no closing ${CLOSING[code[at]!]}` };
}

/** The index of the first bracket that is nested more than `limit` levels deep. */
export function tooDeepAt(text: string, limit: number): number | undefined {
  let depth = 0;
  for (const { 0: sign, index } of codeOf(text).matchAll(/[[\]{}]/g)) {
    depth = Math.max(0, depth + (sign in CLOSING ? 1 : -1));
    if (depth > limit) return index;
  }
  return undefined;
}

/** Reports a missing comma after the last value before `index`. */
export function commaBefore(text: string, index: number): ErrorAtOffset {
  return {
    index: codeOf(text).slice(0, index).trimEnd().length,
    message: "a comma is missing here",
  };
}

/** Blanks out comments and strings, while preserving all offsets. */
function codeOf(text: string): string {
  return text.replace(
    TEXTS_AND_COMMENTS,
    (part) => (part[0] === "#" ? " " : "x").repeat(part.length),
  );
}
