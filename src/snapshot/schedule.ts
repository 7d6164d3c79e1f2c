/** Decides when a scheduled snapshot is due and which ones have expired. */
import type { SnapshotsReport } from "../volume/layer_types.ts";
import type { SnapshotLabel } from "../wire/snapshot_frames.ts";

/** The kind of the snapshots that `every` creates and `keep` deletes. */
export const SCHEDULED = "scheduled";

/** The snapshots of both replicas decide, so that a failover does not disturb the schedule. */
export function isDue(store: SnapshotsReport, every: number, now: number): boolean {
  // A snapshot from the future, after the clock was corrected, must not suspend the schedule.
  return scheduled(store).every(({ at }) => Math.abs(now - at) >= every);
}

/** The names of the scheduled snapshots other than the `keep` closest to the present. */
export function expired(store: SnapshotsReport, keep: number, now: number): string[] {
  const all = scheduled(store).sort((one, other) =>
    Math.abs(now - one.at) - Math.abs(now - other.at)
  );
  return [...new Set(all.map(({ name }) => name))].slice(keep);
}

function scheduled({ snapshots, peer }: SnapshotsReport): SnapshotLabel[] {
  return [...snapshots, ...peer?.snapshots ?? []].filter(({ kind }) => kind === SCHEDULED);
}
