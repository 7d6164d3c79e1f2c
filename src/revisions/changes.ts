/** Compares revisions as they are written, so that the result names the keys of the file. */
import { canonical } from "../config/syntax/canonical.ts";
import { isTable, valuesIn } from "../config/syntax/toml_edit.ts";
import { digestIn, type Revision } from "./revision.ts";

/** The values of a file by their dotted keys. */
type Settings = ReadonlyMap<string, unknown>;

function settingsIn(text: string): Settings {
  const flat = (path: string, value: unknown): [string, unknown][] =>
    isTable(value)
      ? Object.entries(value).flatMap(([key, inner]) => flat(`${path}.${key}`, inner))
      : [[path, value]];
  // Each node has its own paths.
  const { paths: _, ...tables } = valuesIn(text);
  return new Map(Object.entries(tables).flatMap(([key, value]) => flat(key, value)));
}

const isSame = (one: unknown, other: unknown) => canonical(one) === canonical(other);

function changedKeys(before: Settings, after: Settings): string[] {
  return [...new Set([...after.keys(), ...before.keys()])]
    .filter((key) => !isSame(before.get(key), after.get(key)));
}

/** Names the keys and files in which a revision differs from its predecessor. */
export function summaryOf(revision: Revision, previous: Revision | undefined): string[] {
  const { undoes, returnsTo, text, files } = revision;
  if (undoes !== undefined) return [`undoes revision ${undoes}`];
  if (returnsTo !== undefined) return [`returns to revision ${returnsTo}`];
  return previous === undefined ? [] : [
    ...changedKeys(settingsIn(previous.text), settingsIn(text)),
    ...files.filter((it) => it.digest !== digestIn(previous, it.path)).map(({ path }) => path),
  ];
}

/**
 * The keys that the first of `texts` has changed, and that a draft would set back. The other texts
 * are its predecessors, the newest first.
 */
export function undoneKeys(draft: string, texts: readonly string[]): string[] {
  const [wanted, latest, ...earlier] = [draft, ...texts].map(settingsIn);
  if (earlier[0] === undefined) return [];
  return changedKeys(earlier[0], latest!).filter((key) => {
    const [want, is, was] = [wanted!, latest!, earlier[0]!].map((each) => each.get(key));
    if (isSame(want, is)) return false;
    if (earlier.some((each) => isSame(each.get(key), want))) return true;
    // Two people often add to the same list of resources.
    if (!Array.isArray(want) || !Array.isArray(is) || !Array.isArray(was)) return false;
    const has = (all: unknown[], one: unknown) => all.some((each) => isSame(each, one));
    const changed = [...is, ...was].filter((one) => has(is, one) !== has(was, one));
    return changed.length > 0 && changed.every((one) => has(want, one) === has(was, one));
  });
}
