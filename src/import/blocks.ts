/**
 * Parses the nested block syntax, `word word { … }`, of DRBD, keepalived and corosync files.
 *
 * @module
 */

import { ImportError, type SourceFile } from "./draft.ts";

/** A parameter, or a section with what is in it. */
export interface Statement {
  readonly words: readonly string[];
  readonly line: number;
  readonly file: SourceFile;
  body?: readonly Statement[];
}

/** How the formats differ. */
export interface Dialect {
  /** What ends a parameter: DRBD has semicolons, the others a line each. */
  readonly end: ";" | "\n";
  /** Characters that begin a comment. */
  readonly comment: string;
}

/** Quotes are taken off: a text in quotes is one word. */
export function readBlocks(file: SourceFile, { end, comment }: Dialect): readonly Statement[] {
  const { text, name } = file;
  const stack: { statements: Statement[]; line: number }[] = [{ statements: [], line: 1 }];
  let words: string[] = [];
  let line = 1;
  let began = 1;
  const finish = () => {
    if (words.length > 0) stack.at(-1)!.statements.push({ words, line: began, file });
    words = [];
  };
  const token = /"((?:[^"\\]|\\.)*)"|[{};\n]|[^\S\n]+|[^\s{};"]+|"/gy;
  for (let match = token.exec(text); match !== null; match = token.exec(text)) {
    const [word, inQuotes] = match;
    if (inQuotes !== undefined) {
      if (words.length === 0) began = line;
      words.push(inQuotes.replace(/\\(.)/g, "$1"));
      line += word.split("\n").length - 1;
    } else if (word === '"') {
      throw new ImportError(`${name}:${line}: this quotation mark is never closed`);
    } else if (comment.includes(word[0]!)) {
      const newline = text.indexOf("\n", match.index);
      token.lastIndex = newline < 0 ? text.length : newline;
    } else if (word === "{") {
      // keepalived allows the brace on a line of its own.
      const last = stack.at(-1)!.statements.at(-1);
      if (words.length === 0 && (last === undefined || last.body !== undefined)) {
        throw new ImportError(`${name}:${line}: this { has no section name before it`);
      }
      finish();
      const statements: Statement[] = [];
      stack.at(-1)!.statements.at(-1)!.body = statements;
      stack.push({ statements, line });
    } else if (word === "}") {
      finish();
      if (stack.length === 1) throw new ImportError(`${name}:${line}: this } has no matching {`);
      stack.pop();
    } else if (word === ";" && end === ";") {
      finish();
    } else if (word === "\n") {
      if (end === "\n") finish();
      line++;
    } else if (word.trim() !== "") {
      if (words.length === 0) began = line;
      words.push(word);
    }
  }
  finish();
  if (stack.length === 1) return stack[0]!.statements;
  throw new ImportError(
    `${name}:${stack.at(-1)!.line}: the section that begins here is not closed`,
  );
}

/** The sections and parameters of this name. */
export function named(statements: readonly Statement[], name: string): readonly Statement[] {
  return statements.filter(({ words }) => words[0] === name);
}

/** The words after the name of the last parameter of this name, which is the one that counts. */
export function valueOf(statements: readonly Statement[], name: string): string | undefined {
  const last = named(statements, name).findLast(({ body }) => body === undefined);
  return last?.words.slice(1).join(" ");
}
