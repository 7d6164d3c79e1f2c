/** Decides when a scheduled snapshot is due and which ones have expired. */
import type { SnapshotsReport } from "../volume/layer_types.ts";
import type { SnapshotLabel, StoreReport } from "../wire/snapshot_frames.ts";

/** The kind of the snapshots that `every` creates and `keep` deletes. */
export const SCHEDULED = "scheduled";

/** Returns the age of the snapshot that has this time in its label. See `ages.ts`. */
export type AgeOf = (at: number) => number;

/**
 * Whether a scheduled snapshot is due. The snapshots of both replicas count, so that a failover
 * does not disturb the schedule.
 */
export function isDue(store: SnapshotsReport, every: number, ageOf: AgeOf): boolean {
  const [newest] = newestFirst(store, ageOf);
  return newest === undefined || ageOf(newest.at) >= every;
}

/** The names of the scheduled snapshots other than the `keep` that were taken last. */
export function expired(store: SnapshotsReport, keep: number, ageOf: AgeOf): string[] {
  return newestFirst(store, ageOf).slice(keep).map(({ name }) => name);
}

/** Each store knows the true order. Ages only compare snapshots that share no store. */
function newestFirst(store: SnapshotsReport, ageOf: AgeOf): SnapshotLabel[] {
  let [own, other] = [scheduled(store), scheduled(store.peer)];
  const merged: SnapshotLabel[] = [];
  while (own[0] !== undefined && other[0] !== undefined) {
    const [mine, theirs] = [own[0], other[0]];
    const isNewer = own.some(({ name }) => name === theirs.name) ||
      !other.some(({ name }) => name === mine.name) && ageOf(mine.at) <= ageOf(theirs.at);
    const next = isNewer ? mine : theirs;
    merged.push(next);
    own = own.filter(({ name }) => name !== next.name);
    other = other.filter(({ name }) => name !== next.name);
  }
  return [...merged, ...own, ...other];
}

function scheduled(store: StoreReport | undefined): SnapshotLabel[] {
  return store?.snapshots.filter(({ kind }) => kind === SCHEDULED).reverse() ?? [];
}
