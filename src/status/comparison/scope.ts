/** Summarizes what the nodes compare for a group. It performs no I/O. */
import { dirname } from "node:path";
import { type Inventory, type Item, MISSING } from "../../resource/comparison/inventory.ts";
import type { Scope } from "./types.ts";

const MAX_ENTRIES = 50;

/** Leaves out the paths at which no node has a file, such as possible overrides of a unit. */
export function scopeOf(inventories: ReadonlyMap<string, Inventory>): Scope {
  const all = [...inventories.values()];
  const roots = new Set(all.flatMap(({ roots }) => roots));
  const items = all.flatMap(({ items, accounts = [] }) => [...items, ...accounts])
    .filter(({ value }) => value !== MISSING);
  const topOf = (path: string): string | undefined =>
    (path === "/" ? undefined : topOf(dirname(path))) ?? (roots.has(path) ? path : undefined);
  const list = (names: string[]) => [...new Set(names)].sort().slice(0, MAX_ENTRIES);
  const named = (kind: Item["kind"]) =>
    items.filter((each) => each.kind === kind && !each.isMinor).map(({ name }) => name);
  const others = items.filter(({ kind, isMinor }) => isMinor && kind !== "program");
  return {
    paths: list(named("file").flatMap((name) => topOf(name) ?? [])),
    packages: list(named("package")),
    users: list(named("user")),
    groups: list(named("group")),
    otherAccounts: new Set(others.map(({ kind, name }) => `${kind} ${name}`)).size,
  };
}
