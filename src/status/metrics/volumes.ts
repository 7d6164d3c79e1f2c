/** The metrics of volumes, of their replication and of their I/O. */
import type { IoStatus, LatencyStatus } from "../io_status.ts";
import type { PeerStatus, VolumeStatus } from "../types.ts";
import { counter, gauge, type Metrics, type Sample, type Scope, stateSet } from "./metric.ts";
import { INTEGRITY_METRICS } from "./integrity.ts";

/** Empty buckets are reported too, so that the series do not change between scrapes. */
const BUCKETS = 27;

const VOLUMES: Scope<VolumeStatus> = {
  labels: ["volume"],
  items: ({ volumes }) => volumes.map((volume) => [[volume.name], volume]),
};

/** The volumes that have a replica on the scraped node, even if it cannot be opened. */
const LOCAL_VOLUMES: Scope<VolumeStatus> = {
  labels: ["volume"],
  items: (document) =>
    VOLUMES.items(document).filter(([, volume]) =>
      replicaNodes(volume, document.node).includes(document.node)
    ),
};

/** One series for each replica, with whether it is in the in-sync set. */
const REPLICAS: Scope<boolean> = {
  labels: ["volume", "node"],
  items: ({ node, volumes }) =>
    volumes.flatMap((volume) =>
      replicaNodes(volume, node).map((each) =>
        [[volume.name, each], volume.upToDate.includes(each)] as const
      )
    ),
};

/** The other replicas, as seen from the replica on the scraped node. */
const PEERS: Scope<PeerStatus> = {
  labels: ["volume", "peer"],
  items: (document) =>
    LOCAL_VOLUMES.items(document).flatMap(([, { name, peers, connection }]) =>
      peers.filter(({ node }) => node !== document.node)
        .map((peer) => [[name, peer.node], { connection, ...peer }] as const)
    ),
};

const REQUESTS: Scope<IoStatus> = {
  labels: ["volume", "kind"],
  items: ({ volumes }) =>
    volumes.flatMap(({ name, io }) =>
      Object.entries(io ?? {}).map(([kind, counts]) => [[name, kind], counts] as const)
    ),
};

const CONNECTION_STATES = {
  StandAlone: 0,
  Connecting: 0,
  Connected: 0,
  SyncSource: 0,
  SyncTarget: 0,
  VerifySource: 0,
  VerifyTarget: 0,
} as const;

/** The metrics of volumes, replication and I/O. */
export const VOLUME_METRICS: Metrics = {
  volume_size_bytes: gauge(VOLUMES, "Size of the volume.", ({ size }) => size),
  volume_primary: gauge(
    VOLUMES,
    "1 if the replica on the scraped node is Primary, otherwise 0.",
    ({ role }) => role === "Primary",
  ),
  volume_up_to_date: gauge(
    LOCAL_VOLUMES,
    "1 if the replica on the scraped node is UpToDate, otherwise 0.",
    ({ disk }) => disk === "UpToDate",
  ),
  volume_in_sync: gauge(
    REPLICAS,
    "1 if the replica on the node has every acknowledged write, otherwise 0.",
    (inSync) => inSync,
  ),
  volume_split_brain: gauge(
    LOCAL_VOLUMES,
    "1 if the replicas were written independently and replication is stopped, otherwise 0.",
    ({ split }) => split !== undefined,
  ),
  volume_frozen: gauge(
    VOLUMES,
    "1 if I/O on the volume is frozen on the scraped node, otherwise 0.",
    ({ frozen }) => frozen,
  ),
  volume_disk_slow: gauge(
    LOCAL_VOLUMES,
    "1 if the disk on the scraped node is much slower than the other replica's, otherwise 0.",
    ({ slowDisk }) => slowDisk !== undefined,
  ),
  volume_degraded_paths: gauge(
    LOCAL_VOLUMES,
    "Number of slow or lossy replication paths from the scraped node.",
    ({ degradedPaths = [] }) => degradedPaths.length,
  ),
  volume_clients: gauge(
    VOLUMES,
    "Number of NBD clients connected to the scraped node.",
    ({ clients }) => clients,
  ),
  volume_connection_state: stateSet(
    PEERS,
    "1 for the current state of the replication link to the peer, 0 for the other states.",
    ["state", CONNECTION_STATES],
    ({ connection }) => connection,
  ),
  volume_out_of_sync_bytes: gauge(
    PEERS,
    "Bytes that may be out of sync on the peer's replica.",
    ({ outOfSyncBytes }) => outOfSyncBytes,
  ),
  volume_resync_size_bytes: gauge(
    PEERS,
    "Bytes that the current resync covers, or 0 if no resync is running.",
    ({ resync }) => resync?.totalBytes ?? 0,
  ),
  volume_resync_done_bytes: gauge(
    PEERS,
    "Bytes that the current resync has finished, or 0 if no resync is running.",
    ({ resync }) => resync?.doneBytes ?? 0,
  ),
  ...INTEGRITY_METRICS,
  requests_total: counter(REQUESTS, "Number of completed I/O requests.", (io) => io.requests),
  request_errors_total: counter(REQUESTS, "Number of I/O requests that failed.", (io) => io.errors),
  request_bytes_total: counter(
    REQUESTS,
    "Bytes covered by successful I/O requests.",
    (io) => io.bytes,
  ),
  request_duration_seconds: {
    type: "histogram",
    help: "Duration of I/O requests by phase: total, queue, disk or replica.",
    labels: [...REQUESTS.labels, "phase"],
    samples: (document) =>
      REQUESTS.items(document).flatMap(([labels, { latency }]) =>
        Object.entries(latency).flatMap(([phase, times]) => histogram([...labels, phase], times))
      ),
  },
};

/** Without an open replica, the role is `Unknown` and `peers` lists all replicas. */
function replicaNodes({ role, peers }: VolumeStatus, self: string): string[] {
  const listed = peers.map(({ node }) => node);
  return role === "Unknown" ? listed : [self, ...listed];
}

function histogram(labels: readonly string[], { histogram, count, sum }: LatencyStatus): Sample[] {
  let below = 0;
  const buckets = Array.from({ length: BUCKETS }, (_, bucket): Sample => {
    below += histogram[bucket] ?? 0;
    return { suffix: "_bucket", labels: [...labels, String(2 ** bucket / 1e6)], value: below };
  });
  return [
    ...buckets,
    { suffix: "_bucket", labels: [...labels, "+Inf"], value: count },
    { suffix: "_sum", labels, value: sum / 1e6 },
    { suffix: "_count", labels, value: count },
  ];
}
