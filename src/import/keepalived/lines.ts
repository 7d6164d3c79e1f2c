/**
 * Parses `keepalived.conf`, including the preprocessing that lets all nodes share one file.
 * `$NAME=value` defines a substitution, and a line that begins with `@main` applies only to the
 * node with that configuration ID. As in `read_line` of keepalived's `lib/parser.c`, one pass
 * substitutes and includes, because a pattern can use a variable that an included file defines.
 */

import {
  type Dialect,
  isInclude,
  MAX_INCLUSIONS,
  NO_SUCH_FILE,
  readBlocks,
} from "../tree/blocks.ts";
import {
  type Item,
  MAX_DEPTH,
  type Place,
  refuse,
  refuseDepth,
  type SourceFile,
} from "../tree/item.ts";

const KEEPALIVED: Dialect = {
  name: "keepalived",
  end: "\n",
  token: /[#!].*|\{[{%]|<%|(?:"(?:[^"\\\n]|\\.)*"|'[^'\n]*'|\$\{\w+\}|[^\s{}"'#!])+|[{}\n"']/g,
};

/** Definitions can refer to each other, so their expansion is limited. */
const MAX_ROUNDS = 10;
const MAX_LENGTH = 10_000;

/** Far more configuration IDs than a cluster can have nodes. */
const MAX_IDS = 65;

const QUOTED_OR_COMMENT = /("(?:[^"\\]|\\.)*"|'[^']*')|[#!].*/g;
const CONDITION = /^@(\^?)([\w.-]+)\s+/;
const INCLUDE = /^(?<before>[^"']*[{}])?\s*include[abmrw]?\s+"?(?<pattern>[^"]+)"?$/;

/** The configuration as one node reads it. */
export interface Reading {
  /** The node's configuration ID, if the conditions name it. */
  readonly id: string | undefined;
  readonly root: Item;
  /** The include statements that found files at a path that does not depend on the main file. */
  readonly absoluteIncludes: readonly Item[];
}

/** Parses a file once for each node that reads it. */
export function readKeepalived(main: SourceFile): Reading[] {
  const ids = new Set<string>();
  const unnamed = new Preprocessor(undefined, ids);
  unnamed.add([main]);
  const readers: Preprocessor[] = [];
  // The set grows while it is iterated, if a file that only one node includes names further IDs.
  for (const id of ids) {
    if (readers.length === MAX_IDS) break;
    const reader = new Preprocessor(id, ids);
    reader.add([main]);
    readers.push(reader);
  }
  // If the conditions name only one node, the other node is the one that they do not name.
  if (readers.length < 2) readers.push(unnamed);
  return readers.map((reader) => reader.parse(main));
}

/** Collects the lines that one node reads, each with its origin. */
class Preprocessor {
  readonly #lines: string[] = [];
  readonly #places: Place[] = [];
  readonly #definitions = new Map<string, string>();
  readonly #missing = new Set<Place>();
  readonly #absolute = new Set<Place>();
  /** The value of `${_PWD}` on the lines that use it. */
  readonly #directories = new Map<Place, string>();
  #inclusions = 0;

  /** @param ids receives the IDs of all conditions */
  constructor(readonly id: string | undefined, readonly ids: Set<string>) {
    if (id !== undefined) this.#definitions.set("_INSTANCE", id);
  }

  /** Adds the last of these files. Each of them includes the next. */
  add(chain: readonly SourceFile[]): void {
    const file = chain.at(-1)!;
    for (const [index, written] of file.text.split("\n").entries()) {
      const place = { file: file.name, line: index + 1 };
      const line = this.#preprocess(written.replace(QUOTED_OR_COMMENT, "$1").trim(), file, place);
      const { before = "", pattern } = INCLUDE.exec(line)?.groups ?? {};
      if (pattern === undefined) this.#emit(line, place);
      else {
        this.#emit(`${before} include ${JSON.stringify(pattern)}`, place);
        this.#include(pattern, chain, place);
      }
    }
  }

  parse(main: SourceFile): Reading {
    const text = this.#lines.join("\n");
    const root = readBlocks({ ...main, text }, KEEPALIVED, (line) => this.#places[line - 1]!);
    const absoluteIncludes: Item[] = [];
    for (const item of root.descendants()) {
      const directory = this.#directories.get(item.place);
      if (isInclude(item)) {
        // The statement must not be mistaken for an entry of the list in which it stands.
        item.parent!.children.splice(item.parent!.children.indexOf(item), 1);
        root.add(item).takeValue();
        if (this.#missing.has(item.place)) item.lose(NO_SUCH_FILE);
        else if (this.#absolute.has(item.place)) absoluteIncludes.push(item);
      } else if (directory !== undefined && !directory.startsWith("/etc/keepalived")) {
        const step =
          `\${_PWD} was replaced with ${directory}; correct the path if the nodes have ` +
          "the file in a different directory";
        item.note(step);
      }
    }
    return { id: this.id, root, absoluteIncludes };
  }

  #emit(line: string, place: Place): void {
    if (line === "") return;
    this.#lines.push(line);
    this.#places.push(place);
  }

  #include(pattern: string, chain: readonly SourceFile[], place: Place): void {
    if (chain.length > MAX_DEPTH) refuseDepth(place);
    const files = chain.at(-1)!.includes?.get(pattern) ?? [];
    if (files.length === 0) this.#missing.add(place);
    if (pattern.startsWith("/") && !this.#directories.has(place)) this.#absolute.add(place);
    for (const file of files.filter((each) => !chain.includes(each))) {
      this.#inclusions++;
      if (this.#inclusions > MAX_INCLUSIONS) refuse(place, "too many files are included");
      this.add([...chain, file]);
    }
  }

  /** The line after substitution. It is empty for a definition, and for a line of another node. */
  #preprocess(line: string, file: SourceFile, place: Place): string {
    const isLiteral = /^\$\w+=/.test(line) || CONDITION.test(line);
    const own = isLiteral ? line : this.#filled(line, file, place);
    const [prefix = "", not, wanted] = CONDITION.exec(own) ?? [];
    if (wanted !== undefined) this.ids.add(wanted);
    if (wanted !== undefined && (wanted === this.id) === (not === "^")) return "";
    const rest = own.slice(prefix.length);
    const [, name, value = ""] = /^\$(\w+)=(.*)$/.exec(rest) ?? [];
    if (name === undefined) return this.#filled(rest, file, place);
    if (value.endsWith("\\")) refuse(place, "multi-line definitions are not supported");
    this.#definitions.set(name, value.trim().slice(0, MAX_LENGTH));
    return "";
  }

  #filled(text: string, { directory }: SourceFile, place: Place): string {
    const valueOf = (name: string): string | undefined => {
      const defined = this.#definitions.get(name);
      if (defined !== undefined || name !== "_PWD" || directory === undefined) return defined;
      this.#directories.set(place, directory);
      return directory;
    };
    for (let round = 0; round < MAX_ROUNDS && text.length < MAX_LENGTH; round++) {
      const before = text;
      text = text.replace(
        /\$(?:\{(\w+)\}|(\w+)(?=\s|$))/g,
        (whole, inBraces, bare) => valueOf(inBraces ?? bare) ?? whole,
      );
      if (text === before) break;
    }
    return text;
  }
}
