/** How a resource finds out in advance that its start on this machine would be refused. */
import { dirname, resolve } from "node:path";
import { providesStorage, runsPrograms } from "../config/constraints/kind_traits.ts";
import type { GroupConfig, ResourceConfig } from "../config/types.ts";
import { constraintsOf } from "../config/constraints/constraints.ts";

/** The resources that a group starts before the one in question. */
export type Earlier = readonly ResourceConfig[];

/** Every kind of resource implements this. The forecast, a push and `check` all use it. */
export interface Preflight {
  /**
   * Rejects with the reason and the fix if a start would be refused. It calls the same checks as
   * the start, except for those that depend on something that the resources `before` may provide.
   *
   * It is called about once a minute on a new instance that is never started, also while the group
   * runs on this node. It must change nothing except the agent's own records, and must not touch
   * the group's file systems. A rejection after the signal was aborted proves nothing, because a
   * slow daemon may still work. The result of the previous check then remains valid.
   */
  preflight(before: Earlier, signal: AbortSignal): Promise<void> | void;
}

/** The directories whose programs come from the system and not from a script of a group. */
const SYSTEM = /^\/(usr|bin|sbin|etc|opt)\//;
/** The number of symbolic links that Linux follows in one path. */
const MAX_LINKS = 40;

/** A service may mount a file system or create an interface for the resources after it. */
export function mayBringAnything({ kind }: ResourceConfig): boolean {
  return runsPrograms({ kind });
}

/**
 * Whether storage starts before a resource. Its programs may be on that storage, which a restarted
 * agent disconnects before it stops the resources of its predecessor.
 */
export function followsStorage(
  { before = [], providers }: { readonly before?: Earlier; readonly providers?: () => Earlier },
): boolean {
  return [...before, ...providers?.() ?? []].some(providesStorage);
}

/** Whether a path may appear only when the resources `before` have started. */
export function mayAppear(path: string, before: Earlier): Promise<boolean> {
  return leadsTo(path, (each) => isProvided(each, before));
}

/**
 * Whether a path is or leads to one that `matches`. Symbolic links are followed one at a time,
 * because they often lead onto a volume that is unmounted or frozen.
 */
export async function leadsTo(path: string, matches: (path: string) => boolean): Promise<boolean> {
  let next: string | undefined = path;
  for (let links = 0; next !== undefined && links <= MAX_LINKS; links++) {
    if (matches(next)) return true;
    next = await throughFirstLink(next);
  }
  return false;
}

function isProvided(path: string, before: Earlier): boolean {
  return before.some((one) =>
    one.kind === "mount"
      ? `${path}/`.startsWith(`${one.path}/`)
      : mayBringAnything(one) && !SYSTEM.test(path)
  );
}

/** The path with its first symbolic link replaced by the target, or undefined if it has none. */
async function throughFirstLink(path: string): Promise<string | undefined> {
  const names = path.split("/");
  for (let count = 2; count <= names.length; count++) {
    const link = names.slice(0, count).join("/");
    const target = await Deno.readLink(link).catch(() => null);
    if (target !== null) return resolve(dirname(link), target, ...names.slice(count));
  }
  return undefined;
}

/** The resources of other groups that always run on `node` before this group starts there. */
export function providersOf(groups: readonly GroupConfig[], group: string, node: string): Earlier {
  const { earlier, partners } = constraintsOf(groups, group);
  return groups.filter(({ name, candidates }) =>
    earlier.includes(name) && (partners.includes(name) || candidates.every((each) => each === node))
  ).flatMap(({ resources }) => resources);
}
