/**
 * Explains TOML syntax errors and suggests a fix. The parser reports only what it expected at a
 * position, whereas users need to know what is wrong with the text they typed.
 */
import type { ParseError } from "toml-eslint-parser";
import type { Place } from "./problem.ts";
import { commaBefore, type ErrorAtOffset, unclosedBefore } from "./toml_brackets.ts";

/** The description and position of a syntax error. */
export interface SyntaxFault {
  readonly at: Place;
  readonly message: string;
}

/** Clearer replacements for some of the parser's messages. */
const PLAIN_WORDS: Readonly<Record<string, string>> = {
  "Unspecified values are invalid": "the value after the equals sign is missing",
  "Expected equal (=) token": "a key must be followed by = and a value",
  "Defining a key multiple times is invalid":
    "this key or table is defined twice; keep one of the two",
  "Unterminated string constant": "this string has no closing quote",
  "Unterminated array": "this array has no closing ]",
  "Unterminated inline table": "this inline table has no closing }",
  "Unexpected character":
    "invalid TOML at this position; strings need quotes, and comments start with #",
  "Unexpected token":
    "invalid TOML at this position; strings need quotes, and comments start with #",
  "Must be a newline": "only one key is allowed per line; start a new line at this position",
};

/** The parser's messages after a table header that lacks its `]`. */
const OPEN_HEADER = [
  "Unterminated table-key",
  "The key, equals sign, and value must be on the same line",
];

const NO_COMMA = "Expected comma (,) token";

/** Typographic quotation marks, which come from word processors and web pages. */
const TYPOGRAPHIC_QUOTE = /[\u00ab\u00bb\u2018-\u201f\u2039\u203a]/;
/** Unicode characters that look like a space or are invisible. */
const SPECIAL_SPACE = /[\u00a0\u1680\u2000-\u200d\u202f\u205f\u2060\u3000\ufeff]/;
const KEY = /^\s*([\w.-]+)\s*/;
/** The boolean words of other file formats, with their TOML equivalents. */
const BOOLEAN_WORDS: Readonly<Record<string, string>> = {
  yes: "true",
  on: "true",
  no: "false",
  off: "false",
};

/**
 * Determines the cause of a syntax error. The parser notices a missing value or an unclosed header
 * only on the next line, so these errors are moved back to their own line.
 */
export function syntaxFault(text: string, error: ParseError): SyntaxFault {
  const lines = text.split(/\r?\n/);
  const line = lines[error.lineNumber - 1] ?? "";
  const previous = lines[error.lineNumber - 2] ?? "";
  const at = (column: number) => ({ line: error.lineNumber, column: column + 1, key: "" });
  if (line.slice(0, error.column).trim() === "") {
    const endOfPrevious = { line: error.lineNumber - 1, column: previous.length + 1, key: "" };
    if (/=\s*(#.*)?$/.test(previous)) {
      const message = /^\s*["'{][^=]*(,|$)/.test(line)
        ? "a value must begin on the same line as its equals sign; join this line and the next"
        : "the value after the equals sign is missing";
      return { at: endOfPrevious, message };
    }
    if (/^\s*\[[^\]]*$/.test(previous) && OPEN_HEADER.includes(error.message)) {
      return { at: endOfPrevious, message: "this table header has no closing ]" };
    }
  }
  // Do not match brackets after an unterminated string, because those inside it would be counted.
  const unclosed = /string/.test(error.message) ? undefined : unclosedBefore(text, error.index);
  if (unclosed !== undefined) return placed(text, unclosed);
  if (error.message === NO_COMMA) return placed(text, commaBefore(text, error.index));
  const typed = commonMistake(line);
  if (typed !== undefined) return { at: at(typed.column), message: typed.message };
  return { at: at(error.column), message: PLAIN_WORDS[error.message] ?? error.message };
}

/** Converts an index in the text into a line and a column. */
export function placed(text: string, { index, message }: ErrorAtOffset): SyntaxFault {
  const lines = text.slice(0, index).split("\n");
  return { at: { line: lines.length, column: lines.at(-1)!.length + 1, key: "" }, message };
}

/**
 * Recognizes common mistakes in a line, such as pasted Markdown, typographic quotes and unquoted
 * strings.
 */
function commonMistake(
  line: string,
): { readonly column: number; readonly message: string } | undefined {
  if (line.trimStart().startsWith("```")) {
    return {
      column: line.indexOf("`"),
      message: "``` is Markdown, not TOML; remove this line",
    };
  }
  // Ignore strings and comments, which may contain any character.
  const code = line.replace(/"(?:\\.|[^"\\])*"|'[^']*'|#.*$/g, (part) => " ".repeat(part.length));
  const quote = code.search(TYPOGRAPHIC_QUOTE);
  if (quote >= 0) {
    return {
      column: quote,
      message: `${line[quote]} is not a valid quotation mark in TOML; use straight quotes: "…"`,
    };
  }
  const space = code.search(SPECIAL_SPACE);
  if (space >= 0) {
    const message =
      "this is a no-break space or another special space character; replace it with a plain space";
    return { column: space, message };
  }
  const [start = "", key = ""] = KEY.exec(line) ?? [];
  if (key === "") return undefined;
  const sign = line[start.length];
  const rest = line.slice(start.length + 1).replace(/\s+#.*$/, "").trim();
  if (sign === ":" && rest !== "") {
    const value = /^["'[{]/.test(rest) ? rest.replace(/,$/, "") : valueOf(rest);
    return {
      column: start.length,
      message: `a key must be followed by =; write ${key} = ${value}`,
    };
  }
  if (sign !== "=" || !/^[^"'[{#=]+$/.test(rest)) return undefined;
  const column = line.indexOf(rest, start.length);
  const word = valueOf(rest);
  const what = word.startsWith('"') ? "a string needs quotes" : `${rest} is not a valid TOML value`;
  return { column, message: `${what}; write ${key} = ${word}` };
}

/** Suggests the TOML spelling of a value that was written without quotes. */
function valueOf(rest: string): string {
  const word = rest.toLowerCase();
  if (word === "true" || word === "false") return word;
  return BOOLEAN_WORDS[word] ?? (/^\d+$/.test(rest) ? String(Number(rest)) : JSON.stringify(rest));
}
