/** Masks configured values in the output of other commands, which wrap and shorten their lines. */
import type { Config } from "../../config/types.ts";
import { secretLines } from "../../resource/output_secrets.ts";

/** Scripts take these words as arguments, and most messages would be unreadable without them. */
const VERBS = ["start", "stop", "status", "restart", "reload"];
/** A shortened line must have kept this many characters of a value for it to be recognized. */
const HEAD_LENGTH = 4;
/** The indentation that follows a break within a long word. */
const BREAK = /\n +/y;
const BLANKS = /\s+/y;
const LETTER = /\p{L}/u;

/** Returns a function that masks the values, except for the names that a report shows anyway. */
export function valueMask(values: readonly string[], config?: Config): (text: string) => string {
  const { nodes = [], groups = [], volumes = [] } = config ?? {};
  const shown = [...VERBS, ...[...nodes, ...groups, ...volumes].map(({ name }) => name)];
  const secrets = secretLines(values).filter((value) => !shown.includes(value));
  return (text) => secrets.reduce(masked, text);
}

function masked(text: string, value: string): string {
  const isWord = /^\p{L}+$/u.test(value);
  let result = "";
  let copied = 0;
  for (let at = text.indexOf(value[0]!); at >= 0; at = text.indexOf(value[0]!, at + 1)) {
    const end = at < copied ? null : endOf(text, at, value);
    if (end === null || isWord && LETTER.test(`${text[at - 1] ?? ""}${text[end] ?? ""}`)) continue;
    result += `${text.slice(copied, at)}…`;
    copied = end;
  }
  return result + text.slice(copied);
}

/** Returns the end of the value that begins at `start`, or null if the text there is another one. */
function endOf(text: string, start: number, value: string): number | null {
  let at = start;
  for (let index = 0; index < value.length; index++) {
    const gap = value[index] === " " ? BLANKS : BREAK;
    gap.lastIndex = at;
    if (gap.test(text)) {
      at = gap.lastIndex;
      if (gap === BLANKS) continue;
    }
    if (text[at] === value[index]) at++;
    else return text[at] === "…" && index >= HEAD_LENGTH ? at + 1 : null;
  }
  return at;
}
