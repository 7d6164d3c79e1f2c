/** Builds and queries the tree of a CIB. The XML form and both text forms produce the same tree. */

import { Item, OVERRIDDEN, type Place } from "../tree/item.ts";
import { hyphenated } from "../tree/reasons.ts";
import { refuseValue } from "../tree/values.ts";

/** The elements whose IDs identify the items inside them in reports. */
const SUBJECTS = /^(primitive|template|group|clone|master|bundle|rsc_(location|colocation|order))$/;

/** Appends an element. Its ID, if it has one, is its only argument. */
export function addElement(parent: Item, name: string, id: string | undefined, at: Place): Item {
  const item = parent.add(new Item(name, id === undefined ? [] : [id], at));
  item.isSection = true;
  if (SUBJECTS.test(name)) item.subject = id;
  else if (/^(rsc|op)_defaults$/.test(name)) item.subject = name;
  return item;
}

/** Appends an attribute, unless it has no value. */
export function addAttribute(to: Item, name: string, value: string | undefined, at = to.place) {
  if (value !== undefined) to.add(new Item(name, [value], at, "attribute"));
}

/** Appends an `nvpair`. */
export function addPair(parent: Item, name: string, value: string, at: Place): Item {
  return parent.add(new Item(name, [value], at, "pair"));
}

/** Appends words that the parser of a text form does not understand, so they are reported. */
export function addUnknown(parent: Item, [name = "", ...args]: readonly string[], at: Place): Item {
  return parent.add(new Item(name, args, at));
}

/** The attributes of an `op`. Its other settings are instance attributes. */
const OPERATION_KEYS =
  /^(interval(-origin)?|timeout|on[-_]fail|role|enabled|start[-_]delay|record-pending|requires|description)$/;

/** Appends a `name=value` setting of an operation, as the text forms write it. */
export function addOperationSetting(op: Item, name: string, value: string, at: Place): void {
  if (OPERATION_KEYS.test(name)) return addAttribute(op, name, value, at);
  const set = op.all("instance_attributes")[0] ??
    addElement(op, "instance_attributes", undefined, at);
  addPair(set, name, value, at);
}

/** Appends the expression of a rule, as the text forms write it: `pingd lte 0`, `defined pingd`. */
export function addExpression(rule: Item, words: readonly string[], at: Place): void {
  const [first = "", second = "", ...rest] = words;
  const isUnary = /^(not_)?defined$/.test(first) && words.length === 2;
  const operation = /^(?:\w+:)?(lt|gt|lte|gte|eq|ne)$/.exec(second)?.[1];
  const value = rest.length === 2 && /^(string|number|integer|version)$/.test(rest[0]!)
    ? rest.slice(1)
    : rest;
  if (!isUnary && (operation === undefined || value.length !== 1 || first === "date")) {
    addUnknown(rule, words, at);
    return;
  }
  const expression = addElement(rule, "expression", undefined, at);
  addAttribute(expression, "attribute", isUnary ? second : first);
  addAttribute(expression, "operation", isUnary ? first : operation);
  addAttribute(expression, "value", value[0]);
}

/** Splits a line of a text form into words. Quotes group words and are removed. */
export function wordsOf(line: string): string[] {
  const quoted = /"((?:[^"\\]|\\.)*)"|'([^']*)'/g;
  return [...line.matchAll(/(?:"(?:[^"\\]|\\.)*"|'[^']*'|\S)+/g)].map(([word]) =>
    word.replace(quoted, (_, double, single) => single ?? double.replaceAll('\\"', '"'))
  );
}

/** The name and the value of `name=value`, or undefined. */
export function splitPair(word: string): readonly [string, string] | undefined {
  const at = word.indexOf("=");
  return at > 0 ? [word.slice(0, at), word.slice(at + 1)] : undefined;
}

/** The child elements with these names, which are marked as translated. */
export function enter(parent: Item, ...names: readonly string[]): Item[] {
  return parent.all(...names).map((element) => element.take(1));
}

/** Translates an attribute and returns its value. */
export function takeAttribute(element: Item, name: string): string | undefined {
  return element.attribute(name)?.takeValue();
}

/** The effective name-value pairs by name. */
export type Pairs = ReadonlyMap<string, Item>;

/** Reads the sets of one kind. The set with the highest score wins, and then the first one. */
export function pairsOf(parents: Item | readonly Item[], kind: string): Pairs {
  const sets = [parents].flat().flatMap((parent) => enter(parent, kind)).map((set) => ({
    set,
    score: takeScore(set.attribute("score")),
  }))
    .sort((a, b) => b.score - a.score);
  const pairs = new Map<string, Item>();
  for (const { set } of sets) {
    if (set.all("rule").length > 0) {
      const names = set.children.filter(({ form }) => form === "pair").map(({ name }) => name);
      set.lose(`settings that depend on a rule are not supported: ${names.join(", ")}`);
      continue;
    }
    for (const pair of set.children.filter(({ form }) => form === "pair")) {
      const name = kind === "instance_attributes" ? pair.name : hyphenated(pair.name);
      if (pairs.has(name)) pair.dismiss(OVERRIDDEN);
      else pairs.set(name, pair);
    }
  }
  return pairs;
}

/** Scores of this magnitude are infinite. */
export const INFINITY = 1_000_000;

/** Translates a score. A missing score is 0. */
export function takeScore(item: Item | undefined): number {
  const text = item?.takeValue().replace(/inf(inity)?$/i, String(INFINITY)) ?? "0";
  if (!/^[+-]?\d+(\.\d+)?$/.test(text)) refuseValue(item!, "a number or INFINITY");
  return Math.max(-INFINITY, Math.min(INFINITY, Number(text)));
}

/** Whether a role is that of a DRBD Secondary or of a stopped resource. */
export function isPassiveRole(role: string | undefined): boolean {
  return /^(slave|unpromoted|stopped)$/i.test(role ?? "");
}

const MAX_REPETITIONS = 5;

/**
 * Compiles a pattern. Returns undefined if it is invalid, or has POSIX classes (which JavaScript
 * misreads). The same applies to repeated groups and to many repetitions, which can take years to match.
 */
export function patternOf(text: string): RegExp | undefined {
  const repetitions = text.match(/[*+?{]/g)?.length ?? 0;
  if (repetitions > MAX_REPETITIONS || /\[:|\)[*+{]/.test(text)) return undefined;
  try {
    return new RegExp(text);
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}
