/** Compares the inventories of a group's nodes. It performs no I/O. */
import { dirname } from "node:path";
import {
  EXECUTABLE,
  type Inventory,
  type Item,
  MISSING,
  UNREAD,
} from "../../resource/comparison/inventory.ts";
import { DENIED, type Difference, type Gap } from "./types.ts";
import { compareVersions } from "./versions.ts";

/** Further differences of a kind are listed once these are gone, which keeps the status small. */
const MAX_LISTED = 50;

type Held = Item & { readonly node: string; readonly readers: readonly string[] };

/** Compares only what several nodes have looked for. The reason for any other item differs itself. */
export function differencesOf(inventories: ReadonlyMap<string, Inventory>): Difference[] {
  const nodes = [...inventories].map(([node, { roots, items, accounts = [], readers = [] }]) => ({
    node,
    readers,
    roots: new Set(roots),
    items: new Map([...accounts, ...items].map((item) => [`${item.kind} ${item.name}`, item])),
  }));
  const all = new Map(nodes.flatMap(({ items }) => [...items]));
  const found = [...all.keys()].sort().flatMap((key): Difference[] => {
    const { kind, name } = all.get(key)!;
    const held = nodes.flatMap(({ node, readers, roots, items }): Held[] => {
      const item = items.get(key);
      if (item !== undefined) return [{ ...item, node, readers }];
      const isMissing = kind === "file" && isBelow(name, roots) &&
        // A listed directory has an item only where it is missing.
        nodes.some(({ items }) => (items.get(key)?.value ?? MISSING) !== MISSING);
      return isMissing ? [{ kind, name, node, readers, value: MISSING }] : [];
    });
    const denials = denialsOf(held.filter(({ access }) => access !== undefined));
    if (!held.some((one) => held.some((other) => differ(one, other)))) {
      return [...differingSettings(held), ...denials];
    }
    const minor = held.every(({ isMinor }) => isMinor);
    const directory = held.every(({ isDirectory }) => isDirectory);
    const flags = { ...(minor && { minor }), ...(directory && { directory }) };
    return [{ kind, name, sides: sidesOf(held), ...flags }, ...denials];
  });
  // A directory blocks all of its files, and is reported once.
  const distinct = Map.groupBy(found, ({ kind, name, user }) => `${kind} ${user} ${name}`).values();
  return [...Map.groupBy(distinct.map(([it]) => it!), ({ kind, minor }) => `${kind} ${minor}`)]
    .flatMap(([, each]) => each.slice(0, MAX_LISTED));
}

/** A node of an earlier version sends no settings. A service starts whatever they are. */
function differingSettings(held: readonly Held[]): Difference[] {
  const known = held.filter(({ settings }) => settings !== undefined);
  const keys = Object.keys(known[0]?.settings ?? {}).filter((key) => {
    const values = new Set(known.map(({ settings }) => settings![key]));
    return values.size > 1 && !values.has(undefined);
  });
  if (keys.length === 0) return [];
  const sides = known
    .map(({ node, settings }) => ({ node, value: keys.map((key) => settings![key]).join(", ") }));
  return [{ kind: "user", name: known[0]!.name, sides, minor: true, settings: true }];
}

/** The users who can read a file on some of the nodes, but not on all of them. */
function denialsOf(held: readonly Held[]): Difference[] {
  return held.flatMap(({ denied = [], name: file }) =>
    denied.flatMap(({ user, at }): Difference[] => {
      const asked = held.filter(({ readers }) => readers.includes(user));
      const blockOn = ({ denied }: Held) => denied?.find((each) => each.user === user)?.at;
      const open = asked.filter((each) => blockOn(each) === undefined);
      const sides = [
        ...open.map(({ node }) => ({ node, value: "readable" })),
        ...asked.filter((it) => blockOn(it) === at).map(({ node }) => ({ node, value: DENIED })),
      ];
      return open.length > 0 ? [{ kind: "access", name: at, user, file, sides }] : [];
    })
  );
}

/** Reports the entries of the key `compare` that no node has, because they are probably mistyped. */
export function unmatched(listed: readonly string[], all: ReadonlyMap<string, Inventory>): Gap[] {
  const lacks = ({ items }: Inventory, entry: string) =>
    items.some(({ kind, name, value }) =>
      value === MISSING && entry === (kind === "file" ? name : `${kind}:${name}`)
    );
  return listed.filter((entry) => all.values().every((each) => lacks(each, entry))).map((
    entry,
  ) => ({
    node: [...all.keys()][0]!,
    reason: `the key compare lists ${entry}, which exists on no node`,
  }));
}

function isBelow(path: string, roots: ReadonlySet<string>): boolean {
  return roots.has(path) || dirname(path) !== path && isBelow(dirname(path), roots);
}

function differ(one: Held, other: Held): boolean {
  if (one.value === MISSING || other.value === MISSING) return one.value !== other.value;
  if (one.hasAnyId || other.hasAnyId) return false;
  if (one.kind === "program") {
    // The value of a program without a package begins with its architecture.
    const [mine, theirs] = [one, other].map(({ value }) => /^(\w+) /.exec(value)?.[1]);
    if (mine && theirs && mine !== theirs) return false;
  }
  const isRead = one.value !== UNREAD && other.value !== UNREAD;
  return isRead && one.value !== other.value || differInMode(one, other);
}

/** The readers according to the mode count unless both nodes have asked the kernel. */
function differInMode(one: Held, other: Held): boolean {
  if (!one.readers.some((user) => other.readers.includes(user))) return one.access !== other.access;
  return one.access?.startsWith(EXECUTABLE) !== other.access?.startsWith(EXECUTABLE);
}

function sidesOf(held: readonly Held[]): Difference["sides"] {
  const { kind } = held[0]!;
  const present = held.filter(({ value }) => value !== MISSING);
  const contents = [...new Set(present.map(({ value }) => value))];
  const showsAccess = present.some((one) => present.some((other) => differInMode(one, other)));
  const timeOf = (it: Item) => showsAccess && contents.length === 1 ? it.changed : it.modified;
  const label = ({ value, access }: Item) =>
    kind !== "file" && kind !== "program"
      ? value
      : (value === UNREAD ? value : `content ${contents.indexOf(value) + 1}`) +
        (showsAccess && access ? `, ${access}` : "");
  return [
    ...present.sort((a, b) =>
      kind === "package" ? compareVersions(b.value, a.value) : (timeOf(b) ?? 0) - (timeOf(a) ?? 0)
    ).map((item) => {
      const changed: string | null = new Date(timeOf(item) ?? NaN).toJSON();
      return { node: item.node, value: label(item), ...(changed && { changed }) };
    }),
    ...held.filter(({ value }) => value === MISSING).map(({ node, value }) => ({ node, value })),
  ];
}
