/** Splits the line-oriented formats of Heartbeat into words. */

import type { Place, SourceFile } from "./item.ts";

/** A word with its position. */
export interface Word {
  readonly text: string;
  readonly place: Place;
}

/** The words of each line that has any, without comments. A backslash continues a line. */
export function wordLines({ name: file, text }: SourceFile): (readonly [Word, ...Word[]])[] {
  const result: Word[][] = [];
  let isContinued = false;
  for (const [index, line] of text.split("\n").entries()) {
    const code = line.replace(/(^|\s)#.*/, "").trim();
    // A comment between two continued lines does not end the statement.
    if (code === "" && line.includes("#")) continue;
    if (!isContinued) result.push([]);
    isContinued = code.endsWith("\\");
    for (const [text] of (isContinued ? code.slice(0, -1) : code).matchAll(/\S+/g)) {
      result.at(-1)!.push({ text, place: { file, line: index + 1 } });
    }
  }
  return result.filter((words): words is [Word, ...Word[]] => words.length > 0);
}
