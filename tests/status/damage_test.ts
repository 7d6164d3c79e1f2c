/** Tests how damaged blocks and scrubs appear in the health, the status and the metrics. */
import assert from "node:assert/strict";
import { integrityLines } from "../../src/status/integrity.ts";
import { metricsText } from "../../src/status/metrics/text.ts";
import { nodeReport, reportOf } from "../../src/status/web/node_report.ts";
import { first, ids, volume } from "./changes.ts";
import { HEALTHY } from "./fixtures.ts";
import { INTEGRITY } from "./integrity_report.ts";

const QUIET = { ...INTEGRITY, lost: [], disputed: [], failing: false, overdue: false };

Deno.test("a lost block is a critical problem that names its offset and the way to its file", () => {
  const { code, severity, details, remedies } = first(volume({ integrity: INTEGRITY }));
  assert.deepEqual([code, severity], ["data-lost", "critical"]);
  assert.match(details![0]!, /^block 5 at byte offset 20480, .*, and more$/);
  assert.match(JSON.stringify(remedies), /icheck 5 6 7.*--keep NODE.*repair data --zero/);
});

Deno.test("a mismatch is a critical problem whose last remedy accepts the data", () => {
  const { code, severity, details, remedies } = first(
    volume({ integrity: { ...QUIET, mismatched: [16, 16] } }),
  );
  assert.deepEqual([code, severity], ["checksum-mismatch", "critical"]);
  assert.match(details![0]!, /16, at byte offset 65536$/);
  assert.equal(remedies.at(-1)!.steps.at(-1)!.command, "bascule volume repair data --keep node1");
});

Deno.test("repaired errors and an overdue scrub degrade the verdict", () => {
  const of = (change: object) => ids(volume({ integrity: { ...QUIET, ...change } }));
  assert.equal(of({}), ids({}));
  assert.equal(of({ failing: true }), "DEGRADED disk-errors:data:node1");
  assert.equal(of({ overdue: true }), "DEGRADED scrub-overdue:data");
});

Deno.test("the remedies for a dispute keep either side without a move", () => {
  const { remedies } = first(volume({ differs: true, integrity: { ...QUIET, disputed: [0, 1] } }));
  assert.deepEqual(remedies.map(({ destroys, steps }) => [destroys, steps[0]!.command]), [
    ["node2", "bascule volume repair data --keep node1"],
    ["node1", "bascule volume repair data --keep node2"],
  ]);
});

Deno.test("the dashboard and the metrics receive the last scrub, the repairs and the coverage", () => {
  const verified = { at: 5000, differing: 0, repaired: false };
  const integrity = { ...INTEGRITY, mismatched: [32, 16] };
  const document = { ...HEALTHY, ...volume({ integrity, size: 4 << 20, verified }) };
  const [report] = nodeReport(reportOf(document, 1), "report").volumes;
  assert.deepEqual(integrityLines(report!.integrity, 3 * 86_400_000), [
    "scrubbed 3 days ago, checksums cover 75 %, a scrub is due",
    "3 read errors, 1 corrupt block, 2 blocks repaired",
    "4 blocks lost",
    "2 blocks disputed",
    "16 blocks mismatched",
  ]);
  assert.match(metricsText(document), /last_scrub_timestamp_seconds{volume="data"} 5\n/);
  assert.match(metricsText(document), /disputed_blocks{volume="data"} 2\n/);
});
