/**
 * `deno task graph [FOLDER]` prints the import graph of FOLDER, which is src by default. Files and
 * subfolders are arranged in layers, each above everything that it imports, including types. If
 * there is an import cycle, the task reports it and exits with code 1.
 */
import { filesUnder, importsOf, textOf } from "./source_tree.ts";

/** A folder or file, and what it imports. */
export interface GraphEntry {
  readonly name: string;
  lines: number;
  readonly imports: Set<string>;
}

/** Returns the files and subfolders directly in `folder`, with their imports of each other. */
export function importGraph(folder: string): Map<string, GraphEntry> {
  const nameOf = (path: string) => path.slice(folder.length + 1).split("/")[0]!;
  const entries = new Map<string, GraphEntry>();
  for (const path of filesUnder(folder).filter((each) => /\.[jt]s$/.test(each))) {
    const name = nameOf(path);
    const entry = entries.get(name) ?? { name, lines: 0, imports: new Set<string>() };
    entries.set(name, entry);
    entry.lines += textOf(path).split("\n").length - 1;
    for (const { to } of importsOf(path)) {
      if (to.startsWith(`${folder}/`) && nameOf(to) !== name) entry.imports.add(nameOf(to));
    }
  }
  return entries;
}

/**
 * Sorts the entries into levels, lowest first. Entries that are in an import cycle or depend on one
 * are returned separately.
 */
export function levelsOf(
  entries: ReadonlyMap<string, GraphEntry>,
): {
  readonly levels: readonly (readonly GraphEntry[])[];
  readonly cyclic: readonly GraphEntry[];
} {
  const levels: GraphEntry[][] = [];
  const placed = new Set<string>();
  let left = [...entries.values()];
  for (;;) {
    const next = left.filter(({ imports }) => [...imports].every((name) => placed.has(name)));
    if (next.length === 0) return { levels, cyclic: left };
    levels.push(next);
    for (const { name } of next) placed.add(name);
    left = left.filter((entry) => !next.includes(entry));
  }
}

function line({ name, lines, imports }: GraphEntry): string {
  const below = [...imports].toSorted().join(" ");
  return `  ${name.padEnd(22)} ${String(lines).padStart(6)} lines${below && `  -> ${below}`}`;
}

if (import.meta.main) {
  const folder = (Deno.args[0] ?? "src").replace(/\/$/, "");
  const { levels, cyclic } = levelsOf(importGraph(folder));
  const text = levels.map((entries, level) => [`level ${level + 1}`, ...entries.map(line)]);
  const words = text.toReversed().flat();
  if (cyclic.length > 0) {
    words.unshift("in an import cycle, or depending on one", ...cyclic.map(line));
  }
  // deno-lint-ignore no-console
  console.log([folder, ...words].join("\n"));
  if (cyclic.length > 0) Deno.exitCode = 1;
}
