/** The slow disks and networks that a replica reports, and their descriptions. */
import { formatBytes, formatMilliseconds } from "../base/format.ts";

/** A local disk that is much slower than the disk of the other replica. */
export interface SlowDisk {
  readonly disk: string;
  /** The kind of request to which the mean latencies refer. */
  readonly kind: "write" | "flush";
  readonly latencyMs: number;
  readonly peer: string;
  readonly peerLatencyMs: number;
}

/** Why a network path is unfit for replication, with the measurements that showed it. */
export type PathFault =
  | {
    readonly fault: "slow";
    readonly bytesPerSecond: number;
    readonly otherBytesPerSecond: number;
  }
  /** `loss` is the share of the packets, from 0 to 1. */
  | { readonly fault: "lossy"; readonly loss: number };

/** A slow or lossy path to an address of the other replica. */
export type DegradedPath = PathFault & {
  readonly peer: string;
  readonly address: string;
  readonly inUse: boolean;
};

/** The keys that the data plane adds to the report of a volume. */
export interface SlowParts {
  readonly slowDisk?: SlowDisk;
  /** Only the Primary measures the paths. */
  readonly degradedPaths?: readonly DegradedPath[];
}

/** Compares the latency of a slow disk of `node` with that of the other replica. */
export function slowDiskText(node: string, slow: SlowDisk): string {
  return `a ${slow.kind} takes ${formatMilliseconds(slow.latencyMs)} on ${node} (${slow.disk}), ` +
    `but ${formatMilliseconds(slow.peerLatencyMs)} on ${slow.peer}`;
}

/** Describes the measurements of a path. */
export function degradedPathText(path: DegradedPath): string {
  const subject = `the path to ${path.peer} at ${path.address}`;
  return path.fault === "lossy"
    ? `${subject} loses ${Math.round(100 * path.loss)} % of its packets`
    : `${subject} carries ${formatBytes(path.bytesPerSecond)}/s, ` +
      `but another path carries ${formatBytes(path.otherBytesPerSecond)}/s`;
}
