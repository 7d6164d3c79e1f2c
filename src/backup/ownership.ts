/**
 * Decides whether a repository is the one that the cluster has been using.
 *
 * A repository belongs to the cluster that has made its newest backup. The name alone proves nothing,
 * because configurations are copied, so the lineage must match too. Retention never deletes the newest
 * backup, so each backup that the cluster has seen must still exist or have a successor.
 */
import { digestOf, isSeenBy, type Sighting } from "../wire/copy_memory.ts";
import type { Listed } from "./folder.ts";

/** What a node knows before it lists a repository. */
export interface Expectation {
  readonly cluster: string;
  readonly node: string;
  readonly lineage: string;
  readonly place: string;
  readonly seen: readonly Sighting[];
  /** False for a path, behind which each node may have a directory of its own. */
  readonly isShared: boolean;
  /** The node's own record names a copy. Versions up to 0.3.0 have left no other trace. */
  readonly hasRecord: boolean;
}

/** The backups with a lower id do not affect the result, if a later one is readable. */
export function firstRelevantId(expected: Expectation): number {
  const ids = requiredBy(expected).map(({ id }) => id!);
  return ids.length === 0 ? 1 : Math.min(...ids);
}

/** The node's new sighting, which has a `problem` unless the cluster may use the repository. */
export function judgeRepository(backups: readonly Listed[], expected: Expectation): Sighting {
  const { cluster, node, lineage, place, seen, hasRecord } = expected;
  const { problem: _, ...former }: Sighting = seen.find((each) => isSeenBy(each, node)) ??
    { place, node: digestOf(node) };
  const isMissing = backups.length === 0 && hasRecord ||
    !requiredBy(expected).every((each) => isContinued(each, backups));
  if (isMissing) return { ...former, problem: "missing" };
  if (backups.length === 0) return former;
  const newest = backups.findLast(({ id, head }) => head || seen.some((each) => each.id === id));
  // A manifest that was damaged after the cluster had seen it does not change the owner.
  if (newest?.head === null) return former;
  const found = newest && sightingOf(newest, expected);
  // The remembered origins cover a forced promotion, and a repository that was accepted.
  const origins = [originOf(cluster, lineage), ...seen.map(({ origin }) => origin)];
  return found && origins.includes(found.origin) ? found : { ...former, problem: "foreign" };
}

/** Describes a backup for the memory. */
export function sightingOf(
  { id, head }: Listed,
  { place, node }: Pick<Expectation, "place" | "node">,
): Sighting {
  return {
    place,
    node: digestOf(node),
    id,
    ...(head &&
      { snapshot: digestOf(head.snapshot.id), origin: originOf(head.cluster, head.lineage) }),
  };
}

function originOf(cluster: string, series: string): string {
  return digestOf(cluster, series.split("+")[0]!);
}

function requiredBy({ seen, node, isShared }: Expectation): Sighting[] {
  const all = seen.filter(({ id }) => id !== undefined);
  if (isShared) return all;
  const own = all.filter((each) => isSeenBy(each, node));
  // A node that has never seen a backup must not cover up a loss that the other node has found.
  return own.length > 0 ? own : all.filter(({ problem }) => problem === "missing");
}

function isContinued({ id, snapshot }: Sighting, backups: readonly Listed[]): boolean {
  const same = backups.find((each) => each.id === id);
  if (same === undefined) return backups.some((each) => each.id > id!);
  return !same.head || !snapshot || digestOf(same.head.snapshot.id) === snapshot;
}
