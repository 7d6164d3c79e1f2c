/**
 * Converts TOML text into a tree in which every value has its line, column and key path. The parser
 * produces a syntax tree in file order. This module gives dotted keys, `[tables]` and inline tables
 * a single representation.
 *
 * @module
 */

import { type AST, ParseError, parseTOML } from "toml-eslint-parser";
import type { Place, Problems } from "./problem.ts";
import { tooDeepAt } from "./toml_brackets.ts";
import { placed, syntaxFault } from "./toml_syntax.ts";

/** A TOML value with its position in the file. */
export type TomlValue = TomlScalar | TomlArray | TomlTable;

/** A string, number, boolean or date. */
export type TomlScalar =
  & { readonly at: Place }
  & (
    | { readonly kind: "string"; readonly value: string }
    | { readonly kind: "integer" | "float"; readonly value: number }
    | { readonly kind: "boolean"; readonly value: boolean }
    | { readonly kind: "date"; readonly value: Date }
  );

/** An array, or the tables of a `[[header]]`. */
export interface TomlArray {
  readonly kind: "array";
  readonly at: Place;
  readonly items: TomlValue[];
}

/** A table that was written with a header, inline, or with dotted keys. */
export interface TomlTable {
  readonly kind: "table";
  readonly at: Place;
  /** The entries in file order. */
  readonly entries: Map<string, TomlEntry>;
}

/** One entry of a table. `at` is the position of its key. */
export interface TomlEntry {
  readonly at: Place;
  readonly value: TomlValue;
}

type KeyNode = AST.TOMLBare | AST.TOMLQuoted;

/** Deeper nesting is refused: no configuration needs it, and the tree is walked by recursion. */
const MAX_DEPTH = 32;
/**
 * The nesting depth that the parser can safely handle. Deeper input is rejected before parsing, so
 * its error cannot name the key.
 */
const PARSER_DEPTH = 256;
const TOO_DEEP = `nested too deeply; at most ${MAX_DEPTH} levels are supported`;

/**
 * Parses TOML 1.1, in which an inline table may span several lines. After a syntax error, it
 * records a problem and returns undefined.
 */
export function readToml(written: string, problems: Problems): TomlTable | undefined {
  // Some editors end lines with a bare carriage return.
  const text = written.includes("\n") ? written : written.replaceAll("\r", "\n");
  // The parser is recursive, so it must not see nesting that would overflow the stack.
  const deep = tooDeepAt(text, PARSER_DEPTH);
  if (deep !== undefined) {
    const { at, message } = placed(text, { index: deep, message: TOO_DEEP });
    problems.error(at, message);
    return undefined;
  }
  let program: AST.TOMLProgram;
  try {
    program = parseTOML(text, { tomlVersion: "1.1" });
  } catch (error) {
    if (!(error instanceof ParseError)) throw error;
    const { at, message } = syntaxFault(text, error);
    problems.error(at, message);
    return undefined;
  }
  return new TreeBuilder(problems).build(program);
}

class TreeBuilder {
  readonly #problems: Problems;

  constructor(problems: Problems) {
    this.#problems = problems;
  }

  build(program: AST.TOMLProgram): TomlTable {
    const root = newTable({ line: 1, column: 1, key: "" });
    for (const node of program.body[0].body) {
      if (node.type === "TOMLKeyValue") this.#addKeyValue(root, node, 1);
      else this.#addHeader(root, node);
    }
    return root;
  }

  #addHeader(root: TomlTable, node: AST.TOMLTable): void {
    const keys = node.key.keys;
    if (keys.length > MAX_DEPTH) return this.#tooDeep(placeOf(node, ""));
    let table = root;
    for (const [index, key] of keys.entries()) {
      const last = index === keys.length - 1;
      table = last && node.kind === "array" ? appendTable(table, key) : childTable(table, key);
    }
    for (const child of node.body) this.#addKeyValue(table, child, keys.length);
  }

  #addKeyValue(into: TomlTable, node: AST.TOMLKeyValue, depth: number): void {
    const keys = node.key.keys;
    if (depth + keys.length > MAX_DEPTH) return this.#tooDeep(placeOf(node, into.at.key));
    let table = into;
    for (const key of keys.slice(0, -1)) table = childTable(table, key);
    const last = keys[keys.length - 1] as KeyNode;
    const path = join(table.at.key, nameOf(last));
    const value = this.#value(node.value, path, depth + keys.length);
    if (value !== undefined) {
      table.entries.set(nameOf(last), { at: placeOf(last, path), value });
    }
  }

  #value(node: AST.TOMLContentNode, path: string, depth: number): TomlValue | undefined {
    const at = placeOf(node, path);
    if (depth > MAX_DEPTH) {
      this.#tooDeep(at);
      return undefined;
    }
    switch (node.type) {
      case "TOMLArray":
        return {
          kind: "array",
          at,
          items: node.elements
            .map((element, index) => this.#value(element, `${path}[${index}]`, depth + 1))
            .filter((item) => item !== undefined),
        };
      case "TOMLInlineTable": {
        const table = newTable(at);
        for (const child of node.body) this.#addKeyValue(table, child, depth + 1);
        return table;
      }
      case "TOMLValue":
        return scalar(node, at);
    }
  }

  #tooDeep(at: Place): void {
    this.#problems.error(at, TOO_DEEP);
  }
}

function scalar(node: AST.TOMLValue, at: Place): TomlScalar {
  switch (node.kind) {
    case "string":
      return { kind: "string", at, value: node.value };
    case "integer":
    case "float":
      return { kind: node.kind, at, value: node.value };
    case "boolean":
      return { kind: "boolean", at, value: node.value };
    default:
      return { kind: "date", at, value: node.value };
  }
}

function newTable(at: Place): TomlTable {
  return { kind: "table", at, entries: new Map() };
}

/**
 * Returns the table under a key, and creates it if necessary. For an array of tables, it returns
 * the last one.
 */
function childTable(parent: TomlTable, key: KeyNode): TomlTable {
  const existing = parent.entries.get(nameOf(key))?.value;
  const table = existing?.kind === "array" ? existing.items.at(-1) : existing;
  if (table !== undefined) {
    if (table.kind !== "table") {
      throw new Error(`TOML parser let ${table.at.key} be both ${table.kind} and table`);
    }
    return table;
  }
  const at = placeOf(key, join(parent.at.key, nameOf(key)));
  const made = newTable(at);
  parent.entries.set(nameOf(key), { at, value: made });
  return made;
}

function appendTable(parent: TomlTable, key: KeyNode): TomlTable {
  const existing = parent.entries.get(nameOf(key))?.value;
  const at = placeOf(key, join(parent.at.key, nameOf(key)));
  const array: TomlArray = existing?.kind === "array" ? existing : { kind: "array", at, items: [] };
  if (array !== existing) parent.entries.set(nameOf(key), { at, value: array });
  const table = newTable({ ...at, key: `${at.key}[${array.items.length}]` });
  array.items.push(table);
  return table;
}

function nameOf(key: KeyNode): string {
  return key.type === "TOMLBare" ? key.name : key.value;
}

function placeOf(node: { readonly loc: AST.SourceLocation }, key: string): Place {
  return { line: node.loc.start.line, column: node.loc.start.column + 1, key };
}

function join(path: string, name: string): string {
  const quoted = /^[A-Za-z0-9_-]+$/.test(name) ? name : JSON.stringify(name);
  return path === "" ? quoted : `${path}.${quoted}`;
}
