/** Writes text for the man(7) macros of roff. */

/** Characters that roff would interpret, or would typeset as a different character: groff_char(7). */
const ESCAPES: Readonly<Record<string, string>> = {
  "\\": "\\e",
  "-": "\\-",
  '"': "\\(dq",
  "'": "\\(aq",
  "`": "\\(ga",
  "^": "\\(ha",
  "~": "\\(ti",
};

/** Escapes a part of a line, and keeps its spaces. */
export function escaped(text: string): string {
  const byNumber = (char: string) =>
    `\\[u${char.codePointAt(0)!.toString(16).toUpperCase().padStart(4, "0")}]`;
  return text.replace(/[\\"'`^~-]|[^ -~]/gu, (char) => ESCAPES[char] ?? byNumber(char));
}

/** Turns escaped text into a line that roff does not read as a request. */
export function textLine(text: string): string {
  return text.replace(/^\./, "\\&.");
}

/** A line of roff that displays `text` literally. */
export function roff(text: string): string {
  return textLine(escaped(text.trim().replace(/\s+/g, " ")));
}

/** The first lines of a manual page, up to and including its NAME section. */
export function pageHead(
  { name, section, summary }: { name: string; section: number; summary: string },
  version: string,
  date: Date,
): string[] {
  const day = date.toISOString().slice(0, 10);
  return [
    `.TH ${name.toUpperCase()} ${section} ${day} "bascule ${roff(version)}"`,
    // No hyphenation and no justification, so that names and paths can be copied and searched for.
    ".nr HY 0",
    ".ds AD l",
    ".nh",
    ".ad l",
    ".SH NAME",
    `${name} \\- ${summary}`,
  ];
}

/** An indented paragraph under a bold term. */
export function item([term, text]: readonly [string, string]): string[] {
  return [".TP", `\\fB${roff(term)}\\fR`, roff(text)];
}
