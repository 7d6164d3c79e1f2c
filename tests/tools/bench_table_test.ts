/** Tests the ratios in the benchmarks' comparison table. */
import assert from "node:assert/strict";
import { suiteTable } from "../../tools/bench/table.ts";

function cell(contender: string, rates: readonly number[], rival = true) {
  const rest = { mibPerSecond: 1, p50: 0, p99: 0, cpuSeconds: 1, seconds: 1 };
  const rounds = rates.map((iops) => ({ iops, ...rest }));
  return { suite: "suite", workload: "load", contender, rival, rounds };
}

Deno.test("a slowdown of the host during one round does not distort the ratio", () => {
  const cells = [cell("ours", [200, 200, 20]), cell("theirs", [100, 10, 10])];
  assert.equal(suiteTable(cells, "ours").at(-1), "geometric mean 2.00, least 2.00");
});

Deno.test("the ratio is relative to the fastest rival", () => {
  const cells = [cell("ours", [90]), cell("slow", [30]), cell("quick", [100])];
  cells.push(cell("no rival", [900], false));
  assert.equal(suiteTable(cells, "ours").at(-1), "geometric mean 0.90, least 0.90");
});
