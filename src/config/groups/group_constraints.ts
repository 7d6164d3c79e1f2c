/**
 * Reads the ordering and colocation constraints of groups (`after`, `together_with` and
 * `never_with`), and rejects constraints that can never be satisfied.
 */
import { MAX_LINKED_GROUPS, place } from "../constraints/placement.ts";
import { constraintsOf } from "../constraints/constraints.ts";
import type { Problems } from "../syntax/problem.ts";
import { array, type Field, placed, type TableReader, text } from "../syntax/schema.ts";
import type { GroupConfig } from "../types.ts";

const KEYS = [
  ["after", "after"],
  ["togetherWith", "together_with"],
  ["neverWith", "never_with"],
] as const;

/** One entry in a group's `after`, `together_with` or `never_with` list. */
export interface WrittenConstraint extends Field<string> {
  readonly group: string;
  readonly key: typeof KEYS[number][0];
}

/** Reads the constraints from the table of a group. */
export function readConstraints(group: string, reader: TableReader): WrittenConstraint[] {
  return KEYS.flatMap(([key, written]) => {
    const names = reader.optional(written, array(placed(text), 0, "group names"))?.value ?? [];
    return names.map((field) => ({ ...field, group, key }));
  });
}

/**
 * Returns the groups with their constraints. These are added one at a time, so that an error points
 * to the constraint that causes a contradiction. A group without constraints gets no new keys,
 * which preserves the configuration hash.
 *
 * @param declared the names of all groups, including those with errors
 */
export function applyConstraints(
  groups: GroupConfig[],
  declared: readonly string[],
  constraints: readonly WrittenConstraint[],
  problems: Problems,
): GroupConfig[] {
  for (const constraint of constraints) {
    const { group, key, value, at } = constraint;
    if (!declared.includes(value)) {
      problems.error(
        at,
        `there is no group ${JSON.stringify(value)}; the groups are ${declared.join(", ")}`,
      );
    }
    const isGood = (name: string) =>
      groups.some((each) => each.name === name && each.candidates.length > 0);
    if (!isGood(group) || !isGood(value)) continue;
    const next = groups.map((each) =>
      each.name === group ? { ...each, [key]: [...each[key] ?? [], value] } : each
    );
    const error = constraintError(next, constraint);
    if (error === null) groups = next;
    else problems.error(at, error);
  }
  return groups;
}

function constraintError(
  groups: readonly GroupConfig[],
  { group, key, value }: WrittenConstraint,
): string | null {
  if (value === group) return `${group} cannot refer to itself; specify a different group`;
  const list = groups.find(({ name }) => name === group)![key]!;
  if (list.indexOf(value) < list.length - 1) return `${value} is listed twice; remove one`;
  const live = groups.find(({ name, resources }) =>
    [group, value].includes(name) && resources.some((each) => each.kind === "vm" && each.migration)
  );
  if (key === "togetherWith" && live !== undefined) {
    return `${live.name} migrates live, so a colocated group would be down until the migration has ` +
      "succeeded; give both groups the same prefer list instead, or remove migrate";
  }
  return key === "after" ? cycleError(groups, group) : contradiction(groups, group);
}

function cycleError(groups: readonly GroupConfig[], group: string): string | null {
  const ways = new Map([[group, [group]]]);
  for (const [name, way] of ways) {
    for (const next of groups.find((each) => each.name === name)!.after ?? []) {
      if (next === group) {
        return `${[...way, next].join(" after ")} is a cycle, so none of these groups could ` +
          "start first; remove one of these constraints";
      }
      if (!ways.has(next)) ways.set(next, [...way, next]);
    }
  }
  return null;
}

function contradiction(groups: readonly GroupConfig[], group: string): string | null {
  const names = constraintsOf(groups, group).placed;
  if (names.length > MAX_LINKED_GROUPS) {
    return `together_with and never_with link ${names.length} groups, but the maximum is ` +
      `${MAX_LINKED_GROUPS}; merge groups that always run together`;
  }
  const claims = groups.filter(({ name }) => names.includes(name))
    .map(({ name, candidates }) => ({ name, nodes: candidates, ...constraintsOf(groups, name) }));
  for (const { name, partners, rivals } of claims) {
    const both = rivals.find((rival) => partners.includes(rival));
    if (both === undefined) continue;
    return `never_with separates ${name} and ${both}, but together_with colocates ` +
      `${partners.join(", ")}; remove one of these constraints`;
  }
  if (place(claims).size === claims.length) return null;
  const where = claims.map(({ name, nodes }) => `${name} on ${nodes.join(" or ")}`).join("; ");
  return `with this constraint, the groups could never all run at the same time (${where}); ` +
    "remove it, or let the groups run on other nodes";
}
