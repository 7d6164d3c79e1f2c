/** Formats the results of `bench commit`. */
import { formatTable } from "../../../src/cli/base/output.ts";
import { median } from "../table.ts";

/** The commits of one contender with one workload in one round. */
export interface Sample {
  readonly workload: string;
  readonly contender: string;
  /** The milliseconds of each commit. */
  readonly times: readonly number[];
  /** The flushes of each disk per commit. */
  readonly flushes: readonly number[];
}

function mean(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0) / values.length;
}

const HEADER = ["COMMIT", "SERVER", "MEDIAN MS", "RANGE", "OURS ÷ THIS", "MEAN MS", "OURS ÷ THIS"];

/**
 * Shows the median over the rounds of each figure, including the ratios. The means are shown too,
 * because a median hides a cost that fewer than half of the commits pay.
 */
export function commitTable(samples: readonly Sample[], ours: string): string[] {
  const rows = [...Map.groupBy(samples, ({ workload }) => workload)].flatMap(([workload, all]) => {
    const contenders = Map.groupBy(all, ({ contender }) => contender);
    const own = contenders.get(ours)!;
    return [...contenders].map(([contender, rounds], index) => {
      const each = (of: typeof mean) => rounds.map(({ times }) => of(times));
      const ratio = (of: typeof mean) =>
        rounds === own
          ? ""
          : median(each(of).map((time, round) => of(own[round]!.times) / time)).toFixed(2);
      const flushes = rounds[0]!.flushes.map((_, disk) =>
        mean(rounds.map((round) => round.flushes[disk]!)).toFixed(1)
      );
      return [
        index === 0 ? workload : "",
        contender,
        median(each(median)).toFixed(2),
        `${Math.min(...each(median)).toFixed(2)}-${Math.max(...each(median)).toFixed(2)}`,
        ratio(median),
        median(each(mean)).toFixed(2),
        ratio(mean),
        flushes.join(", "),
      ];
    });
  });
  return formatTable([...HEADER, "FLUSHES OF PRIMARY, SECONDARY"], rows);
}
