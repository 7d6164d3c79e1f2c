/** Changes single values in TOML text, and preserves the comments and layout of the rest. */
import { type AST, getStaticTOMLValue, parseTOML } from "toml-eslint-parser";
import { tomlKey, tomlString } from "../../base/quote.ts";

/** The keys that lead to a value. */
export type Path = readonly string[];
type Table = Readonly<Record<string, unknown>>;

/** A table with a header, or a key with its value. */
interface Entry {
  readonly path: Path;
  readonly node: AST.TOMLTable | AST.TOMLKeyValue;
}

const parse = (text: string) => parseTOML(text, { tomlVersion: "1.1" });
const startsWith = (path: Path, start: Path) => start.every((key, index) => path[index] === key);
const dotted = (path: Path) => path.map(tomlKey).join(".");

/** The content of a document. Throws a SyntaxError if it is invalid. */
export function valuesIn(text: string): Table {
  return getStaticTOMLValue(parse(text));
}

/** The value that these keys lead to, if there is one. */
export function valueAt(text: string, path: Path): unknown {
  return path.reduce<unknown>(
    (value, key) => isTable(value) ? value[key] : undefined,
    valuesIn(text),
  );
}

/** Whether a value is a table. */
export function isTable(value: unknown): value is Table {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** Sets, adds or, if it is undefined, removes a value. */
export function withValue(text: string, path: Path, value: unknown): string {
  const splice = (from: number, to: number, part = "") =>
    text.slice(0, from) + part + text.slice(to);
  const entries = entriesIn(parse(text).body[0].body, []);
  const old = entries.find((each) => startsWith(each.path, path));
  if (old !== undefined) {
    const { node, node: { range: [from, to] } } = old;
    if (node.type === "TOMLKeyValue" && old.path.length === path.length && value !== undefined) {
      return splice(...node.value.range, written(value));
    }
    const separator = /^[ \t]*,?[ \t]*(#.*)?\r?\n?/.exec(text.slice(to))![0];
    return withValue(splice(from, to + separator.length), path, value);
  }
  if (value === undefined) return text;
  const [parent] = entries.filter((each) => startsWith(path, each.path))
    .sort((a, b) => b.path.length - a.path.length);
  const line = `${dotted(path.slice(parent?.path.length))} = ${written(value)}`;
  if (parent === undefined) {
    return isTable(value)
      ? `${text.trimEnd()}\n\n[${dotted(path)}]\n${pairsOf(value).join("\n")}\n`
      : `${line}\n${text}`;
  }
  if (parent.node.type === "TOMLKeyValue") {
    const table = parent.node.value as AST.TOMLInlineTable;
    const end = table.body.at(-1)?.range[1] ?? table.range[0] + 1;
    return splice(end, end, `${table.body.length > 0 ? "," : ""} ${line}`);
  }
  const end = `${text}\n`.indexOf("\n", parent.node.range[1]) + 1;
  return splice(end, end, `${end > text.length ? "\n" : ""}${line}\n`);
}

function entriesIn(nodes: readonly Entry["node"][], parent: Path): Entry[] {
  return nodes.flatMap((node) => {
    const path = [...parent, ...getStaticTOMLValue(node.key)];
    const content = node.type === "TOMLTable" ? node : node.value;
    return [{ path, node }, ..."body" in content ? entriesIn(content.body, path) : []];
  });
}

function pairsOf(table: Table): string[] {
  return Object.entries(table).map(([key, value]) => `${tomlKey(key)} = ${written(value)}`);
}

function written(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(written).join(", ")}]`;
  if (isTable(value)) return `{ ${pairsOf(value).join(", ")} }`;
  return typeof value === "string" ? tomlString(value) : String(value);
}
