/** The metrics of the snapshot stores on the scraped node. */
import { SCHEDULED } from "../../snapshot/schedule.ts";
import type { SnapshotsReport } from "../../volume/layer_types.ts";
import type { CopiesStatus } from "../backup_status.ts";
import { counter, gauge, type Metrics, type Scope } from "./metric.ts";

const STORES: Scope<SnapshotsReport> = {
  labels: ["volume"],
  items: ({ volumes }) =>
    volumes.flatMap(({ name, store }) => store ? [[[name], store] as const] : []),
};

const copies = <Kind extends keyof CopiesStatus>(
  kind: Kind,
): Scope<NonNullable<CopiesStatus[Kind]>> => ({
  labels: ["volume"],
  items: ({ volumes }) =>
    volumes.flatMap(({ name, [kind]: status }) => status ? [[[name], status] as const] : []),
});

/** The metrics of snapshots and backups. A volume without a store has none. */
export const SNAPSHOT_METRICS: Metrics = {
  snapshots: gauge(STORES, "Number of snapshots.", ({ snapshots }) => snapshots.length),
  snapshots_dropped_total: counter(
    STORES,
    "Number of snapshots that were lost because the store was full, slow or damaged.",
    ({ droppedTotal }) => droppedTotal,
  ),
  snapshot_newest_timestamp_seconds: gauge(
    STORES,
    "Time of the newest scheduled snapshot, or 0 if there is none.",
    ({ snapshots }) => (snapshots.findLast(({ kind }) => kind === SCHEDULED)?.at ?? 0) / 1000,
  ),
  snapshot_store_size_bytes: gauge(
    STORES,
    "Capacity of the snapshot store, or 0 if it cannot be used.",
    ({ sizeBytes }) => sizeBytes,
  ),
  snapshot_store_used_bytes: gauge(
    STORES,
    "Bytes of the snapshot store that are in use.",
    ({ usedBytes }) => usedBytes,
  ),
  offsite_timestamp_seconds: gauge(
    copies("offsite"),
    "Time of the data in the off-site copy, or 0 if it is unknown.",
    ({ newestAt }) => (newestAt ?? 0) / 1000,
  ),
  backup_newest_timestamp_seconds: gauge(
    copies("backup"),
    "Time of the newest backup, or 0 if none is known.",
    ({ newestAt }) => (newestAt ?? 0) / 1000,
  ),
  restore_test_timestamp_seconds: gauge(
    copies("restoreTest"),
    "Time at which a restore test last passed on this node, or 0 if none has.",
    ({ passedAt }) => (passedAt ?? 0) / 1000,
  ),
};
