/** Tests the limits and the ratios that the benchmark of commits reports. */
import assert from "node:assert/strict";
import { commitTable } from "../../tools/bench/commit/table.ts";
import { physicalLimit } from "../../tools/bench/commit/workloads.ts";

// Breaks when a flush or a concurrent write counts as a round trip, or FUA does not count as a flush.
Deno.test("the physical limit has a round trip for each step with writes", () => {
  const limit = (commit: string) => physicalLimit(commit, { roundTrip: 10, flush: 1 });
  assert.deepEqual(["1F", "3F", "11FU", "11FU1F1F"].map(limit), [11, 11, 32, 54]);
});

// Breaks when the table shows only medians, which hide a wrong guess in every third commit.
Deno.test("a cost that few commits pay appears in the ratio of the means", () => {
  const samples = [
    { workload: "load", contender: "model", times: [2, 2, 2], flushes: [1, 1] },
    { workload: "load", contender: "ours", times: [2, 2, 5], flushes: [1, 2] },
  ];
  assert.deepEqual(commitTable(samples, "ours").slice(1).map((row) => row.trim().split(/ {2,}/)), [
    ["load", "model", "2.00", "2.00-2.00", "1.00", "2.00", "1.50", "1.0, 1.0"],
    ["ours", "2.00", "2.00-2.00", "3.00", "1.0, 2.0"],
  ]);
});
