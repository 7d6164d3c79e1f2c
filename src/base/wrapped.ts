/** Breaks text into lines. */

/** The width that `status` and `health` do not exceed, except with a very long path in a command. */
export const WIDTH = 100;

/** A quoted command counts as one word, so that it can be copied. */
const WORD = /"bascule [^"\n]{1,70}"\S*|\S+/g;

/**
 * Breaks a text into lines. The first begins with `first`, and the others with `indent`. A word that
 * is longer than a line is split, unless the text is passed as a list of words.
 */
export function wrapped(
  text: string | readonly string[],
  first = "",
  indent = "  ",
  width = WIDTH,
): string[] {
  const splitsWords = typeof text === "string";
  const lines = [];
  let line = first;
  let isEmpty = true;
  for (const word of splitsWords ? text.match(WORD) ?? [] : text) {
    if (!isEmpty && line.length + 1 + word.length > width) {
      lines.push(line);
      line = indent + word;
    } else line += isEmpty ? word : ` ${word}`;
    isEmpty = false;
    while (splitsWords && line.length > width) {
      lines.push(line.slice(0, width));
      line = indent + line.slice(width);
    }
  }
  return [...lines, line];
}
