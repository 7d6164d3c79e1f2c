/**
 * Converts the status document to the Prometheus text format (version 0.0.4). Times are in seconds
 * and sizes are in bytes. Latencies are histograms.
 *
 * @module
 */

import type { IoStatus, LatencyStatus, StatusDocument, VolumeStatus } from "./types.ts";

type Labels = Readonly<Record<string, string>>;
type Sample = readonly [labels: Labels, value: number | boolean];

/** Buckets of a latency that are told: all, so that they stay the same from one time to the next. */
const BUCKETS = 27;

/** How the format is named to those who collect. */
export const METRICS_TYPE = "text/plain; version=0.0.4; charset=utf-8";

/** The type and the HELP text of each metric, by its name without the prefix `bascule_`. */
export const METRICS = {
  quorum: ["gauge", "1 if the scraped node has quorum, otherwise 0."],
  node_online: ["gauge", "1 if the node is online or in standby mode, 0 if it is late or offline."],
  group_running: [
    "gauge",
    "1 if the group is running, otherwise 0. The owner label names the active node.",
  ],
  volume_primary: ["gauge", "1 if the replica on the scraped node is Primary, otherwise 0."],
  volume_up_to_date: ["gauge", "1 if the replica on the scraped node is UpToDate, otherwise 0."],
  volume_frozen: ["gauge", "1 if I/O on the volume is frozen on the scraped node, otherwise 0."],
  volume_clients: ["gauge", "Number of NBD clients connected to the scraped node."],
  volume_out_of_sync_bytes: ["gauge", "Bytes that may be out of sync on the peer's replica."],
  requests_total: ["counter", "Number of completed I/O requests."],
  request_errors_total: ["counter", "Number of I/O requests that failed."],
  request_bytes_total: ["counter", "Bytes covered by successful I/O requests."],
  request_duration_seconds: [
    "histogram",
    "Duration of I/O requests by phase: total, queue, disk or replica.",
  ],
} as const;

type MetricName = keyof typeof METRICS;

/** The whole answer of `GET /v1/metrics`. */
export function metricsText(document: StatusDocument): string {
  const { quorum, nodes, groups, volumes } = document;
  const lines: string[] = [];
  const tell = (name: MetricName, samples: readonly Sample[]) => {
    if (samples.length === 0) return;
    lines.push(...header(name));
    for (const [labels, value] of samples) lines.push(sample(name, labels, Number(value)));
  };
  const ofVolumes = (value: (volume: VolumeStatus) => number | boolean | undefined) =>
    volumes.flatMap((volume): Sample[] => {
      const found = value(volume);
      return found === undefined ? [] : [[{ volume: volume.name }, found]];
    });
  const ofRequests = (value: (io: IoStatus) => number) =>
    kinds(volumes).map(([labels, io]): Sample => [labels, value(io)]);

  tell("quorum", [[{}, quorum.have]]);
  tell(
    "node_online",
    nodes.map(({ name, state }) => [{ node: name }, state === "online" || state === "standby"]),
  );
  tell(
    "group_running",
    groups.map(({ name, owner, state }) => [
      { group: name, owner: owner ?? "" },
      state === "running",
    ]),
  );
  tell("volume_primary", [
    ...ofVolumes(({ role }) => role === "Primary"),
  ]);
  tell("volume_up_to_date", [
    ...ofVolumes(({ disk }) => disk === "UpToDate"),
  ]);
  tell("volume_frozen", ofVolumes(({ frozen }) => frozen));
  tell("volume_clients", ofVolumes((one) => one.clients));
  tell(
    "volume_out_of_sync_bytes",
    volumes.flatMap(({ name, peers }) =>
      peers.map(({ node, outOfSyncBytes }): Sample => [
        { volume: name, peer: node },
        outOfSyncBytes,
      ])
    ),
  );
  tell("requests_total", ofRequests((io) => io.requests));
  tell("request_errors_total", ofRequests((io) => io.errors));
  tell("request_bytes_total", ofRequests((io) => io.bytes));

  const timed = kinds(volumes);
  if (timed.length > 0) {
    const name = "request_duration_seconds";
    lines.push(...header(name));
    for (const [labels, io] of timed) {
      for (const [phase, latency] of Object.entries(io.latency)) {
        lines.push(...histogram(name, { ...labels, phase }, latency));
      }
    }
  }
  return `${lines.join("\n")}\n`;
}

function header(name: MetricName): string[] {
  const [type, help] = METRICS[name];
  return [`# HELP bascule_${name} ${help}`, `# TYPE bascule_${name} ${type}`];
}

function kinds(volumes: readonly VolumeStatus[]): [Labels, IoStatus][] {
  return volumes.flatMap(({ name, io }) =>
    Object.entries(io ?? {}).map(([kind, counts]): [Labels, IoStatus] => [
      { volume: name, kind },
      counts,
    ])
  );
}

function histogram(name: string, labels: Labels, latency: LatencyStatus): string[] {
  let below = 0;
  const buckets = Array.from({ length: BUCKETS }, (_, bucket) => {
    below += latency.histogram[bucket] ?? 0;
    return sample(`${name}_bucket`, { ...labels, le: String(2 ** bucket / 1e6) }, below);
  });
  return [
    ...buckets,
    sample(`${name}_bucket`, { ...labels, le: "+Inf" }, latency.count),
    sample(`${name}_sum`, labels, latency.sum / 1e6),
    sample(`${name}_count`, labels, latency.count),
  ];
}

function sample(name: string, labels: Labels, value: number): string {
  const all = Object.entries(labels).map(([key, text]) => `${key}=${JSON.stringify(text)}`);
  return `bascule_${name}${all.length === 0 ? "" : `{${all.join(",")}}`} ${value}`;
}
