/** Notices in `bascule status` and on the dashboard. */
import assert from "node:assert/strict";
import { healthOf } from "../../src/status/health/health.ts";
import { problem } from "../../src/status/health/problem.ts";
import type { Problem } from "../../src/status/health_types.ts";
import type { StatusDocument } from "../../src/status/types.ts";
import { Recorder } from "../../src/status/web/dashboard/recorder.ts";
import { viewOf } from "../../src/status/web/dashboard/view.ts";
import { toHtml } from "../../src/status/web/tree.ts";
import { statusLines } from "../cli/status_output.ts";
import { exchangeOf, HEALTHY } from "./fixtures.ts";

const slow = (node: string) =>
  problem("slow-votes", "node", node, { summary: `${node} is slow`, consequence: "It waits" });
const down = (node: string) =>
  problem("link-down", "node", node, { summary: `${node} lost a link`, consequence: "It waits" });
const accepted = (warning: Problem): Problem => ({
  ...warning,
  severity: "info",
  acknowledged: {
    problem: warning.id,
    reason: "recabling",
    by: "root",
    node: "node1",
    at: "2026-11-25T10:00:00Z",
    until: null,
    cause: [],
  },
});

const problems = [
  down("node1"),
  accepted(down("node2")),
  ...["node1", "node2", "witness"].map(slow),
];
const document: StatusDocument = { ...HEALTHY, health: { ...healthOf(HEALTHY), problems } };

// Breaks when harmless notices push the groups off the screen, or a warning is shortened like them.
Deno.test("status shows one line for each kind of notice, below the tables", () => {
  const lines = statusLines(document);
  assert.deepEqual(lines.slice(-3), [
    "ACKNOWLEDGED link-down: node2 lost a link. Reason: recabling",
    "INFO slow-votes: node1 is slow. (2 more, for node2 and witness)",
    'For the details, run "bascule health".',
  ]);
  const above = lines.slice(0, lines.findIndex((line) => line.startsWith("GROUP "))).join("\n");
  assert.match(above, /WARNING link-down\n {2}node1 lost a link/);
  assert.doesNotMatch(above, /slow|node2 lost/);
});

Deno.test("the dashboard folds the notices of one kind into a line below the groups", () => {
  const snapshot = new Recorder().add({ document, reports: [], log: exchangeOf([]).merged() }, 0);
  const [above, notices] = toHtml(viewOf({ ...snapshot, port: null, now: 0 }).view)
    .split('id="notices"');
  assert.match(above!, /node1 lost a link.*id="groups"/s);
  assert.doesNotMatch(above!, /is slow|node2 lost/);
  assert.equal(notices!.match(/<details/g)?.length, 2);
  assert.match(notices!, /<h2>witness is slow/);
});
