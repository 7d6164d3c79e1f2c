/** Parses the nested block syntax, `word word { … }`, of DRBD, keepalived and corosync files. */

import {
  Item,
  MAX_DEPTH,
  type Place,
  refuse,
  refuseDepth,
  rootOf,
  type SourceFile,
} from "./item.ts";

/** The lexical rules of one format. */
export interface Dialect {
  /** The name of the format, for messages. */
  readonly name: string;
  /** Matches one token: a comment, a brace, the end of a statement, white space or a word. */
  readonly token: RegExp;
  /** The token that ends a statement. */
  readonly end: ";" | "\n";
  /** Whether a word that begins a line shows that the previous statement should have ended. */
  readonly beginsStatement?: (word: string, words: readonly string[]) => boolean;
}

/**
 * Parses one file. Text in quotes is one word, without the quotes.
 *
 * @param at the origin of each line, if the text was assembled from several files
 */
export function readBlocks(
  file: SourceFile,
  dialect: Dialect,
  at = (line: number): Place => ({ file: file.name, line }),
): Item {
  const root = rootOf(file);
  const open = [root];
  let words: string[] = [];
  let [line, began, last] = [1, 1, 1];
  const finish = () => {
    const [name, ...args] = words;
    if (name !== undefined) open.at(-1)!.add(new Item(name, args, at(began)));
    words = [];
  };
  for (const [token] of file.text.matchAll(dialect.token)) {
    if (token === "{") {
      // keepalived allows the brace on a line of its own.
      finish();
      const section = open.at(-1)!.children.at(-1);
      if (section === undefined || section.isSection) {
        refuse(at(line), "this { has no section name before it");
      }
      if (open.length > MAX_DEPTH) refuseDepth(at(line));
      section.isSection = true;
      open.push(section);
    } else if (token === "}") {
      finish();
      if (open.length === 1) refuse(at(line), "this } has no matching {");
      open.pop();
    } else if (token === dialect.end) {
      finish();
    } else if (isPlaceholder(token, words)) {
      refuse(at(line), "this is a template; import the file that is generated from it");
    } else if (token === '"' || token === "'") {
      refuse(at(line), "this quotation mark is never closed");
    } else if (!/^[\s#!]/.test(token)) {
      if (words.length === 0) began = line;
      else if (line > last && dialect.beginsStatement?.(token, words)) {
        refuse(at(began), `this is not a ${dialect.name} statement, or its semicolon is missing`);
      }
      words.push(unquoted(token));
      last = line;
    }
    if (token.includes("\n")) line += token.split("\n").length - 1;
  }
  finish();
  if (open.length > 1) open.at(-1)!.refuse("the section that begins on this line is not closed");
  return root;
}

/**
 * Whether a token belongs to a template. keepalived's own variables have been replaced before this,
 * and a shell's variables are in quotes. A password may look like anything.
 */
function isPlaceholder(token: string, [statement = ""]: readonly string[]): boolean {
  return ["{{", "{%", "<%"].includes(token) ||
    /^\$([A-Z][A-Z\d_]*|\{[A-Z][A-Z\d_]*\})([/:]|$)/.test(token) &&
      !["auth_pass", "shared-secret"].includes(statement);
}

function unquoted(word: string): string {
  return word.replace(
    /"((?:[^"\\]|\\[^])*)"|'([^']*)'/g,
    (_, double, single) => single ?? double.replace(/\\\n/g, "").replace(/\\(["\\])/g, "$1"),
  );
}

/** Whether a statement includes other files. */
export function isInclude({ name, isSection }: Item): boolean {
  return /^include[abmrw]?$/.test(name) && !isSection;
}

/** More inclusions than this mean that files include each other over and over. */
export const MAX_INCLUSIONS = 2000;

/** The reason for an include statement that matches no file. */
export const NO_SUCH_FILE =
  "no such file exists, so the settings in it are missing from the result";

/** Parses a file with `read`, and inserts each included file after its `include`. */
export function readWithIncludes(main: SourceFile, read: (file: SourceFile) => Item): Item {
  let inclusions = 0;
  const expand = (parent: Item, chain: readonly SourceFile[], depth: number): Item => {
    for (const item of parent.children.splice(0)) {
      if (depth > MAX_DEPTH) refuseDepth(item.place);
      parent.add(expand(item, chain, depth + 1));
      if (!isInclude(item)) continue;
      const files = chain.at(-1)!.includes?.get(item.takeValue()) ?? [];
      if (files.length === 0) item.lose(NO_SUCH_FILE);
      for (const file of files.filter((each) => !chain.includes(each))) {
        if (++inclusions > MAX_INCLUSIONS) item.refuse("too many files are included");
        for (const each of expand(read(file), [...chain, file], depth + 1).children) {
          parent.add(each);
        }
      }
    }
    return parent;
  };
  return expand(read(main), [main], 0);
}
