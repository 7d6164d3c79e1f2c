/**
 * The kinds of commit that `bench commit` replays, and their physical limits.
 *
 * A commit is a string of steps, each of which waits for the previous one. A digit is that many
 * concurrent 4k writes, U is a write with FUA, and F is a flush.
 *
 * @module
 */

/** One row of the benchmark. */
export interface Workload {
  readonly name: string;
  /** The number of commits that are measured in each round. */
  readonly count: number;
  /** Whether the disks have slow flushes. */
  readonly slowDisks?: boolean;
  /** Returns the steps of a commit. `between` chooses an integer, including both bounds. */
  commit(between: (least: number, most: number) => number): string;
}

/**
 * The first three are the requests in block traces of ext4. In the last two, nothing tells a server
 * which write precedes the flush, so they show the cost of flushing too early.
 */
export const WORKLOADS: readonly Workload[] = [
  { name: "overwrite", count: 40, commit: () => "1F" },
  { name: "append", count: 40, commit: () => "11FU" },
  { name: "SQLite", count: 30, commit: () => "11FU1F1F" },
  { name: "1 to 3 concurrent writes", count: 40, commit: (between) => `${between(1, 3)}F` },
  { name: "stream", count: 4, commit: (between) => `${"1".repeat(between(32, 96))}F` },
  {
    name: "slow flushes",
    count: 20,
    slowDisks: true,
    commit: (between) => `${"1".repeat(between(1, 4))}F`,
  },
];

/** The measured round trip and flush, in milliseconds. */
export interface Hardware {
  readonly roundTrip: number;
  readonly flush: number;
}

/**
 * The least duration of a commit with protocol C. Each step with writes takes a round trip. A flush
 * takes none, because the Secondary could begin its own when the last write arrives.
 */
export function physicalLimit(commit: string, { roundTrip, flush }: Hardware): number {
  const count = (steps: RegExp) => commit.match(steps)?.length ?? 0;
  return count(/[\dU]/g) * roundTrip + count(/[FU]/g) * flush;
}
