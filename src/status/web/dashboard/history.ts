/**
 * The last hour of I/O, summed over all volumes and nodes. The status port's Worker records it, so
 * a page that has just been opened has complete graphs.
 */
import type { NodeReport, ReplicaReport } from "../node_report.ts";

/** The time between two samples, in milliseconds. */
export const SAMPLE_INTERVAL = 5000;
const SPAN = 3_600_000;

/** The names of the measured values. Rates are in bytes per second. */
const VALUES = ["read", "write", "readMs", "writeMs", "outOfSync", "resync"] as const;

/** One of the measured values. */
export type Value = typeof VALUES[number];

/** Columns of equal length, oldest first. `age` is in seconds. A value is null if it is unknown. */
export type Series =
  & { readonly age: readonly number[] }
  & Readonly<Record<Value, readonly (number | null)[]>>;

type Sample = { readonly at: number } & Record<Value, number | null>;
type Io = NonNullable<ReplicaReport["io"]>;

/** The samples. Times are monotonic milliseconds. */
export class History {
  #samples: Sample[] = [];
  /** The previous counters of each replica, and when they were read. */
  #counters = new Map<string, { readonly at: number; readonly io: Io }>();

  /** Adds a sample if one is due. Rates are computed from the times in each node's own reports. */
  add(now: number, reports: ReadonlyMap<string, NodeReport>): void {
    // Accept a sample that is slightly early, because the timer is not exact.
    if (now - (this.#samples.at(-1)?.at ?? -Infinity) < 0.9 * SAMPLE_INTERVAL) return;
    const replicas = [...reports].flatMap(([node, { volumes, at }]) =>
      volumes.map((replica) => ({ ...replica, key: `${node} ${replica.name}`, at }))
    );
    const changes = replicas.flatMap(({ key, at, io }) => {
      const before = this.#counters.get(key);
      if (io === undefined || before === undefined || at <= before.at) return [];
      const [read, write] = [change(before.io.read, io.read), change(before.io.write, io.write)];
      return read && write ? [{ read, write, seconds: (at - before.at) / 1000 }] : [];
    });
    this.#counters = new Map(replicas.flatMap(({ key, at, io }) => io ? [[key, { at, io }]] : []));
    const rate = (kind: keyof Io) =>
      changes.length === 0 ? null : Math.round(sum(changes, (it) => it[kind].bytes / it.seconds));
    const latency = (kind: keyof Io) => {
      const requests = sum(changes, (it) => it[kind].requests);
      const total = sum(changes, (it) => it[kind].microseconds);
      return requests === 0 ? null : Math.round(total / requests) / 1000;
    };
    const primaries = replicas.filter(({ role }) => role === "Primary");
    const sources = primaries.filter(({ connection }) => connection === "SyncSource");
    const isKnown = primaries.length > 0;
    this.#samples = this.#samples.filter(({ at }) => now - at <= SPAN);
    this.#samples.push({
      at: now,
      read: rate("read"),
      write: rate("write"),
      readMs: latency("read"),
      writeMs: latency("write"),
      outOfSync: isKnown ? sum(primaries, toCopy) : null,
      resync: isKnown ? sum(sources, ({ walk }) => walk?.bytesPerSecond ?? 0) : null,
    });
  }

  /** The samples as columns. */
  series(now: number): Series {
    const columns = VALUES.map((value) => [value, this.#samples.map((sample) => sample[value])]);
    const age = this.#samples.map(({ at }) => Math.round((now - at) / 100) / 10);
    return { age, ...Object.fromEntries(columns) };
  }
}

function toCopy({ connection, walk, outOfSyncBytes }: ReplicaReport): number {
  if (connection !== "SyncSource" || walk === undefined) return outOfSyncBytes;
  return Math.max(0, walk.totalBytes - walk.doneBytes);
}

/** Returns null if the counters have been reset, which happens when a data plane restarts. */
function change(before: Io["read"], after: Io["read"]): Io["read"] | null {
  const requests = after.requests - before.requests;
  const bytes = after.bytes - before.bytes;
  const microseconds = after.microseconds - before.microseconds;
  return Math.min(requests, bytes, microseconds) < 0 ? null : { requests, bytes, microseconds };
}

function sum<T>(items: readonly T[], value: (item: T) => number): number {
  return items.reduce((total, item) => total + value(item), 0);
}
