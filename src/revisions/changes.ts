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
 * The keys that the first `count` of `texts` have changed, and that a draft would set back. The texts
 * are successive versions, the newest first.
 */
export function undoneKeys(draft: string, texts: readonly string[], count = 1): string[] {
  const [wanted, ...versions] = [draft, ...texts].map(settingsIn);
  const [latest, ...earlier] = versions;
  const steps = earlier.slice(0, count);
  return [...new Set(steps.flatMap((each) => changedKeys(each, latest!)))].filter((key) => {
    const [want, is] = [wanted!.get(key), latest!.get(key)];
    if (isSame(want, is)) return false;
    if (earlier.some((each) => isSame(each.get(key), want))) return true;
    // Two people often add to the same list of resources.
    return steps.map((each) => each.get(key)).some((was) => {
      if (!Array.isArray(want) || !Array.isArray(is) || !Array.isArray(was)) return false;
      const has = (all: unknown[], one: unknown) => all.some((each) => isSame(each, one));
      const changed = [...is, ...was].filter((one) => has(is, one) !== has(was, one));
      return changed.length > 0 && changed.every((one) => has(want, one) === has(was, one));
    });
  });
}

/** The keys that have changed from `before` to `after`, and that a draft has with other values. */
export function missedKeys(draft: string, before: string, after: string): string[] {
  const [wanted, latest] = [settingsIn(draft), settingsIn(after)];
  return changedKeys(settingsIn(before), latest)
    .filter((key) => !isSame(wanted.get(key), latest.get(key)));
}
