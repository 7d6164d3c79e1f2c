/**
 * Parses `keepalived.conf`, including the preprocessing that lets all nodes share one file.
 * `$NAME=value` defines a substitution, and a line that begins with `@main` applies only to the
 * node with that configuration ID.
 */

import { type Dialect, readBlocks, readWithIncludes } from "../tree/blocks.ts";
import { type Item, refuse, type SourceFile } from "../tree/item.ts";

const KEEPALIVED: Dialect = {
  name: "keepalived",
  end: "\n",
  token: /[#!].*|\{[{%]|<%|(?:"(?:[^"\\\n]|\\.)*"|'[^'\n]*'|\$\{\w+\}|[^\s{}"'#!])+|[{}\n"']/g,
};

/** Definitions can refer to each other, so their expansion is limited. */
const MAX_ROUNDS = 10;
const MAX_LENGTH = 10_000;

/** The IDs in the conditions of a file and its includes, in the order of their first appearance. */
export function configIds(main: SourceFile): readonly string[] {
  const files = new Set([main]);
  const ids = new Set<string>();
  for (const { text, includes } of files) {
    for (const [, id = ""] of text.matchAll(/^[ \t]*@\^?([\w.-]+)\s/gm)) ids.add(id);
    for (const file of [...includes?.values() ?? []].flat()) files.add(file);
  }
  return [...ids];
}

/** The include patterns that any node follows. */
export function keepalivedIncludes({ text }: SourceFile): readonly string[] {
  const include = /^[ \t]*(?:@\S+[ \t]+)?include[abmrw]?[ \t]+"?([^\s"]+)/gm;
  return [...text.matchAll(include)].map(([, pattern = ""]) => pattern);
}

/** Parses the configuration as the node with this ID reads it. */
export function readKeepalived(main: SourceFile, id: string | undefined): Item {
  const definitions = new Map(id === undefined ? [] : [["_INSTANCE", id]]);
  return readWithIncludes(main, (file) => {
    const lines = file.text.split("\n").map((line, index) =>
      preprocess(line.trim(), id, definitions) ??
        refuse({ file: file.name, line: index + 1 }, "multi-line definitions are not supported")
    );
    return readBlocks({ ...file, text: lines.join("\n") }, KEEPALIVED);
  });
}

/** The line after preprocessing, or undefined if it begins a definition of several lines. */
function preprocess(
  line: string,
  id: string | undefined,
  definitions: Map<string, string>,
): string | undefined {
  const filled = (text: string): string => {
    for (let round = 0; round < MAX_ROUNDS && text.length < MAX_LENGTH; round++) {
      const before = text;
      text = text.replace(
        /\$(?:\{(\w+)\}|(\w+)(?=\s|$))/g,
        (whole, inBraces, bare) => definitions.get(inBraces ?? bare) ?? whole,
      );
      if (text === before) break;
    }
    return text;
  };
  const condition = /^@(\^?)([\w.-]+)\s+/;
  const own = /^\$\w+=/.test(line) || condition.test(line) ? line : filled(line);
  const [prefix = "", not, wanted] = condition.exec(own) ?? [];
  if (wanted !== undefined && (wanted === id) === (not === "^")) return "";
  const rest = own.slice(prefix.length);
  const [, name, value = ""] = /^\$(\w+)=(.*)$/.exec(rest) ?? [];
  if (name === undefined) return filled(rest);
  definitions.set(name, value.trim().slice(0, MAX_LENGTH));
  return value.endsWith("\\") ? undefined : "";
}
