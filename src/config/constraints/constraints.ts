/**
 * Derives the ordering and colocation constraints of one group from the `after`, `together_with`
 * and `never_with` keys of all groups.
 */
import type { GroupConfig } from "../types.ts";
import { attachedVolumes, primaryGroupName } from "./shared.ts";

/** The constraints of one group, as lists of group names. */
export interface Constraints {
  /** The groups that must start before this one, directly or transitively. */
  readonly earlier: readonly string[];
  /** The groups that are colocated with this one, directly or transitively, including itself. */
  readonly partners: readonly string[];
  /** The groups that must not share its node, regardless of which side declares `never_with`. */
  readonly rivals: readonly string[];
  /**
   * All groups that must be placed together with this one, including itself, in order of priority.
   */
  readonly placed: readonly string[];
  /** Whether the group takes part in any constraint. */
  readonly isTied: boolean;
}

/** Computes the constraints of the group `name`. */
export function constraintsOf(groups: readonly GroupConfig[], name: string): Constraints {
  type Key = "after" | "togetherWith" | "neverWith";
  const named = (key: Key, by: string) => groups.find((each) => each.name === by)?.[key] ?? [];
  const either = (key: Key, of: string) => [
    ...named(key, of),
    ...groups.filter((each) => each[key]?.includes(of)).map((each) => each.name),
  ];
  const placed = transitiveClosure(
    [name],
    (of) => [...either("togetherWith", of), ...either("neverWith", of)],
  );
  return {
    earlier: transitiveClosure(named("after", name), (of) => named("after", of)),
    partners: transitiveClosure([name], (of) => either("togetherWith", of)),
    rivals: [...new Set(either("neverWith", name))],
    placed: byImportance(
      groups.map((each) => each.name).filter((each) => placed.includes(each)),
      (by) => [...named("togetherWith", by), ...named("neverWith", by)],
    ),
    isTied: placed.length > 1 || either("after", name).length > 0,
  };
}

/**
 * For each group, the groups that are connected to it by any chain of constraints and shared volumes.
 * Each list includes the group itself and has the order of the file.
 */
export function relatedGroups(groups: readonly GroupConfig[]): Map<string, readonly string[]> {
  const neighbours = new Map(groups.map(({ name }) => [name, [] as string[]]));
  for (const group of groups) {
    const { name, after = [], togetherWith = [], neverWith = [] } = group;
    const primaries = attachedVolumes(group).map(primaryGroupName);
    for (const other of [...after, ...togetherWith, ...neverWith, ...primaries]) {
      neighbours.get(name)!.push(other);
      neighbours.get(other)?.push(name);
    }
  }
  const names = [...neighbours.keys()];
  return new Map(names.map((name) => {
    const found = new Set(transitiveClosure([name], (of) => neighbours.get(of) ?? []));
    return [name, names.filter((each) => found.has(each))];
  }));
}

type Next = (name: string) => readonly string[];

function transitiveClosure(from: readonly string[], next: Next): string[] {
  const found = new Set(from);
  for (const name of found) for (const each of next(name)) found.add(each);
  return [...found];
}

/**
 * Sorts groups so that each precedes the groups whose constraints refer to it. If two groups refer
 * to each other or are unrelated, file order decides.
 */
function byImportance(names: readonly string[], named: Next): string[] {
  const above = new Map(names.map((name) => [name, transitiveClosure([name], named)]));
  const sorted: string[] = [];
  const isNext = (name: string) =>
    !sorted.includes(name) &&
    above.get(name)!.every((each) => sorted.includes(each) || above.get(each)?.includes(name));
  for (let next = names.find(isNext); next !== undefined; next = names.find(isNext)) {
    sorted.push(next);
  }
  return sorted;
}
